//! Moves in from [imitations](super::imitation) of Amazon MSK, Confluent Cloud and Redpanda.
//!
//! `cargo xtask mirror` puts Apache Kafka behind them, with the variable [`KAFKA`].

use std::{env, fs};

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::ApiKey;
use tempfile::TempDir;

use super::{
    imitation::{Imitation, KEY_ID, Kind},
    setup,
    tool::{fails, says, tool},
};
use crate::cli::{said, said_by};

const KAFKA: &str = "ODRADEK_TEST_KAFKA";
const WAIT: &str = "describe --wait --timeout 60";

/// The cluster behind an imitation. Tests may share it, so each has its own names.
struct Source {
    address: String,
    _broker: Option<Broker>,
}

impl Source {
    fn start() -> Self {
        let broker = env::var(KAFKA).is_err().then(|| setup().start());
        let address = env::var(KAFKA).unwrap_or_else(|_| broker.as_ref().unwrap().bootstrap());
        Self {
            address,
            _broker: broker,
        }
    }

    #[track_caller]
    fn tool(&self, arguments: &str, input: &str) {
        let (code, out, error) = said_by(&self.address, arguments, input);
        assert_eq!(code, 0, "{arguments}: {out}{error}");
    }

    /// Creates a topic with one batch for each line.
    fn fill(&self, topic: &str, lines: &str) {
        self.tool(
            &format!("topics --create --topic {topic} --partitions 1"),
            "",
        );
        self.tool(&format!("console-producer --sync --topic {topic}"), lines);
    }

    fn commit(&self, group: &str, topic: &str) {
        let reset = "consumer-groups --reset-offsets --execute --to-offset 1";
        self.tool(&format!("{reset} --topic {topic} --group {group}"), "");
    }
}

fn next_record(broker: &Broker, group: &str, topic: &str) -> String {
    tool(
        broker,
        &format!(
            "console-consumer --topic {topic} --group {group} --max-messages 1 --timeout-ms 60000"
        ),
    )
}

#[test]
fn msk_takes_a_login_with_iam_that_is_renewed_and_gets_no_fence() {
    let source = Source::start();
    let folder = TempDir::new().unwrap();
    source.fill("msk", "a\nb\n");
    source.fill("__amazon_msk_canary", "a\n");
    let msk = Imitation::start(&source.address, Kind::Msk);
    let file = folder.path().join("move.properties");
    let keys = folder.path().join("keys");
    let set_key = |id| {
        fs::write(
            &keys,
            format!("AWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY=secret\n"),
        )
        .unwrap();
    };
    let servers = msk.bootstrap();
    let path = keys.display();
    let text = format!(
        "bootstrap.servers={servers}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=AWS_MSK_IAM\n\
         sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;\n\
         aws.region=eu-west-1\naws.credentials=file\naws.credentials.path={path}\n"
    );
    fs::write(&file, text).unwrap();
    let target = setup()
        .set("mirror.config.dir", folder.path().to_str().unwrap())
        .start();
    let check = format!(
        "mirror check --topics .*msk.* --source-config {}",
        file.display()
    );
    set_key("OTHER");
    assert!(said(&target, &check, "").2.contains("Access denied"));
    set_key(KEY_ID);
    assert!(!tool(&target, &check).contains("canary"));

    says(
        &target,
        &format!("create --source {servers} --topics .*msk.*"),
        "It copies 1 topic(s)",
    );
    says(&target, WAIT, "InSync");
    let logins = msk.count(ApiKey::SaslAuthenticate);
    wait::until("new sessions", || {
        (logins + 2 < msk.count(ApiKey::SaslAuthenticate)).then_some(())
    });
    source.tool("console-producer --sync --topic msk", "c\n");
    fails(
        &target,
        "promote --all-topics --fence-source --timeout 4",
        "ACLs do not bind IAM identities",
    );
    assert_eq!(msk.count(ApiKey::CreateAcls), 0);
    says(
        &target,
        "promote --all-topics --producers-stopped",
        "Promoted 1 topic(s)",
    );
    assert_eq!(tool(&target, "get-offsets --topic msk"), "msk:0:3\n");
}

#[test]
fn confluent_cloud_shows_no_sizes_and_gets_few_requests_for_many_groups() {
    const GROUPS: usize = 8;
    let source = Source::start();
    let target = setup().set("mirror.sync.interval.ms", "1000").start();
    source.fill("cloud", "a\nb\n");
    for number in 0..GROUPS {
        source.commit(&format!("cloud-{number}"), "cloud");
    }
    let cloud = Imitation::start(&source.address, Kind::Confluent);
    let selection = format!("--source {} --topics cloud", cloud.bootstrap());
    assert!(
        tool(&target, &format!("mirror check {selection}")).contains("the disk space is estimated")
    );
    let before = [ApiKey::OffsetFetch, ApiKey::ListGroups].map(|it| cloud.count(it));
    says(&target, &format!("create {selection}"), "Created");
    says(&target, WAIT, &format!("{GROUPS} group(s)"));
    let fetches = cloud.count(ApiKey::OffsetFetch) - before[0];
    assert!(
        fetches <= cloud.count(ApiKey::ListGroups) - before[1],
        "{fetches}"
    );
    says(
        &target,
        "promote --all-topics --producers-stopped",
        "Promoted",
    );
    assert_eq!(next_record(&target, "cloud-3", "cloud"), "b\n");
}

#[test]
fn redpanda_lets_groups_move_and_its_acls_count_as_no_fence() {
    let source = Source::start();
    let target = setup().start();
    source.fill("panda", "a\nb\n");
    source.fill("panda-tiered", "a\n");
    source.commit("panda", "panda");
    let servers = Imitation::start(&source.address, Kind::Redpanda).bootstrap();
    assert_eq!(
        said_by(
            &servers,
            "acls --add --allow-principal User:shop --operation Read --topic panda",
            ""
        )
        .0,
        0
    );
    let (code, out, _) = said(
        &target,
        &format!("mirror check --source {servers} --topics panda.* --fence-source"),
        "",
    );
    assert!(
        code == 1
            && out.contains("A fence cannot work")
            && out.contains("Tiered topics need tier.url"),
        "{out}"
    );

    says(
        &target,
        &format!("create --source {servers} --topics panda"),
        "Created",
    );
    says(&target, WAIT, "InSync");
    assert_eq!(next_record(&target, "panda", "panda"), "b\n");
    fails(
        &target,
        "promote --all-topics --fence-source --timeout 4",
        "nothing shows that the source enforces its ACLs",
    );
    says(
        &target,
        "promote --all-topics --producers-stopped",
        "Promoted",
    );
}

#[test]
fn a_topic_without_an_id_that_is_created_again_unseen_does_not_continue_its_copy() {
    let source = Source::start();
    let target = setup().start();
    source.fill("prices", "old\nold\n");
    let panda = Imitation::start(&source.address, Kind::Redpanda);
    says(
        &target,
        &format!("create --source {} --topics prices", panda.bootstrap()),
        "Created",
    );
    says(&target, WAIT, "InSync");
    {
        let _stalled = panda.stall.lock().unwrap();
        source.tool("topics --delete --topic prices", "");
        wait::until("the deletion", || {
            (!said_by(&source.address, "topics --list", "")
                .1
                .contains("prices"))
            .then_some(())
        });
        source.fill("prices", "new\nnew\nnew\n");
    }
    wait::until("the failure", || {
        tool(&target, "mirror describe")
            .contains("Failed")
            .then_some(())
    });
    assert_eq!(tool(&target, "get-offsets --topic prices"), "prices:0:2\n");
}
