//! A partition that moves between clusters behaves like one log.
//!
//! Its lineage has each batch as the cluster committed it that took it from the producer. A copy
//! must show a `read_committed` consumer what the lineage shows, and the lineage must have each
//! acknowledged record once. Only a forced promotion takes records out of it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use odradek_protocol::records::RecordBatch;

use super::same_state::{History, state, updates};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Lineage {
    /// One part for each stay in a cluster. No transaction continues in the next part.
    parts: Vec<Vec<RecordBatch>>,
    end: i64,
    acknowledged: Vec<Write>,
    /// Compaction may have removed a value of these keys for a later one that was then lost.
    harmed_keys: BTreeSet<Bytes>,
}

/// An acknowledged record.
#[derive(Debug, Clone)]
pub(crate) struct Write {
    pub(crate) offset: i64,
    pub(crate) key: Bytes,
    /// No two values are equal.
    pub(crate) value: Option<Bytes>,
    /// `None` if the producer does not know the outcome of its transaction.
    pub(crate) is_visible: Option<bool>,
}

/// The way in which a topic forgets records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cleanup {
    Never,
    Retention,
    Compaction,
}

impl Lineage {
    pub(crate) fn acknowledge(&mut self, write: Write) {
        self.acknowledged.push(write);
    }

    /// Takes over the batches of the present cluster below `end`. Returns the producer and the
    /// first offset of each transaction that is open there.
    pub(crate) fn extend(
        &mut self,
        source: &[RecordBatch],
        end: i64,
    ) -> Result<Vec<(i64, i64)>, String> {
        let is_new = |it: &&RecordBatch| self.end <= it.header().base_offset;
        let new = source.iter().filter(is_new).cloned().collect();
        self.parts.push(new);
        let whole = self.replay()?;
        for part in &mut self.parts {
            part.retain(|it| it.header().base_offset < end);
        }
        self.parts.retain(|it| !it.is_empty());
        self.end = end;
        let kept = self.replay()?;
        let lost = whole
            .visible
            .into_iter()
            .filter(|it| !kept.visible.contains_key(&it.0));
        self.harmed_keys.extend(lost.map(|(_, (key, _))| key));
        let open = kept.open.iter();
        Ok(open
            .filter_map(|(id, it)| Some((*id, *it.keys().next()?)))
            .collect())
    }

    /// A forced promotion loses the records beyond the end, and aborts the open transactions.
    pub(crate) fn accept_loss(&mut self) -> Result<(), String> {
        let open = self.replay()?.open;
        self.acknowledged.retain(|it| it.offset < self.end);
        for write in &mut self.acknowledged {
            if open.values().any(|it| it.contains_key(&write.offset)) {
                write.is_visible = Some(false);
            }
        }
        Ok(())
    }

    /// Checks that no record is lost or doubled, and that transactions kept their outcomes.
    pub(crate) fn check_writes(&self) -> Result<(), String> {
        let visible = self.replay()?.visible;
        let mut stored = BTreeMap::new();
        for batch in self.parts.iter().flatten() {
            stored.extend(updates(batch)?);
        }
        for write in &self.acknowledged {
            let found = stored.get(&write.offset);
            if found.is_none_or(|(key, value)| (key, value) != (&write.key, &write.value)) {
                return Err(format!(
                    "has acknowledged {write:?}, and has {found:?} there"
                ));
            }
            if write.is_visible == Some(!visible.contains_key(&write.offset)) {
                return Err(format!("has the other outcome for {write:?}"));
            }
        }
        let mut seen = BTreeSet::new();
        let mut values = visible.values().filter_map(|it| it.1.as_ref());
        let doubled = values.find(|it| !seen.insert(*it));
        doubled.map_or(Ok(()), |it| Err(format!("has the value {it:?} twice")))
    }

    /// Compares all that a cluster has committed below the lineage's end.
    pub(crate) fn check_copy(&self, copy: &[RecordBatch], cleanup: Cleanup) -> Result<(), String> {
        let copy = &copy[..copy.partition_point(|it| it.header().base_offset < self.end)];
        if cleanup != Cleanup::Compaction {
            return self.check_batches(copy, cleanup);
        }
        let original = self.replay()?.visible;
        let mut copied = History::default();
        copy.iter().try_for_each(|it| copied.add(it))?;
        let mut shown = copied.visible.iter();
        if let Some((offset, it)) = shown.find(|(at, it)| original.get(at) != Some(it)) {
            return Err(format!(
                "shows {it:?} at {offset}, which the source has not committed"
            ));
        }
        let right = state(original.iter());
        let found = state(copied.visible.iter());
        for key in right.keys().chain(found.keys()) {
            let right = right.get(key);
            let found = found.get(key);
            if right != found && !self.harmed_keys.contains(key) {
                return Err(format!(
                    "shows {found:?} instead of {right:?} for the key {key:?}"
                ));
            }
        }
        Ok(())
    }

    /// Each batch is equal byte by byte. Retention may have shortened the start of the source.
    fn check_batches(&self, copy: &[RecordBatch], cleanup: Cleanup) -> Result<(), String> {
        let first = match cleanup {
            Cleanup::Never => 0,
            _ => copy.first().map_or(self.end, |it| it.header().base_offset),
        };
        let originals = self.parts.iter().flatten();
        let mut copy = copy.iter();
        for original in originals.filter(|it| first <= it.header().base_offset) {
            let found = copy.next();
            if found.is_none_or(|it| it.to_bytes() != original.to_bytes()) {
                let found = found.map(RecordBatch::header);
                let original = original.header();
                return Err(format!("has {found:?} instead of {original:?}"));
            }
        }
        Ok(())
    }

    fn replay(&self) -> Result<History, String> {
        let mut history = History::default();
        for part in &self.parts {
            history.open.clear();
            part.iter().try_for_each(|it| history.add(it))?;
        }
        Ok(history)
    }
}
