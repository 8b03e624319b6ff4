//! A consumer that commits its position in one partition, and goes on from it in the other cluster.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use odradek_protocol::{
    Records,
    messages::{
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
    },
    records::Batches,
};

use super::{
    caller::{Caller, To},
    sites::Site,
    topics::ORDERS,
};
use crate::faults::{Event, MirrorEvent};

const GROUP: char = 'g';

/// An offset, and the leader epoch of the record before it.
type Position = (i64, i32);

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// The last acknowledged commit.
    committed: Cell<Option<Position>>,
    /// The offsets of all commits.
    sent: RefCell<BTreeSet<i64>>,
    pub(super) is_closing: Cell<bool>,
}

impl Group {
    /// Reads and commits until the consumer has closed.
    pub(super) async fn run(&self, site: Site<'_>) -> Result<(), String> {
        self.is_closing.set(false);
        let mut caller = Caller::new(site);
        while !self.is_closing.get() {
            if let Some(position) =
                read(&mut caller, self.committed.get().unwrap_or((0, -1))).await?
            {
                self.sent.borrow_mut().insert(position.0);
                commit(&mut caller, position).await?;
                self.committed.set(Some(position));
            }
            site.sites.sleep(1..300).await;
        }
        Ok(())
    }

    /// Checks that the cluster has the last commit. After a forced promotion it may have an
    /// earlier one, but none beyond `forced_end`.
    pub(super) async fn resume(
        &self,
        site: Site<'_>,
        forced_end: Option<i64>,
    ) -> Result<(), String> {
        let found = fetch_offset(&mut Caller::new(site)).await?;
        let last = self.committed.replace(found);
        let is_right = match forced_end {
            // A copy drops an epoch that the partition here has not passed yet.
            None => found == last || found == last.map(|(offset, _)| (offset, -1)),
            Some(end) => found.is_none_or(|(offset, _)| {
                offset == end || offset < end && self.sent.borrow().contains(&offset)
            }),
        };
        let image = site.image();
        let epoch = image
            .topic(ORDERS)
            .map(|it| it.partitions[0].leader_epoch.0);
        // Java's consumer reads nothing while its committed epoch is above the leader's.
        if !is_right || epoch < found.map(|it| it.1) {
            return Err(format!(
                "the group has committed {last:?}, and finds {found:?}; the leader epoch is \
                 {epoch:?}, the forced end {forced_end:?}"
            ));
        }
        if found.is_some() && !site.with(|it| it.world.is_healing) {
            site.sites.count(Event::Mirror(MirrorEvent::MovedGroup));
        }
        Ok(())
    }
}

/// Returns the position after the next records, if there are any.
async fn read(caller: &mut Caller<'_>, position: Position) -> Result<Option<Position>, String> {
    let partition = FetchPartition {
        fetch_offset: position.0,
        last_fetched_epoch: position.1,
        partition_max_bytes: 2000,
        ..Default::default()
    };
    let request = FetchRequest {
        topics: vec![FetchTopic {
            topic: ORDERS.to_owned(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    let fetched = caller.insist(To::Leader(ORDERS, 0), &request, 12, |it| {
        it.responses[0].partitions[0].error_code
    });
    let fetched = fetched
        .await
        .map_err(|code| format!("a fetch from {position:?} gets {code}"))?;
    let partition = &fetched.responses[0].partitions[0];
    if 0 <= partition.diverging_epoch.end_offset {
        return Err(format!(
            "the position {position:?} counts as truncated: {partition:?}"
        ));
    }
    let Records::Inline(records) = &partition.records else {
        return Ok(None);
    };
    // No checksum covers offset and epoch, so a flipped bit could mislead the consumer.
    Ok(caller.site.with(|cluster| {
        let (known, _) = cluster.checks.committed(ORDERS, 0);
        let headers = Batches::new(records.clone())
            .map_while(Result::ok)
            .map(|it| *it.header());
        let last = headers
            .take_while(|it| known.iter().any(|known| known.header() == it))
            .last();
        last.map(|it| (it.next_offset(), it.partition_leader_epoch))
    }))
}

async fn commit(caller: &mut Caller<'_>, position: Position) -> Result<(), String> {
    let partition = OffsetCommitRequestPartition {
        committed_offset: position.0,
        committed_leader_epoch: position.1,
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        topics: vec![OffsetCommitRequestTopic {
            name: ORDERS.to_owned(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    let done = caller.insist(To::Group(GROUP), &request, 8, |it| {
        it.topics[0].partitions[0].error_code
    });
    done.await
        .map(drop)
        .map_err(|code| format!("a commit fails: {code}"))
}

async fn fetch_offset(caller: &mut Caller<'_>) -> Result<Option<Position>, String> {
    let request = OffsetFetchRequest {
        group_id: GROUP.into(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: ORDERS.to_owned(),
            partition_indexes: vec![0],
            ..Default::default()
        }]),
        require_stable: true,
        ..Default::default()
    };
    let found = caller.insist(To::Group(GROUP), &request, 7, |it| {
        if it.error_code.is_error() {
            it.error_code
        } else {
            it.topics[0].partitions[0].error_code
        }
    });
    let found = found
        .await
        .map_err(|code| format!("OffsetFetch fails: {code}"))?;
    let found = &found.topics[0].partitions[0];
    Ok((0 <= found.committed_offset)
        .then_some((found.committed_offset, found.committed_leader_epoch)))
}
