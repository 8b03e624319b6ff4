//! Finds the open transactions that hold the `read_committed` consumers of a topic back.
//!
//! Describe on the topic shows that a partition waits. Read shows the producer, and Describe on the
//! transactional id shows its name and age.

use odradek_client::{TopicPartition, admin::transactions::TransactionListing};
use odradek_protocol::acl::{Operation, ResourceType};

use super::health::LONG_TRANSACTION_MS;
use crate::{
    kafka::{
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
    let listed = within_limit(Box::pin(visit.admin.list_transactions(None, None))).await;
    let listed = listed.ok().and_then(Result::ok).unwrap_or_default();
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

/// Describes the transaction that begins at `offset`.
async fn owner(
    visit: &Visit<'_>,
    partition: TopicPartition,
    offset: i64,
    listed: &[TransactionListing],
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
    let Some(TransactionListing { id, .. }) = listed.iter().find(|it| it.producer_id == producer)
    else {
        let text = format!(
            "It belongs to producer {producer}. Either you may not describe its transactional id, \
             or it hangs: see “odradek transactions find-hanging”."
        );
        return Some((Tone::Neutral, text));
    };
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
