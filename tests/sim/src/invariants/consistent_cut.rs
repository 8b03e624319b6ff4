//! A restored transaction is visible in all its partitions and in its group's offset, or nowhere.

use std::collections::BTreeSet;

use odradek_protocol::group_records::{OffsetValue, StateKey};

use super::{
    RestoredLog,
    same_state::committed_records,
    transactions::{Ledger, TOPIC},
};

/// `notes` are those of the restore's report, which must name each exception.
pub(crate) fn check(
    logs: &[&RestoredLog],
    notes: &[String],
    ledger: &Ledger,
) -> Result<(), String> {
    let is_named = |what: String| {
        notes
            .iter()
            .any(|it| it.contains(&what) || it.starts_with("There are more notes"))
    };
    let of_topic = |topic| logs.iter().filter(move |it| it.name.starts_with(topic));
    let mut partitions = Vec::new();
    for log in of_topic(TOPIC) {
        let values = committed_records(log)?.into_iter().filter_map(|it| it.1);
        let numbers = values.filter_map(|it| Some(usize::from_be_bytes(*it.first_chunk()?)));
        partitions.push(numbers.collect::<BTreeSet<_>>());
    }
    let visible: BTreeSet<_> = partitions.iter().flatten().copied().collect();
    let mut batches = of_topic(TOPIC).flat_map(|it| &it.batches);
    if batches.any(|it| {
        is_named(format!(
            "producer {} may be inconsistent",
            it.header().producer_id
        ))
    }) {
        return Ok(());
    }
    if let Some(number) = partitions
        .iter()
        .find_map(|it| visible.difference(it).next())
    {
        return Err(format!(
            "transaction {number} is restored in part; {notes:?}"
        ));
    }
    let mut offsets = Vec::new();
    for log in of_topic("__consumer_offsets") {
        for (key, value) in committed_records(log)? {
            if let Ok(StateKey::Offset { group, .. }) = StateKey::decode(&key) {
                let value = value.and_then(|it| OffsetValue::decode(&it).ok());
                offsets.push((group, value.map(|it| it.offset as usize)));
            }
        }
    }
    for producer in ledger.producers() {
        let last = visible
            .iter()
            .copied()
            .rfind(|it| ledger.producer_of(*it) == producer);
        let found = offsets
            .iter()
            .rfind(|it| it.0.chars().eq([producer]))
            .and_then(|it| it.1);
        if found != last && !is_named(format!("\"{producer}\" may be inconsistent")) {
            return Err(format!(
                "group {producer} has the offset {found:?} after the transaction {last:?}; {notes:?}"
            ));
        }
    }
    Ok(())
}
