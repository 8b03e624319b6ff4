//! The dead-letter configs: their checks, and the permissions of the client that sets them.

use std::process::Command;

use odradek_harness::{broker::Setup, certificates::Authority, port, program, wait};

use super::{
    GROUP, Jobs, coordinator,
    dead_letters::{COPY, CREATES, TOPIC, letters},
    initialize,
    member::REJECT,
    redrive::{fails, tool},
};
use crate::{cli::said_by, librdkafka::client::topic_id, raw::wire::Wire};

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const ALTER: &str = "configs --alter --entity-type groups --entity-name workers";
const OPT_OUT: &str = "configs --alter --delete-config errors.deadletterqueue.group.enable --topic";

fn set(config: &str) -> String {
    format!("{ALTER} --add-config errors.deadletterqueue.{config}")
}

/// A share group whose worker is a super user. The user `shop` may only alter the group's configs.
struct Shop {
    jobs: Jobs,
    address: String,
    login: String,
    _files: Authority,
}

impl Shop {
    fn start() -> Self {
        let port = port::unused();
        let files = Authority::new();
        let users = format!("{PLAIN} user_shop=\"example\";");
        let broker = Setup::default()
            .listener("SASL_PLAINTEXT", port)
            .set("sasl.enabled.mechanisms", "PLAIN")
            .set(
                "listener.name.sasl_plaintext.plain.sasl.jaas.config",
                &users,
            )
            .set("authorizer.class.name", AUTHORIZER)
            .set("super.users", "User:ANONYMOUS")
            .set("offsets.topic.num.partitions", "1")
            .set("share.coordinator.state.topic.num.partitions", "1")
            .set(CREATES.0, CREATES.1)
            .start();
        tool(&broker, "topics --create --topic jobs");
        let id = topic_id(&mut Wire::connect(&broker), "jobs");
        coordinator(&broker, id);
        initialize(&broker, GROUP, id, 0);
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={PLAIN} username=\"shop\" password=\"example\";"
        );
        let shop = Self {
            jobs: Jobs { broker, id },
            address: format!("127.0.0.1:{port}"),
            login: files.write("shop", &login),
            _files: files,
        };
        shop.acl("allow", "AlterConfigs --group workers");
        shop.jobs.fill(1);
        shop
    }

    fn acl(&self, kind: &str, right: &str) {
        let who = format!("--{kind}-principal User:shop --{kind}-host 127.0.0.1");
        tool(
            &self.jobs.broker,
            &format!("acls --add {who} --operation {right}"),
        );
    }

    #[track_caller]
    fn run(&self, command: &str, code: i32, text: &str) {
        let command = format!("{command} --command-config {}", self.login);
        let (found, output, error) = said_by(&self.address, &command, "");
        let said = output + &error;
        assert!(found == code && said.contains(text), "{command}: {said}");
    }

    /// Rejects a record, and waits until its dead-letter record has failed.
    fn reject_in_vain(&self, reject: impl FnOnce()) {
        let failures = || self.jobs.metric("dead_letter_failures_total");
        let before = failures();
        reject();
        wait::until("a refusal", || (before < failures()).then_some(()));
    }
}

#[test]
fn each_letter_needs_the_current_permissions_of_the_user_who_set_the_topic() {
    let shop = Shop::start();
    let jobs = &shop.jobs;
    let name = set("topic.name=dlq.jobs");
    shop.run(&name, 1, "lacks WRITE on the topic dlq.jobs");
    shop.acl("allow", "Write --topic dlq.jobs");
    shop.run(&name, 1, "lacks CREATE on the topic dlq.jobs");
    shop.acl("allow", "Create --topic dlq.jobs");
    shop.run(&name, 0, "");
    shop.run(&set("owner=x"), 1, "Only the broker");
    let mut ann = jobs.member("ann");
    ann.take();
    shop.reject_in_vain(|| ann.tell(0..1, REJECT));
    jobs.broker
        .wait_for_line("lacks DESCRIBE on the topic jobs");
    assert!(!tool(&jobs.broker, "topics --list").contains("dlq"));
    shop.acl("allow", "Describe --topic jobs");
    jobs.wait_for_metric("dead_letters_total", 1);

    shop.acl("deny", "Write --topic dlq.jobs");
    shop.reject_in_vain(|| ann.tell(1..2, REJECT));
    assert_eq!(letters(jobs).len(), 1);
    tool(&jobs.broker, &name);
    jobs.wait_for_metric("dead_letters_total", 2);
    shop.run(
        &format!("{ALTER} --add-config share.delivery.count.limit=3"),
        0,
        "",
    );
    ann.tell(2..3, REJECT);
    jobs.wait_for_metric("dead_letters_total", 3);

    shop.acl("allow", "AlterConfigs --topic dlq.jobs");
    shop.acl("deny", "AlterConfigs --group workers");
    shop.run(&format!("{OPT_OUT} dlq.jobs"), 0, "");
}

