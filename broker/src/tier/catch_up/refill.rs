//! Brings the local log of a leader that is catching up in line with the bucket: truncates
//! divergent records, and appends the downloaded batches.
//!
//! A log that is merely behind keeps its records, if its last batch is also in the bucket. A log
//! that diverges is first truncated to its high watermark, and emptied if it still diverges.
//!
//! **Invariant:** the offsets of lost records are never reused. The log gets an empty batch that
//! spans them, so committed group offsets stay valid.

use std::sync::Arc;

use bytes::Bytes;
use odradek_metadata::loss::{Cause, Loss};
use odradek_protocol::{
    LeaderEpoch,
    records::{BatchHeader, Batches},
};
use odradek_replication::{
    batches::{aborts, empty_batch},
    state::permits::Cut,
};
use odradek_storage::{
    arrivals::Arrivals, history::HistoryState, producer_state::ProducerSummary,
    purge_point::PurgePoint,
};
use odradek_tier::{cut::apply, formats::tail::Chunk, plan::Uploads};

use crate::{
    replica::{
        FollowError, LeaderOffsets, Source, WriterKind,
        cuts::{end_after_truncation, prepare_cuts},
        has_backup,
    },
    tier::{Tier, led::Led, problems::TierError},
};

/// The catch-up of one partition.
#[derive(Debug)]
pub(super) struct Refill {
    pub(super) led: Led,
    /// The purge point of the log from which the bucket's copy was made.
    purge_point: PurgePoint,
    /// Whether the log's last batch has still to be found in the bucket.
    must_match_last_batch: bool,
}

impl Refill {
    /// Truncates or empties the log, if the bucket's records cannot be appended to it.
    pub(super) async fn begin(tier: &Tier, led: Led) -> Result<Self, TierError> {
        let partition = Arc::clone(&led.partition);
        let pointer = Arc::clone(&led.pointer);
        let view = partition.view();
        let purge_point = PurgePoint::default();
        let mut refill = Self {
            led,
            purge_point,
            must_match_last_batch: false,
        };
        if has_backup(view, &pointer) {
            return Ok(refill);
        }
        if !partition.state(|it| it.may_restore(refill.led.epoch)) {
            return Err(TierError::Outdated);
        }
        let read = async {
            let bucket = tier.bucket()?;
            tier.unless_lost(|| bucket.manifest(&pointer)).await
        };
        if let Some(manifest) = refill.ignore_outage_if_disabled(read.await)? {
            refill.adopt(tier, &manifest.arrivals).await?;
            refill.purge_point = PurgePoint {
                offset: manifest.purge_offset,
                id: manifest.purge_id,
            };
        }
        let end = view.log_end_offset();
        if end <= refill.first_needed().max(view.local_start().0)
            || view.may_have_missed(refill.purge_point)
        {
            refill.start_over(tier).await?;
        } else if pointer.backup_end() <= end {
            return Err(refill.truncate_divergent(tier).await);
        } else {
            refill.must_match_last_batch = true;
        }
        Ok(refill)
    }

    /// Takes over when the bucket's records were produced, also for those that stay remote.
    async fn adopt(&self, tier: &Tier, arrivals: &[u8]) -> Result<(), TierError> {
        let arrivals = Arrivals::split_from(arrivals).0;
        if arrivals.is_empty() {
            return Ok(());
        }
        let partition = Arc::clone(&self.led.partition);
        let epoch = self.led.epoch;
        let source = Source {
            purge_point: partition.view().purge_point(),
            gap_epoch: None,
            arrivals,
        };
        let adopted = tier
            .disk
            .submit(move || partition.prepare_copy(epoch, &source));
        Ok(adopted.await.map_err(|_| TierError::Outdated)??)
    }

    /// Ignores a failing store, if `remote.log.copy.disable` is set and the bucket has only remote
    /// segments. The log then lacks only their producer state and leader epochs.
    fn ignore_outage_if_disabled<T>(
        &self,
        read: Result<Option<T>, TierError>,
    ) -> Result<Option<T>, TierError> {
        let is_disabled = self.led.uploads == Uploads::Disabled
            && self.led.pointer.backup_end() <= self.first_needed();
        match read {
            Err(error) if is_disabled && error.stops_all() => Ok(None),
            read => read,
        }
    }

    /// The local log needs the records from this offset on.
    fn first_needed(&self) -> i64 {
        self.led.pointer.start.max(self.led.pointer.tiered_end)
    }

    fn log_end(&self) -> i64 {
        self.led.partition.view().log_end_offset()
    }

