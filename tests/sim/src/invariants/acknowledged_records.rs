//! A record that was acknowledged or read stays at its offset.
//!
//! Only a power loss may remove records, and only from the end of the log. Topics that sync before
//! they acknowledge lose no record that was acknowledged or read.

use odradek_broker::simulation::PartitionOffsets;

use crate::history::{History, Standing};

/// Compares the logs after a start with the history. Returns whether a power loss removed records
/// that did not have to be synced.
pub(crate) fn check_start(
    history: &mut History,
    partitions: &[PartitionOffsets],
    power_failed: bool,
) -> Result<bool, String> {
    let mut has_lost = false;
    for topic in &mut history.topics {
        if topic.standing != Standing::Present {
            continue;
        }
        for (partition, log) in (0..).zip(&mut topic.logs) {
            let name = topic.name;
            let is_it = |it: &&PartitionOffsets| *it.topic == *name && it.partition == partition;
            let Some(found) = partitions.iter().find(is_it) else {
                // A partition that was created on a full disk has no log until there is room. The
                // final read still has to find it.
                if log.records.is_empty() {
                    continue;
                }
                return Err(format!("{name}-{partition} is missing after a start"));
            };
            let is_promised = !power_failed || topic.is_flushed;
            let lost = log.records.range(found.log_end..).next();
            if let Some((offset, known)) = lost.filter(|_| is_promised) {
                let end = found.log_end;
                let number = known.number;
                return Err(format!(
                    "{name}-{partition} ends at {end} and has lost record {number} at {offset}"
                ));
            }
            has_lost |= log.forget_from(found.log_end);
        }
    }
    Ok(has_lost)
}

/// Checks that the final read found every record that clients know.
pub(crate) fn check_end(history: &History) -> Result<(), String> {
    for topic in history
        .topics
        .iter()
        .filter(|topic| topic.standing == Standing::Present)
    {
        for (partition, log) in topic.logs.iter().enumerate() {
            let missing = log.records.iter().find(|(_, known)| !known.is_found);
            if let Some((offset, known)) = missing {
                let name = topic.name;
                let number = known.number;
                return Err(format!(
                    "{name}-{partition} lacks record {number} at {offset}"
                ));
            }
        }
    }
    Ok(())
}
