//! Finds the open transactions that hold the `read_committed` consumers of a topic back.
//!
//! Describe on the topic shows that a partition waits. Read shows the producer, and Describe on the
//! transactional id shows its name and age.

use odradek_client::TopicPartition;
use odradek_protocol::{
    acl::{Operation, ResourceType},
    messages::list_transactions::{ListTransactionsRequest, TransactionState},
};

use super::health::LONG_TRANSACTION_MS;
use crate::{
    kafka::{
        ask_all,
        topics::{self, Figures, OffsetSpec, Topic},
        within_limit,
    },
    show::{
        Tone,
        units::{duration, plural},
        view::Finding,
    },
    visit::Visit,
};

/// Only the partitions with the most waiting records are explained.
const EXPLAINED_MAX: usize = 5;

/// `ends` must be older than this call, or new records would look like an open transaction.
pub(super) async fn holding_back(visit: &Visit<'_>, topic: &Topic, ends: &Figures) -> Vec<Finding> {
    let name = topic.name.as_str();
    let stable_ends = topics::offsets(&visit.admin, [topic], OffsetSpec::StableEnd).await;
    let held = topic
        .partitions
        .iter()
        .map(|it| it.partition_index)
        .filter_map(|index| {
            let stable = stable_ends.get(name, index)?;
            let end = ends.get(name, index)?;
            (stable < end).then_some((index, stable, end))
        });
    let mut held: Vec<_> = held.collect();
    if held.is_empty() {
        return Vec::new();
    }
    held.sort_by_key(|(_, stable, end)| stable - end);
    let listed = list(visit).await;
    let mut findings = Vec::new();
    for &(index, stable, end) in held.iter().take(EXPLAINED_MAX) {
        let owner = within_limit(Box::pin(owner(
            visit,
            TopicPartition::new(name, index),
            stable,
            &listed,
        )))
        .await;
        let (tone, owner) = owner.ok().flatten().unzip();
        let title = format!("An open transaction holds partition {index} back");
        let effect = format!("read_committed consumers stop at offset {stable} of {end}.");
        findings.push(
            Finding::new(tone.unwrap_or(Tone::Neutral), title)
                .detail(effect)
                .details(owner),
        );
    }
    if EXPLAINED_MAX < held.len() {
        let others = plural(held.len() - EXPLAINED_MAX, "more partition");
        findings.push(Finding::new(
            Tone::Neutral,
            format!("Transactions are open in {others}"),
        ));
    }
    findings
}

/// The transactional ids of the coordinators that answer.
#[derive(Default)]
struct Listed {
    known: Vec<TransactionState>,
    /// The coordinators that are missing.
    gaps: Vec<String>,
}

async fn list(visit: &Visit<'_>) -> Listed {
    let mut listed = Listed::default();
    let answers = ask_all(&visit.admin, &ListTransactionsRequest::default()).await;
    if answers.is_err() || visit.broker.lacks_quorum() {
        listed
            .gaps
            .push("the list of brokers is unknown".to_owned());
    }
    if visit.broker.lacks_transaction_coordinators() {
        let gap = "a partition of __transaction_state is offline";
        listed.gaps.push(gap.to_owned());
    }
    for (id, answer) in answers.into_iter().flatten() {
        match answer {
            Ok(it) if !it.error_code.is_error() => listed.known.extend(it.transaction_states),
            _ => listed.gaps.push(format!("broker {id} has not answered")),
        }
    }
    listed
}

/// Describes the transaction that begins at `offset`.
async fn owner(
    visit: &Visit<'_>,
    partition: TopicPartition,
    offset: i64,
    listed: &Listed,
) -> Option<(Tone, String)> {
    if !visit.may(Operation::Read, ResourceType::Topic, &partition.topic) {
        return None;
    }
    let producers = visit
        .admin
        .describe_producers([partition])
        .await
        .into_values()
        .next()?
        .ok()?;
    let producer = producers
        .iter()
        .find(|it| it.transaction_start == Some(offset))?
        .id;
    let Some(found) = listed.known.iter().find(|it| it.producer_id == producer) else {
        let reason = if listed.gaps.is_empty() {
            "Either you may not describe its transactional id, or it hangs: see “odradek \
             transactions find-hanging”."
                .to_owned()
        } else {
            format!(
                "Its transactional id is unknown: {}.",
                listed.gaps.join(", and ")
            )
        };
        let text = format!("It belongs to producer {producer}. {reason}");
        return Some((Tone::Neutral, text));
    };
    let id = &found.transactional_id;
    let described = visit.admin.describe_transaction(id).await.ok()?;
    let age_ms = (jiff::Timestamp::now().as_millisecond() - described.started_ms?).max(0) as f64;
    let [age, timeout] = [age_ms, described.timeout_ms.into()].map(duration);
    let text =
        format!("“{id}” (producer {producer}) began it {age} ago. Its timeout is {timeout}.");
    Some((
        if age_ms < LONG_TRANSACTION_MS {
            Tone::Neutral
        } else {
            Tone::Warning
        },
        text,
    ))
}
