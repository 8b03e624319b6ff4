//! Each change of the console and of the tools, while two of three brokers are down.
//!
//! The brokers then return. A change that was reported as failed must not have taken effect.

use std::thread;

use odradek_client::ChangeOutcome;
use odradek_console::routes::{ROUTES, Target};
use odradek_harness::wait;

use super::{Cluster, NODES};
use crate::{
    bucket::{Bucket, QUICK, wait_for_backup},
    cli::said,
    console::{confirmations::preview, visitor::Visitor},
    queues::redrive::write_letters,
};

const ACL: &str = "principal=User:NAME&permission=allow&operation=read&type=topic&name=NAME";
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const ACLS: &str = "acls --list --topic NAME";
const DESCRIBE_BEHIND: &str = "topics --describe --under-replicated-partitions";
const END: &str = "get-offsets --topic NAME";
const GROUP: &str = "consumer-groups --describe --group NAME";
const USER: &str = "configs --describe --user NAME";

/// A path with its fields, or a tool without any; then a tool whose output shows the effect. `NAME`
/// is a topic, a group and a user that only this change has.
#[rustfmt::skip]
const CHANGES: &[(&str, &str, &str)] = &[
    // The first one, so that its plan reassigns no topic of another change.
    ("/brokers/rebalance", "by=count", "topics --describe --topic NAME-uneven"),
    ("/topics/restore", "topic=NAME&name=NAME-new", "topics --list --topic NAME-new"),
    ("/topic/redrive", "topic=dlq.jobs&source=NAME", END),
    ("/topics/create", "topic=NAME-new&replicas=1", "topics --list --topic NAME-new"),
    ("/topic/config", "topic=NAME&key=retention.ms&value=-1", "configs --describe --topic NAME"),
    ("/topic/partitions", "topic=NAME&total=2", END),
    ("/topic/delete", "topic=NAME", "topics --list --topic NAME"),
    ("/topic/purge", "topic=NAME", "get-offsets --time earliest --topic NAME"),
    ("/records/produce", "topic=NAME&value=b", END),
    ("/records/resend", "topic=NAME&partition=0&offset=0", END),
    ("/group/reset", "group=NAME&to=latest", GROUP),
    ("/group/offsets/delete", "group=NAME&topic=NAME", GROUP),
    ("/group/delete", "group=NAME", GROUP),
    ("/access/acls/add", ACL, ACLS),
    ("/access/acls/delete", ACL_TO_DELETE, ACLS),
    ("/access/users/set", "user=NAME&mechanism=SCRAM-SHA-256", USER),
    ("/access/users/delete", "user=NAME&mechanism=SCRAM-SHA-512", USER),
    ("/access/quotas/set", "user=NAME&key=producer_byte_rate&value=9000", USER),
    ("topics --create --topic NAME-new --replica-assignment 1", "", "topics --list --topic NAME-new"),
    ("topics --delete --topic NAME", "", "topics --list --topic NAME"),
    ("configs --alter --user NAME --add-config producer_byte_rate=9000", "", USER),
    ("acls --add --allow-principal User:NAME --operation Read --topic NAME", "", ACLS),
    ("consumer-groups --group NAME --topic NAME --reset-offsets --to-latest --execute", "", GROUP),
    ("consumer-groups --group NAME --topic NAME --delete-offsets", "", GROUP),
    ("consumer-groups --group NAME --delete", "", GROUP),
    // The last one, because it keeps new partitions from broker 1.
    ("/brokers/duty", "broker=1&action=cordon", "configs --describe --broker 1"),
];

const ACL_TO_DELETE: &str =
    "principal=User:x&permission=allow&operation=write&type=topic&name=NAME";

#[derive(Clone, Copy, PartialEq)]
enum Outage {
    None,
    /// The last broker has not missed the quorum yet.
    Fresh,
    Known,
}

struct Change {
    action: String,
    /// The fields of the confirmation. Empty for a tool.
    confirmed: String,
    probe: String,
    before: Vec<String>,
}

fn start(bucket: &Bucket) -> Cluster {
    let shared = [
        ("tier.url", &*bucket.url().leak()),
        ("admin.token.file", &*bucket.token_file().leak()),
        ("authorizer.class.name", AUTHORIZER),
        ("super.users", "User:ANONYMOUS"),
        ("offsets.topic.num.partitions", "3"),
    ];
    let of_node = |node| (shared.iter().chain(QUICK)).map(move |&(key, value)| (node, key, value));
    let console = [(1, "console.listener", "127.0.0.1:0")];
    Cluster::start_with(&Vec::from_iter(
        NODES.into_iter().flat_map(of_node).chain(console),
    ))
}

/// The output of a tool, without the leaders and ISRs that the outage itself changes.
fn probe(cluster: &Cluster, arguments: &str) -> Vec<String> {
    let output = said(cluster.broker(1), arguments, "").1;
    let is_stable = |it: &&str| {
        !["Leader:", "Isr:", "Elr:"]
            .iter()
            .any(|key| it.contains(key))
    };
    let fields = output.split(['\t', '\n']).filter(is_stable);
    fields.map(str::to_owned).collect()
}