    /// The next offset that is needed from the bucket.
    pub(super) fn position(&self) -> i64 {
        self.log_end() - i64::from(self.must_match_last_batch)
    }

    /// The first tail that may be needed; `None` if the log is complete.
    pub(super) fn first_tail(&self) -> Option<i64> {
        let pointer = &self.led.pointer;
        pointer
            .first_tail()
            .filter(|_| self.position() < pointer.backup_end())
    }

    /// Empties the log. It keeps the producer state and leader epochs of the remote segments, if
    /// there are any.
    async fn start_over(&mut self, tier: &Tier) -> Result<(), TierError> {
        let state = self.ignore_outage_if_disabled(self.history_state(tier).await)?;
        self.must_match_last_batch = false;
        self.restart_at(tier, self.first_needed(), state).await
    }

    async fn history_state(&self, tier: &Tier) -> Result<Option<HistoryState>, TierError> {
        let bucket = tier.bucket()?;
        let pointer = &self.led.pointer;
        let first_needed = self.first_needed();
        if pointer.history().is_none() {
            return Ok(None);
        }
        let last = tier.unless_lost(|| bucket.find(pointer, first_needed - 1, i64::MIN));
        let Some(last) = last.await?.flatten().filter(|it| it.end == first_needed) else {
            return Ok(None);
        };
        let read = tier.unless_lost(|| bucket.state(self.led.folder(), &last));
        let read = read.await?;
        let limits = self.led.partition.view().producer_limits();
        Ok(read.and_then(|it| HistoryState::decode(&it.history_state, limits)))
    }

    async fn restart_at(
        &self,
        tier: &Tier,
        offset: i64,
        state: Option<HistoryState>,
    ) -> Result<(), TierError> {
        let cut = offset.min(self.led.partition.local_start().0);
        if state.is_none() && (cut, self.log_end()) == (offset, offset) {
            return Ok(());
        }
        self.cut(tier, Cut::RestartAt(offset), state).await
    }

    /// Truncates a log that diverges from the bucket. The next attempt compares the rest.
    async fn truncate_divergent(&mut self, tier: &Tier) -> TierError {
        let partition = Arc::clone(&self.led.partition);
        let end = self.log_end();
        let committed = partition.high_watermark();
        tracing::warn!(
            partition = %partition.identity(),
            "the leader's log contradicts the bucket, and takes the records of the bucket"
        );
        let dropped = if committed < end {
            self.cut(tier, Cut::From(committed), None).await
        } else {
            self.start_over(tier).await
        };
        tier.catch_up_wanted.notify_one();
        dropped.err().unwrap_or(TierError::Outdated)
    }

    /// Truncates the log, if the replica's state permits that.
    async fn cut(
        &self,
        tier: &Tier,
        cut: Cut,
        history: Option<HistoryState>,
    ) -> Result<(), TierError> {
        let partition = Arc::clone(&self.led.partition);
        let epoch = self.led.epoch;
        let permit = partition.state(|it| it.permit_restore(epoch, cut, partition.view()));
        let permit = permit.ok_or(TierError::Outdated)?;
        let end = match cut {
            Cut::From(_) => end_after_truncation(&tier.replicas, &partition, cut).await,
            Cut::RestartAt(offset) => offset.min(partition.local_start().0),
        };
        // A restore has thousands of new logs, which the checkpoint files know as empty.
        if end < self.log_end()
            && !prepare_cuts(&tier.replicas, &[(&partition, &permit, end)]).await
        {
            return Err(TierError::Checkpoints);
        }
        let changed = tier
            .disk
            .submit(move || partition.truncate(permit, history))
            .await;
        changed.map_err(|_| TierError::Outdated)??;
        Ok(())
    }

    /// Appends the batches of a tail's chunk.
    pub(super) async fn append_chunk(
        &mut self,
        tier: &Tier,
        chunk: &Chunk,
        block: Bytes,
    ) -> Result<(), TierError> {
        self.adopt(tier, &chunk.arrivals).await?;
        self.append_block(tier, chunk.start, block).await
    }

