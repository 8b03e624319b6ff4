//! Asks the partitions' leaders for their offsets, and plans a reset for one group.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{SystemTime, UNIX_EPOCH},
};

use odradek_client::{
    Admin, TopicPartition,
    admin::{group_offsets::ByPartition, offsets::OffsetSpec},
};

use super::{
    failure::GroupFailure,
    offsets_file::Plans,
    partitions::{Existing, find_offsets},
    reset_plan::{Known, Spec, Warning, plan},
    selection::Scope,
};
use crate::{
    output,
    table::{Column, Table},
};

/// The new offsets of the partitions in `scope`. `committed` has all partitions of the group.
pub(crate) async fn of_spec(
    admin: &Admin,
    committed: &ByPartition<Option<i64>>,
    scope: &Scope,
    spec: Spec,
) -> Result<ByPartition<i64>, GroupFailure> {
    let partitions: BTreeSet<TopicPartition> = match scope {
        Scope::Committed => {
            let existing = Existing::of(admin, committed.keys().map(|it| &*it.topic)).await?;
            existing.check(committed.keys())?;
            committed.keys().cloned().collect()
        }
        Scope::Topics(topics) => {
            let existing = Existing::of(admin, topics.iter().map(|it| it.topic.as_str())).await?;
            let mut partitions = BTreeSet::new();
            for scope in topics {
                partitions.extend(existing.meant(scope).map_err(GroupFailure::Topic)?);
            }
            existing.check(partitions.iter())?;
            partitions
        }
    };
    let wanted = partitions.iter().map(|it| (it.clone(), spec)).collect();
    let time = spec.timestamp_ms(now_ms());
    planned(admin, &partitions, &wanted, committed, time).await
}

/// Treats each offset in the file like `--to-offset` for its partition.
pub(crate) async fn of_file(
    admin: &Admin,
    wanted: &ByPartition<i64>,
) -> Result<ByPartition<i64>, GroupFailure> {
    let existing = Existing::of(admin, wanted.keys().map(|it| &*it.topic)).await?;
    existing.check(wanted.keys())?;
    let partitions = wanted.keys().cloned().collect();
    let each = wanted.iter();
    let wanted = each.map(|(partition, offset)| (partition.clone(), Spec::Offset(*offset)));
    planned(
        admin,
        &partitions,
        &wanted.collect(),
        &BTreeMap::new(),
        None,
    )
    .await
}

/// Computes the new offset of each partition, and prints any warning.
async fn planned(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    wanted: &ByPartition<Spec>,
    committed: &ByPartition<Option<i64>>,
    time_ms: Option<i64>,
) -> Result<ByPartition<i64>, GroupFailure> {
    let begins = find_offsets(admin, partitions, OffsetSpec::Earliest).await?;
    let ends = find_offsets(admin, partitions, OffsetSpec::Latest).await?;
    let at_time = match time_ms {
        Some(ms) => find_offsets(admin, partitions, OffsetSpec::Timestamp(ms)).await?,
        None => BTreeMap::new(),
    };
    let mut offsets = BTreeMap::new();
    for (partition, spec) in wanted {
        let offset_in = |found: &ByPartition<Option<i64>>| found.get(partition).copied().flatten();
        let begin = offset_in(&begins).unwrap_or_default();
        let known = Known {
            begin,
            end: offset_in(&ends).unwrap_or(begin),
            committed: offset_in(committed),
            at_time: offset_in(&at_time),
        };
        let planned =
            plan(*spec, known).map_err(|_| GroupFailure::NothingCommitted(partition.clone()))?;
        match planned.warning(partition) {
            Some(Warning::Printed(text)) => output::line(&format!("\nWarn: {text}")),
            Some(Warning::Logged(text)) => {
                super::complain(&format!("WARN {text} (kafka-consumer-groups)"));
            }
            None => {}
        }
        offsets.insert(partition.clone(), planned.offset);
    }
    Ok(offsets)
}

/// The table of the new offsets.
pub(crate) fn table(plans: &Plans) -> Table {
    let mut table = Table::new(vec![
        Column::growing("GROUP", 15),
        Column::growing("TOPIC", 15),
        Column::fixed("PARTITION", 10),
        Column::fixed("NEW-OFFSET", 0),
    ]);
    for (group, plan) in plans {
        for (TopicPartition { topic, partition }, offset) in plan {
            table.push(vec![
                group.clone(),
                topic.to_string(),
                partition.to_string(),
                offset.to_string(),
            ]);
        }
    }
    table
}

fn now_ms() -> i64 {
    #[expect(
        clippy::disallowed_methods,
        reason = "--by-duration counts from now; what it leads to is planned with the time given"
    )]
    let now = SystemTime::now();
    now.duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_millis() as i64)
}