fn prepare(cluster: &Cluster, visitor: &mut Visitor, index: usize) -> Change {
    let (action, fields, shown_by) = CHANGES[index];
    let named = |text: &str| text.replace("NAME", &format!("n{index}"));
    let run = |arguments: &str| {
        let (code, output, error) = said(
            cluster.broker(1),
            &named(arguments),
            "a
",
        );
        assert_eq!(code, 0, "{arguments}: {output}{error}");
    };
    run("topics --create --topic NAME --replica-assignment 1:2:3");
    run("console-producer --topic NAME");
    run("consumer-groups --group NAME --topic NAME --reset-offsets --to-earliest --execute");
    run("acls --add --allow-principal User:x --operation Write --topic NAME");
    run("configs --alter --user NAME --add-config SCRAM-SHA-512=[password=old]");
    match action {
        "/brokers/rebalance" => {
            let all_on_one = ["1:2:3"; 6].join(",");
            run(&format!(
                "topics --create --topic NAME-uneven --replica-assignment {all_on_one}"
            ));
        }
        "/topics/restore" => cluster.brokers.iter().for_each(wait_for_backup),
        "/topic/redrive" => {
            run("topics --create --topic dlq.jobs --replica-assignment 1:2:3");
            // A producer waits until the leader serves the partition.
            run("console-producer --topic dlq.jobs");
            write_letters(cluster.broker(1), &[(&named("NAME"), 0, Some("a"))]);
        }
        _ => {}
    }
    let confirmed = match fields {
        "" => String::new(),
        fields => preview(visitor, action, &named(fields)) + "&password=new",
    };
    Change {
        action: named(action),
        confirmed,
        probe: named(shown_by),
        before: probe(cluster, &named(shown_by)),
    }
}

impl Change {
    /// Returns what the person was told.
    fn ask(&self, cluster: &Cluster, visitor: &Visitor, options: &str) -> ChangeOutcome {
        let (is_done, told) = if self.confirmed.is_empty() {
            let told = said(cluster.broker(1), &format!("{} {options}", self.action), "");
            (told.0 == 0 && !told.1.contains("rror"), told.2)
        } else {
            let page = visitor.clone().post(&self.action, &self.confirmed);
            (page.status == 303, page.body)
        };
        match (is_done, told.contains(" is unknown")) {
            (_, true) => ChangeOutcome::Unknown,
            (true, _) => ChangeOutcome::Done,
            (false, _) => ChangeOutcome::NotDone,
        }
    }
}

/// Asks for all changes at once, and checks them when the cluster is whole again.
fn outcomes(outage: Outage) -> Vec<(String, ChangeOutcome)> {
    let bucket = Bucket::new();
    let mut cluster = start(&bucket);
    let mut visitor = Visitor::anonymous(cluster.broker(1));
    let changes = (0..CHANGES.len()).map(|index| prepare(&cluster, &mut visitor, index));
    let changes: Vec<_> = changes.collect();
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &config,
        "default.api.timeout.ms=4000\nrequest.timeout.ms=2000\n",
    )
    .unwrap();
    // Without an outage, a slow change must not end as unknown.
    let options = if outage == Outage::None {
        String::new()
    } else {
        format!("--command-config {}", config.path().display())
    };

    let down: &[_] = if outage == Outage::None { &[] } else { &[2, 3] };
    for it in down {
        cluster.broker_mut(*it).kill();
    }
    wait::until("the quorum is missed", || {
        (outage != Outage::Known || visitor.get("/topics").body.contains("no metadata quorum"))
            .then_some(())
    });
    let ask = |it: &Change| it.ask(&cluster, &visitor, &options);
    let told: Vec<_> = thread::scope(|scope| {
        let asking = changes.iter().map(|it| scope.spawn(|| ask(it)));
        let end = |it: thread::ScopedJoinHandle<'_, _>| it.join().unwrap();
        match outage {
            Outage::None => asking.map(end).collect(),
            // All are asked for before the first one times out.
            _ => Vec::from_iter(asking).into_iter().map(end).collect(),
        }
    });
    for it in down {
        cluster.broker_mut(*it).launch_again();
    }
    for it in down {
        cluster.broker_mut(*it).wait_until_ready();
    }
    wait::until("all replicas are in sync", || {
        let (code, output, _) = said(cluster.broker(1), DESCRIBE_BEHIND, "");
        (code == 0 && output.is_empty()).then_some(())
    });
    for (change, told) in changes.iter().zip(&told) {
        let has_effect = || probe(&cluster, &change.probe) != change.before;
        match told {
            ChangeOutcome::Done => wait::until(&change.action, || has_effect().then_some(())),
            ChangeOutcome::NotDone => assert!(!has_effect(), "{} took effect", change.action),
            ChangeOutcome::Unknown => {}
        }
    }
    changes.into_iter().map(|it| it.action).zip(told).collect()
}

#[test]
fn each_change_of_the_console_has_a_case() {
    for route in ROUTES
        .iter()
        .filter(|it| matches!(it.target, Target::Change(_)))
    {
        let has_case = CHANGES.iter().any(|it| it.0 == route.path);
        assert!(has_case, "{}", route.path);
    }
}

#[test]
fn without_an_outage_each_change_is_done_and_shows_its_effect() {
    for (action, told) in outcomes(Outage::None) {
        assert_eq!(told, ChangeOutcome::Done, "{action}");
    }
}

#[test]
fn a_change_at_the_start_of_an_outage_is_never_called_failed_if_it_takes_effect() {
    // On a busy machine the broker can miss its quorum before the first change arrives. Such a
    // round is checked like any other, but it does not reach the case of this test.
    let has_unknown = |_| {
        let told = outcomes(Outage::Fresh);
        told.iter().any(|it| it.1 == ChangeOutcome::Unknown)
    };
    assert!((0..5).any(has_unknown), "no outcome was unknown");
}

#[test]
fn a_change_that_is_known_to_be_impossible_is_refused() {
    for (action, told) in outcomes(Outage::Known) {
        let needs_no_quorum = action.starts_with("consumer-groups");
        assert!(
            needs_no_quorum || told == ChangeOutcome::NotDone,
            "{action}"
        );
    }
}
