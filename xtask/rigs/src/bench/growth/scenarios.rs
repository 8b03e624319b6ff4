//! For each thing that can grow: how a broker gets many of them, and which requests could suffer.

use anyhow::ensure;

use super::{
    requests::{Coordinator, RECORD_BYTES, TOPIC, batch},
    subject::Subject,
    wire::Connection,
};

/// How often each probe is measured on each broker.
pub(super) const ROUNDS: i64 = 10;

const TOPIC_PARTITIONS: i64 = 10;

/// Sends one request, or the requests of one operation. The number counts the calls from 0.
type Call = Box<dyn FnMut(&mut Connection, i64) -> anyhow::Result<()>>;

/// An operation whose cost should not depend on the size of the broker.
pub(super) struct Probe {
    pub(super) name: &'static str,
    pub(super) calls_per_round: i64,
    pub(super) call: Call,
}

fn probe(
    name: &'static str,
    calls_per_round: i64,
    call: impl FnMut(&mut Connection, i64) -> anyhow::Result<()> + 'static,
) -> Probe {
    Probe {
        name,
        calls_per_round,
        call: Box::new(call),
    }
}

/// One thing that can grow.
#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) usual_size: i64,
    /// The internal topic of this coordinator is created before the measurement.
    pub(super) coordinator: Option<Coordinator>,
    /// Brings a new broker to a size. The probes keep alive whatever must stay.
    pub(super) build_up: fn(&Subject, i64) -> anyhow::Result<Vec<Probe>>,
}

pub(super) const PARTITIONS: Scenario = Scenario {
    name: "partitions",
    usual_size: 1000,
    coordinator: None,
    build_up: partitions,
};
pub(super) const CONNECTIONS: Scenario = Scenario {
    name: "connections",
    usual_size: 1000,
    coordinator: None,
    build_up: connections,
};
pub(super) const GROUPS: Scenario = Scenario {
    name: "groups",
    usual_size: 1000,
    coordinator: Some(Coordinator::Group),
    build_up: groups,
};
pub(super) const PRODUCERS: Scenario = Scenario {
    name: "producers",
    usual_size: 1000,
    coordinator: Some(Coordinator::Transaction),
    build_up: producers,
};
pub(super) const ABORTED: Scenario = Scenario {
    name: "aborted transactions",
    usual_size: 2000,
    coordinator: Some(Coordinator::Transaction),
    build_up: aborted,
};
pub(super) const SEGMENTS: Scenario = Scenario {
    name: "segments",
    usual_size: 1000,
    coordinator: None,
    build_up: segments,
};

fn produce_and_fetch(topic: &'static str) -> Probe {
    let batch = batch(RECORD_BYTES, 0, None);
    probe("produce and fetch a record", 300, move |client, _| {
        let offset = client.produce(topic, 0, &batch)?;
        client.fetch(topic, offset)
    })
}

fn partitions(broker: &Subject, size: i64) -> anyhow::Result<Vec<Probe>> {
    let mut client = broker.connect()?;
    for number in 0..size / TOPIC_PARTITIONS {
        client.create_topic(&format!("idle.{number}"), TOPIC_PARTITIONS as i32, &[])?;
    }
    let create = probe("create a topic", 5, |client, number| {
        client.create_topic(&format!("new.{number}"), 1, &[])
    });
    let batch = batch(RECORD_BYTES, 0, None);
    let wake = probe(
        "produce to each in turn",
        size / ROUNDS,
        move |client, number| {
            let topic = format!("idle.{}", number / TOPIC_PARTITIONS);
            let index = (number % TOPIC_PARTITIONS) as i32;
            client.produce(&topic, index, &batch).map(drop)
        },
    );
    Ok(vec![produce_and_fetch(TOPIC), create, wake])
}