    /// Appends the batches of a block that covers the offsets from `start` on.
    pub(super) async fn append_block(
        &mut self,
        tier: &Tier,
        start: i64,
        block: Bytes,
    ) -> Result<(), TierError> {
        tier.counters.downloaded_bytes.inc_by(block.len() as u64);
        let Some((first, _)) = batches_from(&block, self.position()) else {
            return Ok(());
        };
        let view = self.led.partition.view();
        let end = self.log_end();
        if self.position() < start {
            self.fill_gap(tier, start, first.partition_leader_epoch)
                .await?;
        } else if self.must_match_last_batch {
            let epoch = LeaderEpoch::from_wire(first.partition_leader_epoch);
            if (first.next_offset(), epoch) != (end, view.epoch_of_last_record()) {
                return Err(self.truncate_divergent(tier).await);
            }
        } else if first.base_offset < end && view.local_start().0 == end {
            // The log starts inside this batch.
            self.restart_at(tier, first.base_offset, None).await?;
        }
        self.must_match_last_batch = false;
        self.append(tier, apply::batches(&self.led.pointer, block))
            .await
    }

    /// Appends the batches that the log lacks.
    async fn append(&self, tier: &Tier, batches: Bytes) -> Result<(), TierError> {
        let partition = Arc::clone(&self.led.partition);
        let epoch = self.led.epoch;
        partition
            .until_turn(WriterKind::Restore, batches.len())
            .await;
        let purge_point = self.purge_point;
        let pointer = &self.led.pointer;
        let leader_offsets = LeaderOffsets {
            high_watermark: pointer.backup_end(),
            log_start: pointer.start,
        };
        let append = move || {
            let view = partition.view();
            // One append ends where the leader epoch changes.
            while let Some((first, rest)) = batches_from(&batches, view.log_end_offset()) {
                let end = view.log_end_offset();
                let has_gap = view.local_start().0 == end && end < first.base_offset;
                let gap_epoch =
                    LeaderEpoch::from_wire(first.partition_leader_epoch).filter(|_| has_gap);
                partition.prepare_copy(
                    epoch,
                    &Source {
                        purge_point,
                        gap_epoch,
                        ..Source::default()
                    },
                )?;
                let appended = partition.append_fetched(epoch, rest, leader_offsets);
                partition.start_syncs();
                appended?;
            }
            Ok::<_, FollowError>(())
        };
        Ok(tier
            .disk
            .submit(append)
            .await
            .map_err(|_| TierError::Outdated)??)
    }

    /// The end of the records that may stay, although the bucket cannot confirm the last one.
    fn trusted_end(&self, tier: &Tier) -> i64 {
        let partition = &self.led.partition;
        let image = tier.metadata.image();
        let view = partition.view();
        let end = self.log_end();
        let topic = image.topic_by_id(partition.identity().topic_id);
        let state = topic.and_then(|it| it.partition(partition.index()));
        let last_epoch = LeaderEpoch::to_wire(view.epoch_of_last_record());
        let is_older = last_epoch < self.led.pointer.backup_epoch();
        state
            .filter(|_| self.must_match_last_batch && is_older)
            .and_then(|it| replaced_from(&it.losses, last_epoch, partition.high_watermark()))
            .map_or(end, |it| it.max(view.local_start().0).min(end))
    }

    /// Fills the offsets up to `end`, whose records are lost. The markers of open transactions may
    /// be among them, so these transactions are aborted.
    async fn fill_gap(&self, tier: &Tier, end: i64, epoch: i32) -> Result<(), TierError> {
        let from = self.trusted_end(tier);
        let view = self.led.partition.view();
        if end <= from {
            return Ok(());
        }
        let replica = &self.led.partition;
        let is_copy = self.led.pointer.is_copying();
        if !is_copy && !replica.update(|it| it.may_give_up(self.led.epoch, from)) {
            return Err(TierError::Outdated);
        }
        if from < self.log_end() {
            self.cut(tier, Cut::From(from), None).await?;
            tier.catch_up_wanted.notify_one();
            return Err(TierError::Outdated);
        }
        let epoch = epoch
            .max(LeaderEpoch::to_wire(view.epoch_of_last_record()))
            .max(0);
        let open = view.open_transactions();
        let open = &open[..open.len().min((end - from) as usize)];
        let mut batches = aborts(open, from, epoch, tier.clock.now_ms());
        for start in (from + open.len() as i64..end).step_by(1 << 30) {
            batches.extend(empty_batch(start, end.min(start + (1 << 30)), epoch));
        }
        let partition = self.led.partition.identity();
        let last = end - 1;
        let note = format!(
            "The offsets {from} to {last} of {partition} are lost: their object is missing or \
             corrupt."
        );
        let partial = open.iter().map(|it| {
            format!(
                "The transactions of producer {} may be inconsistent: one was open where the gap \
                 in {partition} begins.",
                it.producer_id
            )
        });
        let notes = [note.clone()].into_iter().chain(partial).collect();
        // The next attempt would not see a gap that is filled, so the report comes first.
        tier.metadata.report_losses(notes).await?;
        tracing::error!("{note}");
        replica.has_lost(Cause::Corruption, from..end);
        self.append(tier, batches.freeze()).await
    }

