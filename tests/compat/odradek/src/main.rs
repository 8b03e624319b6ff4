//! Every case with this project's own client.
//!
//! `odradek-compat-odradek BOOTSTRAP PREFIX CASE`; exit 0: passed, 77: the client cannot do it.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "its last line says how the case went"
)]

mod administration;
mod client;
mod groups;
mod mixed;
mod records;
mod transactions;

use std::{env, fmt, process};

use anyhow::Context;

use crate::client::Client;

/// Without idempotence, this keeps a batch in its place when it is sent again.
const IN_ORDER: (&str, &str) = ("max.in.flight.requests.per.connection", "1");

/// The client does not support a case.
#[derive(Debug)]
struct Cannot(&'static str);

impl fmt::Display for Cannot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for Cannot {}

#[tokio::main]
async fn main() {
    // Without destructors: members that a case leaves behind are not waited for.
    process::exit(exit_code(Box::pin(run()).await));
}

fn exit_code(result: anyhow::Result<()>) -> i32 {
    let Err(error) = result else { return 0 };
    if let Some(cannot) = error.downcast_ref::<Cannot>() {
        println!("{cannot}");
        return 77;
    }
    eprintln!("{error:#}");
    1
}

async fn run() -> anyhow::Result<()> {
    let mut arguments = env::args().skip(1);
    let mut next = || arguments.next().context("usage: BOOTSTRAP PREFIX CASE");
    let client = Client::new(next()?, next()?)?;
    let case = next()?;
    if let Some(codec) = case.strip_prefix("produce-") {
        let settings = [("acks", "all"), ("compression.type", codec)];
        return records::round_trip(&client, &settings).await;
    }
    match case.as_str() {
        "acks-0" => records::round_trip(&client, &[("acks", "0"), IN_ORDER]).await,
        "acks-1" => records::round_trip(&client, &[("acks", "1"), IN_ORDER]).await,
        "idempotent" => records::round_trip(&client, &[("enable.idempotence", "true")]).await,
        "consume-from-beginning" => records::consume_from_beginning(&client).await,
        "consume-from-timestamp" => records::consume_from_timestamp(&client).await,
        "seek" => records::seek(&client).await,
        "large-message" => records::large_message(&client).await,
        "group-one-member" => groups::one_member(&client).await,
        "group-join-leave" => groups::join_leave(&client).await,
        "group-member-death" => groups::member_death(&client).await,
        "group-cooperative" => groups::cooperative(&client).await,
        "group-static-member" => groups::static_member(&client).await,
        "group-spare-member" => groups::spare_member(&client).await,
        "commit-and-resume" => groups::commit_and_resume(&client).await,
        "commit-metadata" => groups::commit_metadata(&client).await,
        "reset-earliest" => groups::reset_earliest(&client).await,
        "reset-latest" => groups::reset_latest(&client).await,
        "transaction-abort" => transactions::abort(&client).await,
        "transaction-offsets" => transactions::offsets(&client).await,
        "transaction-fencing" => transactions::fencing(&client).await,
        "offsets-admin" => administration::offsets(&client).await,
        "create-topic" => administration::create_topic(&client).await,
        "create-partitions" => administration::create_partitions(&client).await,
        "delete-topic" => administration::delete_topic(&client).await,
        "delete-records" => administration::delete_records(&client).await,
        "describe-configs" => administration::describe_configs(&client).await,
        "alter-configs" => {
            Err(Cannot("it changes settings one by one: the old API replaces all at once").into())
        }
        "incremental-alter-configs" => administration::incremental_alter_configs(&client).await,
        "list-offsets" => administration::list_offsets(&client).await,
        "describe-cluster" => administration::describe_cluster(&client).await,
        "error-unknown-topic" => administration::unknown_topic(&client).await,
        "error-too-large-record" => administration::too_large_record(&client).await,
        "error-invalid-topic-name" => administration::invalid_topic_name(&client).await,
        "error-duplicate-topic" => administration::duplicate_topic(&client).await,
        "error-bad-partition-count" => administration::bad_partition_count(&client).await,
        "error-unknown-group" => administration::unknown_group(&client).await,
        // Not a case: the other member of group-member-death.
        "member" => groups::member(&client).await,
        "table" => records::table(&client).await,
        // Not cases either: members of the group of different clients, and their producer.
        "mixed-range" => mixed::member(&client, "range").await,
        "mixed-roundrobin" => mixed::member(&client, "roundrobin").await,
        "mixed-cooperative-sticky" => mixed::member(&client, "cooperative-sticky").await,
        "mixed-writer" => mixed::writer(&client).await,
        other => anyhow::bail!("{other} is no case"),
    }
}
