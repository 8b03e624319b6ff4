//! The stages of a partition while its [topic is restored](crate::decide::topic_restore).

use odradek_protocol::messages::alter_tier::RestoreReport;

use super::NOTE_CHARS_MAX;
use crate::{
    origin::Origin,
    tier_records::{Pointer, TailMark},
};

/// Each change of a pointer writes its losses again, so it keeps only this many.
const LOSSES_MAX: usize = 8;

/// The pointer after a leader's report. A late or repeated report never takes a stage back.
pub(in crate::decide) fn reported(
    mut pointer: Pointer,
    report: &RestoreReport,
    next_tail: i64,
) -> Pointer {
    let backup_end = pointer.backup_end();
    let Some(origin) = pointer.origin.as_mut().filter(|it| !it.is_done) else {
        return pointer;
    };
    origin.problem = report.problem.chars().take(NOTE_CHARS_MAX).collect();
    add_loss(origin, &report.loss);
    origin.is_done = origin.is_copied && report.is_done;
    origin.is_copied |= report.is_copied;
    if origin.is_copied && backup_end < origin.end {
        // No tail has these offsets, so the leader fills them as after any other loss.
        let first_tail = pointer.tails.pop().map_or(next_tail, |it| it.first_tail);
        let end = origin.end;
        let last_epoch = origin.last_epoch;
        pointer.tails.push(TailMark {
            first_tail,
            end,
            last_epoch,
        });
    }
    pointer
}

/// Ends an unfinished restore with the records that the pointer has, because the cluster has
/// changed its claim and may lack the restore point.
pub(in crate::decide) fn interrupt(pointer: &mut Pointer) {
    let end = pointer.backup_end();
    if let Some(origin) = pointer.origin.as_mut().filter(|it| !it.is_done) {
        if end < origin.end {
            add_loss(
                origin,
                &format!("its restore was interrupted at offset {end}"),
            );
        }
        origin.is_copied = true;
        origin.end = origin.end.min(end);
        origin.start = origin.start.min(end);
    }
}

fn add_loss(origin: &mut Origin, loss: &str) {
    let losses = &mut origin.losses;
    if loss.is_empty() || LOSSES_MAX <= losses.len() || losses.iter().any(|it| it == loss) {
        return;
    }
    let is_last = losses.len() + 1 == LOSSES_MAX;
    let loss = if is_last {
        "the leader's log names more losses"
    } else {
        loss
    };
    losses.push(loss.chars().take(NOTE_CHARS_MAX).collect());
}
