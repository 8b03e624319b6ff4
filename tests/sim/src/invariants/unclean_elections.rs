//! Only [`TOPIC`] has unclean elections. Its replicas end with identical logs, and these lack a
//! committed batch only if an unclean election followed the last leader that had the batch.
//!
//! With `min.insync.replicas=1`, a leader on a restored volume commits alone. That may cost the
//! records from before the restore without an unclean election (docs/limits.md).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use odradek_broker::simulation::{MetadataImage, PartitionOffsets, SimulatedBroker};
use odradek_protocol::{
    BrokerId,
    records::{Batches, HEADER_LEN},
};

use crate::host::Host;

/// The topic that allows unclean elections.
pub(crate) const TOPIC: &str = "risky";

/// The `min.insync.replicas` of that topic.
pub(crate) const MIN_IN_SYNC: usize = 1;

/// The past of each partition of the topic.
#[derive(Debug, Default)]
pub(crate) struct UncleanElections(BTreeMap<i32, Past>);

#[derive(Debug, Default)]
struct Past {
    /// The last leader epoch whose leader had each batch below its high watermark.
    committed: BTreeMap<Batch, i32>,
    /// The offset up to which the leader of each epoch was read.
    read: BTreeMap<i32, i64>,
    /// The leader epoch that began with the last unclean election.
    unclean_epoch: i32,
    /// The first leader epoch after the last restore of a leader's volume.
    restored_epoch: i32,
}

/// The base offset and the bytes.
type Batch = (i64, Bytes);

impl UncleanElections {
    /// Notes the unclean elections between two consecutive images, and returns their number.
    pub(crate) fn follow(
        &mut self,
        before: &MetadataImage,
        now: &MetadataImage,
    ) -> Result<usize, String> {
        let mut count = 0;
        for topic in now.topics.iter() {
            let Some(earlier) = before.topic_by_id(topic.id) else {
                continue;
            };
            for (index, (was, is)) in (0..).zip(earlier.partitions.iter().zip(&topic.partitions)) {
                let old = was.recovery();
                let new = is.recovery();
                let overrules = new.overruled.iter().any(|id| !old.overruled.contains(id));
                // The other replicas may be overruled already, by an earlier election.
                let known = [&was.isr, &was.elr, &old.last_known_elr];
                let is_stale = |id| !known.iter().any(|it| it.contains(&id));
                if overrules || !new.overruled.is_empty() && is.leader.is_some_and(is_stale) {
                    if &*topic.name != TOPIC {
                        return Err(format!("{}-{index} has an unclean election", topic.name));
                    }
                    self.0.entry(index).or_default().unclean_epoch = is.leader_epoch.0;
                    count += 1;
                }
            }
        }
        Ok(count)
    }

    /// The volume of `host` is restored while all brokers are down.
    pub(crate) fn note_restore(&mut self, host: usize, newest: &MetadataImage) {
        for (index, past) in &mut self.0 {
            if let Some(partition) = newest.topic(TOPIC).and_then(|it| it.partition(*index))
                && partition.replicas.contains(&BrokerId(host as i32 + 1))
            {
                past.restored_epoch = partition.leader_epoch.0 + 1;
            }
        }
    }

    /// Notes the batches that a leader has committed since the last call.
    pub(crate) fn note_commits(
        &mut self,
        broker: &SimulatedBroker,
        replica: &PartitionOffsets,
    ) -> Result<(), String> {
        if !replica.is_leader {
            return Ok(());
        }
        let past = self.0.entry(replica.partition).or_default();
        let from = past
            .read
            .insert(replica.leader_epoch, replica.high_watermark);
        for batch in committed(broker, replica, from.unwrap_or(0))? {
            if batch.1.len() == HEADER_LEN {
                continue;
            }
            let epoch = past.committed.entry(batch).or_default();
            *epoch = replica.leader_epoch.max(*epoch);
        }
        Ok(())
    }

    /// This must succeed some time after the producer has stopped. Returns the number of partitions
    /// that have lost records in an unclean election.
    pub(crate) fn check_end(&self, hosts: &[Host]) -> Result<usize, String> {
        let mut losses = 0;
        for (&index, past) in &self.0 {
            let log = common_log(hosts, index)?;
            let mut lost = past.committed.iter().filter(|it| !log.contains(it.0));
            losses += usize::from(lost.clone().any(|it| *it.1 < past.unclean_epoch));
            let safe_from = past.unclean_epoch.max(past.restored_epoch);
            if let Some(((offset, _), epoch)) = lost.find(|it| safe_from <= *it.1) {
                return Err(format!(
                    "{TOPIC}-{index} has lost offset {offset}, which was committed in epoch \
                     {epoch}, without a later unclean election"
                ));
            }
        }
        Ok(losses)
    }
}

/// The batches of a partition. Fails unless all replicas have the same, and have committed them.
fn common_log(hosts: &[Host], index: i32) -> Result<BTreeSet<Batch>, String> {
    let mut logs = BTreeSet::new();
    let mut replicas = Vec::new();
    for broker in hosts.iter().filter_map(Host::broker) {
        let mut all = broker.partitions().into_iter();
        if let Some(replica) = all.find(|it| (&*it.topic, it.partition) == (TOPIC, index)) {
            logs.insert(committed(broker, &replica, 0)?);
            replicas.push(replica);
        }
    }
    // A leader fills offsets that the bucket has lost too. A follower keeps its last copy of them.
    let batches = logs
        .iter()
        .flatten()
        .flat_map(|it| Batches::new(it.1.clone()).flatten());
    let fillers = batches
        .map(|it| *it.header())
        .filter(|it| it.record_count == 0);
    let gaps: Vec<_> = fillers.map(|it| it.base_offset..it.next_offset()).collect();
    let all = logs.iter().flatten().cloned().collect();
    let is_kept = |batch: &Batch| !gaps.iter().any(|it| it.contains(&batch.0));
    let logs = logs
        .into_iter()
        .map(|it| it.into_iter().filter(is_kept).collect());
    let logs: BTreeSet<BTreeSet<_>> = logs.collect();
    let are_committed = replicas.iter().all(|it| it.high_watermark == it.log_end);
    let log = (logs.len() == 1 && are_committed).then_some(all);
    log.ok_or_else(|| format!("the logs of {TOPIC}-{index} differ: {replicas:?}"))
}

fn committed(
    broker: &SimulatedBroker,
    replica: &PartitionOffsets,
    from: i64,
) -> Result<BTreeSet<Batch>, String> {
    let unreadable = |error: &dyn std::fmt::Display| format!("cannot read {replica:?}: {error}");
    let bytes = broker.batches(TOPIC, replica.partition, from..replica.high_watermark);
    let batches = Batches::new(bytes.map_err(|error| unreadable(&error))?);
    let batches = batches.map(|batch| batch.map(|it| (it.header().base_offset, it.to_bytes())));
    batches
        .collect::<Result<_, _>>()
        .map_err(|error| unreadable(&error))
}
