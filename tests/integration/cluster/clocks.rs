//! A broker with a wrong clock deletes nothing by age, and an idle group keeps its offsets.

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{broker::Broker, preload::Preload, wait};
use odradek_protocol::{ErrorCode, messages::list_offsets::EARLIEST_TIMESTAMP};
use tempfile::TempDir;

use super::{Cluster, NODES, followers::admin_of};
use crate::{
    broker::admin_port::{metric, status},
    cli::said,
    librdkafka::client::{create_topic, topic_id},
    raw::{
        offsets::{self, Offsets, Position},
        produce::{batch_at, now_ms, produce},
        wire::Wire,
    },
    records::list_offsets::offset_at,
};

const DAY_S: i64 = 24 * 3600;

const CHECK_INTERVAL: &str = "log.retention.check.interval.ms";

/// The wall clock of one broker.
pub(super) struct WallClock {
    preload: Preload,
    _folder: TempDir,
}

impl WallClock {
    /// Starts `broker` again, with a clock that is ahead by `error_s` seconds.
    pub(super) fn install(broker: &mut Broker, error_s: i64) -> Self {
        let folder = TempDir::new().unwrap();
        Self {
            preload: broker.restart_preloaded(folder.path(), error_s),
            _folder: folder,
        }
    }

    fn set_error(&self, error_s: i64) {
        self.preload.set_clock_error(error_s).unwrap();
    }
}

/// Creates two topics on `node` alone. `by-age` keeps records for a day, `by-size` keeps none.
async fn create_topics(broker: &Broker, node: i32) {
    let topic = |name, key, value| {
        let topic = NewTopic::new(name).config(key, value);
        NewTopic {
            assignments: vec![vec![node]],
            ..topic.config("min.insync.replicas", "1")
        }
    };
    let topics = vec![
        // So a test can make an expired record without waiting for a day.
        topic("by-age", "retention.ms", "86400000").config("retention.timestamps.only", "true"),
        topic("by-size", "retention.bytes", "0"),
    ];
    for (_, created) in admin_of(broker).create_topics(topics).await.unwrap() {
        created.unwrap();
    }
}

/// Appends one record, and returns its offset.
fn append(broker: &Broker, topic: &str, timestamp: i64) -> i64 {
    let mut wire = Wire::connect(broker);
    wait::until("the record is accepted", || {
        let id = topic_id(&mut wire, topic);
        produce(&mut wire, id, 0, batch_at(timestamp, 1, 10)).ok()
    })
}

fn log_start(broker: &Broker, topic: &str) -> i64 {
    offset_at(&mut Wire::connect(broker), topic, EARLIEST_TIMESTAMP).0
}

/// Waits until retention has checked every partition. Each deletion by size proves a new check.
fn wait_for_retention(broker: &Broker) {
    for _ in 0..3 {
        let offset = append(broker, "by-size", now_ms());
        wait::until("retention by size continues", || {
            (offset < log_start(broker, "by-size")).then_some(())
        });
    }
}

fn doubt(broker: &Broker) -> Option<String> {
    let reason = &status(broker)["deletion_by_age_suspended"];
    reason.as_str().map(str::to_owned)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_broker_whose_clock_jumps_ahead_for_a_moment_keeps_its_records() {
    let mut broker = Broker::start_with(&[(CHECK_INTERVAL, "50")]);
    let clock = WallClock::install(&mut broker, 0);
    let node = status(&broker)["node_id"].as_i64().unwrap();
    create_topics(&broker, node.try_into().unwrap()).await;
    append(&broker, "by-age", now_ms());

    clock.set_error(8 * DAY_S);
    broker.wait_for_line("deletion by age is suspended: the clock has jumped 691200 s forward");
    wait_for_retention(&broker);
    assert!(0.0 < metric(&broker, "odradek_deletion_by_age_suspended"));
    assert_eq!(log_start(&broker, "by-age"), 0);

    clock.set_error(0);
    assert_eq!(doubt(&broker), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_clock_is_wrong_from_its_start_deletes_by_age_only_after_the_correction() {
    let mut cluster = Cluster::start_with(&NODES.map(|node| (node, CHECK_INTERVAL, "50")));
    let clock = WallClock::install(cluster.broker_mut(1), 8 * DAY_S);
    let leader = cluster.broker(1);
    create_topics(leader, 1).await;
    append(leader, "by-age", now_ms() - 2 * DAY_S * 1000);
    leader.wait_for_line("ahead of other brokers");
    wait_for_retention(leader);
    assert_eq!(log_start(leader, "by-age"), 0);
    for other in [2, 3] {
        wait::until("the majority trusts its clocks", || {
            doubt(cluster.broker(other)).is_none().then_some(())
        });
    }

    clock.set_error(0);
    wait::until("the old record is deleted", || {
        (log_start(leader, "by-age") == 1).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_groups_keep_their_offsets_while_the_records_are_there_up_to_the_bound() {
    let mut broker = Broker::start_with(&[
        ("offsets.retention.check.interval.ms", "50"),
        ("offsets.topic.num.partitions", "1"),
        ("offsets.retention.groups.max", "2"),
    ]);
    create_topic(&broker, "t", 1, &[]).await;
    for _ in 0..2 {
        append(&broker, "t", now_ms());
    }
    let mut wire = Wire::connect(&broker);
    offsets::find_coordinator(&mut wire, "g");
    // Groups that are equally old go in the order of their names.
    for (group, offset) in [("a-oldest", 2), ("at-end", 2), ("behind", 1), ("passed", 0)] {
        wait::until("the offset is committed", || {
            let codes = offsets::commit(&mut wire, group, &[Position::at("t", 0, offset)]);
            (codes == [ErrorCode::None]).then_some(())
        });
    }
    let cut = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":1}]}"#;
    let (code, _, error) = said(&broker, "delete-records --offset-json-file /dev/stdin", cut);
    assert_eq!(code, 0, "{error}");
    broker.set("log.retention.ms", "-1");

    let _clock = WallClock::install(&mut broker, 8 * DAY_S);
    let mut wire = Wire::connect(&broker);
    let mut has_offset = |group| {
        wait::until("the groups are loaded", || {
            offsets::is_loaded(&mut wire).then_some(())
        });
        offsets::fetch_all(&mut wire, group) != Offsets::of(&[])
    };
    wait::until("two groups expire", || {
        (!has_offset("a-oldest") && !has_offset("passed")).then_some(())
    });
    assert!(has_offset("at-end") && has_offset("behind"));
    broker.wait_for_line("raise offsets.retention.groups.max");
}