fn connections(broker: &Subject, size: i64) -> anyhow::Result<Vec<Probe>> {
    let port = broker.port();
    let batch = batch(RECORD_BYTES, 0, None);
    let open = move || {
        let mut client = Connection::open(port)?;
        client.produce(TOPIC, 0, &batch)?;
        anyhow::Ok(client)
    };
    let mut idle = (0..size).map(|_| open()).collect::<Result<Vec<_>, _>>()?;
    let replace = probe("reconnect and produce", 100, move |_, number| {
        idle[(number % size) as usize] = open()?;
        Ok(())
    });
    Ok(vec![produce_and_fetch(TOPIC), replace])
}

fn groups(broker: &Subject, size: i64) -> anyhow::Result<Vec<Probe>> {
    let mut client = broker.connect()?;
    for number in 0..size {
        let member = client.join(&format!("idle-{number}"))?;
        client.commit_offset(&member, 0)?;
    }
    let member = client.join("busy")?;
    let commit = probe("heartbeat and commit", 300, move |client, offset| {
        client.heartbeat(&member)?;
        client.commit_offset(&member, offset)
    });
    let join = probe("join a new group", 20, |client, number| {
        client.join(&format!("new-{number}")).map(drop)
    });
    Ok(vec![commit, join])
}

fn producers(broker: &Subject, size: i64) -> anyhow::Result<Vec<Probe>> {
    let mut client = broker.connect()?;
    for number in 0..size {
        let mut producer = client.init_producer(&format!("idle-{number}"))?;
        client.begin_transaction(&mut producer)?;
        client.commit(&producer)?;
    }
    let mut producer = client.init_producer("busy")?;
    let commit = probe("commit a transaction", 100, move |client, _| {
        client.begin_transaction(&mut producer)?;
        client.commit(&producer)
    });
    Ok(vec![produce_and_fetch(TOPIC), commit])
}

/// One long transaction spans all others. This is the worst case for a fetch: the last marker of
/// the log concerns the first record.
fn aborted(broker: &Subject, size: i64) -> anyhow::Result<Vec<Probe>> {
    let mut client = broker.connect()?;
    let mut long = client.init_producer("long")?;
    client.begin_transaction(&mut long)?;
    // Producers take turns, so that none waits for the marker of its previous transaction.
    let short = (0..10).map(|number| client.init_producer(&format!("short-{number}")));
    let mut short = short.collect::<Result<Vec<_>, _>>()?;
    for turn in (0..short.len()).cycle().take(size as usize) {
        client.begin_transaction(&mut short[turn])?;
        client.abort(&short[turn])?;
    }
    client.abort(&long)?;
    let fetch = probe("fetch an old record", 300, |client, offset| {
        client.fetch(TOPIC, offset)
    });
    Ok(vec![produce_and_fetch(TOPIC), fetch])
}

/// Each record begins a segment, because its timestamp is more than `segment.ms` after the last.
fn segments(broker: &Subject, size: i64) -> anyhow::Result<Vec<Probe>> {
    const LONG: &str = "long";
    let timestamp = |segment: i64| (segment + 1) * 2000;
    let roll = move |client: &mut Connection, segment| {
        let batch = batch(RECORD_BYTES, timestamp(segment), None);
        client.produce(LONG, 0, &batch).map(drop)
    };
    let mut client = broker.connect()?;
    client.create_topic(LONG, 1, &[("segment.ms", "1000")])?;
    (0..size).try_for_each(|segment| roll(&mut client, segment))?;
    let last = broker.data().join(format!("{LONG}-0/{:020}.log", size - 1));
    ensure!(last.exists(), "the last record did not begin a segment");
    let fetch = probe("fetch an old record", 300, move |client, number| {
        client.fetch(LONG, number % 100 * size / 100)
    });
    let search = probe("find a recent time", 100, move |client, _| {
        let offset = client.list_offset(LONG, 0, timestamp(size - 2))?;
        ensure!(offset == size - 2, "a search found the wrong offset");
        Ok(())
    });
    let roll = probe("begin a segment", 10, move |client, number| {
        roll(client, size + number)
    });
    Ok(vec![produce_and_fetch(LONG), fetch, search, roll])
}