#[test]
fn a_copy_and_its_redrive_need_the_permissions_of_the_user_who_asks_for_them() {
    let shop = Shop::start();
    let jobs = &shop.jobs;
    let copy = set("copy.record.enable=TRUE");
    tool(&jobs.broker, &set("topic.name=dlq.jobs"));
    shop.run(&copy, 1, "lacks WRITE");
    shop.acl("allow", "Write --operation Create --topic dlq.jobs");
    shop.acl("allow", "Describe --topic jobs --group jobs.redrive");
    shop.run(&copy, 0, "");
    let mut ann = jobs.member("ann");
    ann.take();
    ann.tell(0..1, REJECT);
    jobs.broker.wait_for_line("lacks READ on the topic jobs");
    shop.acl("allow", "Read --topic jobs");
    jobs.wait_for_metric("dead_letters_total", 1);

    let redrive = "redrive --topic dlq.jobs --source-topic jobs --execute";
    for (refusal, right) in [
        ("read dlq.jobs-0", "Read --topic dlq.jobs"),
        ("cannot keep the progress", "Read --group jobs.redrive"),
        ("write to jobs-0", "Write --topic jobs"),
    ] {
        shop.run(redrive, 1, refusal);
        shop.acl("allow", right);
    }
    shop.run(redrive, 0, "Sent 1 letter to jobs.");
    assert_eq!(
        tool(&jobs.broker, "get-offsets --topic jobs"),
        "jobs:0:11\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dlq_from_before_the_authorizer_gets_nothing_until_it_has_an_owner() {
    let mut jobs = Jobs::start_with(&[CREATES], &[], &[TOPIC, COPY]).await;
    jobs.fill(1);
    jobs.broker.set("authorizer.class.name", AUTHORIZER);
    jobs.broker.set("allow.everyone.if.no.acl.found", "true");
    jobs.restart();
    tool(
        &jobs.broker,
        "acls --add --allow-principal User:* --operation Read --topic dlq.jobs",
    );
    let mut ann = jobs.member("ann");
    ann.take();
    ann.tell(0..1, REJECT);
    jobs.broker.wait_for_line("the DLQ has no owner");
    assert_eq!(jobs.metric("dead_letters_total"), 0);
    tool(
        &jobs.broker,
        "acls --add --allow-principal User:ANONYMOUS --operation All --topic dlq.jobs",
    );
    tool(&jobs.broker, &set("topic.name=dlq.jobs"));
    jobs.wait_for_metric("dead_letters_total", 1);
    assert_eq!(letters(&jobs)[0][1].len(), 100);
}

#[test]
fn a_config_with_which_no_letter_can_be_written_is_refused() {
    let broker = &Setup::default().start();
    let create = "topics --create --config errors.deadletterqueue.group.enable";
    for rest in [
        "true --topic jobs-dlq",
        "true --topic dlq.a_b",
        "true --topic dlq.tiny --config max.message.bytes=200",
        "false --topic dlq.closed",
    ] {
        tool(broker, &format!("{create}={rest}"));
    }
    let name = |topic: &str| set(&format!("topic.name={topic}"));
    fails(broker, &name("jobs-dlq"), "does not begin with \"dlq.\"");
    fails(broker, &name("dlq.missing"), "does not exist");
    fails(broker, &name("dlq.closed"), "group.enable=true");
    fails(broker, &name("dlq.tiny"), "max.message.bytes");
    tool(broker, &name("dlq.a_b"));
    fails(broker, &format!("{OPT_OUT} dlq.a_b"), "group workers");

    let of_brokers = "configs --alter --broker-defaults --add-config errors.deadletterqueue";
    fails(
        broker,
        &format!("{of_brokers}.topic.name.prefix=x"),
        "group workers",
    );
    tool(broker, &format!("{of_brokers}.topic.name.prefix=d"));
    tool(
        broker,
        &format!("{of_brokers}.auto.create.topics.enable=true"),
    );
    fails(broker, &name("dlq.a.b"), "dlq.a_b");
    tool(broker, &name("dead"));

    // A stored value does not block other changes.
    let mut features = Command::new(program::cli());
    features.args(["features", "--bootstrap-server", &broker.bootstrap()]);
    features.args(["downgrade", "--feature", "share.version=1"]);
    assert!(features.output().unwrap().status.success());
    fails(broker, &name("dlq.a_b"), "share.version 2");
    tool(broker, &name("dead,share.delivery.count.limit=3"));
}