    /// Ends the transactions that no coordinator knows, and lets the replica lead.
    pub(super) async fn finish(&self, tier: &Tier) -> Result<(), TierError> {
        let partition = Arc::clone(&self.led.partition);
        let epoch = self.led.epoch;
        let end = self.led.pointer.backup_end();
        let last_epoch = self.led.pointer.backup_epoch();
        self.fill_gap(tier, end, last_epoch).await?;
        let open = partition
            .tier()
            .in_bucket()
            .inherited_transactions(partition.view());
        let mut notes = Vec::new();
        for ProducerSummary {
            producer_id,
            transaction_start,
            ..
        } in &open
        {
            let partition = partition.identity();
            let first = transaction_start.unwrap_or_default();
            let tiered_end = self.led.pointer.tiered_end;
            // The index of a remote segment has the real outcome of its transactions.
            let is_cut = apply::ranges(&self.led.pointer)
                .any(|it| (it.producer_id, it.first) == (*producer_id, first));
            let note = if first < tiered_end && !is_cut {
                format!(
                    "The transaction of producer {producer_id} in {partition}, from offset \
                     {first} on, may be incomplete: its records from offset {tiered_end} on are \
                     lost or aborted."
                )
            } else {
                format!(
                    "The open transaction of producer {producer_id} in {partition}, from offset \
                     {first} on, was aborted."
                )
            };
            tracing::warn!("restore: {note}");
            notes.push(note);
        }
        // The next attempt would not see a transaction that is aborted.
        if !notes.is_empty() {
            tier.metadata.report_losses(notes).await?;
        }
        self.append(
            tier,
            aborts(&open, self.log_end(), epoch.0, tier.clock.now_ms()).freeze(),
        )
        .await?;
        if !partition.update(|it| it.restored(epoch, partition.view())) {
            return Err(TierError::Outdated);
        }
        let partition = partition.identity();
        tracing::debug!(%partition, end, "the leader has the records of the bucket");
        Ok(())
    }
}

/// The first batch that ends above `offset`, and the bytes from that batch on.
fn batches_from(batches: &Bytes, offset: i64) -> Option<(BatchHeader, Bytes)> {
    let mut position = 0;
    for batch in Batches::new(batches.clone()).map_while(Result::ok) {
        if offset < batch.header().next_offset() {
            return Some((*batch.header(), batches.slice(position..)));
        }
        position += batch.header().total_len();
    }
    None
}

/// The offset from which later leaders may have replaced the records of a log that ends in
/// `last_epoch`. Followers that have the newer records would never notice the difference, because
/// the batch that fills a gap has their epoch.
fn replaced_from(losses: &[Loss], last_epoch: i32, high_watermark: i64) -> Option<i64> {
    let later = losses
        .iter()
        .filter(|it| it.reuses_offsets() && last_epoch < it.leader_epoch);
    let starts = later.clone().filter(|it| it.is_settled());
    let is_unclean = later.clone().any(|it| it.cause == Cause::UncleanElection);
    let uncommitted = is_unclean.then_some(high_watermark);
    starts.map(|it| it.epoch_start).chain(uncommitted).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loss(cause: Cause, leader_epoch: i32, start: i64) -> Loss {
        Loss {
            cause,
            leader_epoch,
            epoch_start: start,
            first_offset: start,
            ..Loss::default()
        }
    }

    #[test]
    fn only_a_later_election_with_a_loss_discredits_the_end_of_a_log() {
        let unsettled = loss(Cause::UncleanElection, 9, -1);
        let cases = [
            (vec![], None),
            (vec![loss(Cause::PowerLoss, 9, -1)], None),
            (vec![loss(Cause::Corruption, 3, 7)], None),
            (vec![loss(Cause::UncleanElection, 2, 7)], None),
            (vec![loss(Cause::PowerLoss, 3, 25)], Some(25)),
            (vec![unsettled.clone()], Some(20)),
            (vec![loss(Cause::UncleanElection, 3, 7), unsettled], Some(7)),
        ];
        for (losses, expected) in cases {
            assert_eq!(replaced_from(&losses, 2, 20), expected, "{losses:?}");
        }
    }
}
