//! The state that all records of a transaction share.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio::sync::Mutex;

use super::coordinator::{Protocol, TransactionCoordinator};
use crate::{
    TopicPartition, admin::group_offsets::CommittedOffset, consumer::group::GroupMembership,
    error::Error, producer::batch::Identity,
};

/// One transaction, shared by its records and its offset commits.
#[derive(Debug)]
pub(in crate::producer) struct Membership {
    coordinator: Arc<TransactionCoordinator>,
    pub(in crate::producer) identity: Identity,
    protocol: Protocol,
    /// Whether the coordinator may know of this transaction.
    has_begun: AtomicBool,
    /// The partitions that the client has added to the transaction. Only for `Protocol::Older`.
    named: Mutex<BTreeSet<TopicPartition>>,
}

impl Membership {
    pub(super) fn new(
        coordinator: Arc<TransactionCoordinator>,
        identity: Identity,
        protocol: Protocol,
    ) -> Self {
        Self {
            coordinator,
            identity,
            protocol,
            has_begun: AtomicBool::new(false),
            named: Mutex::default(),
        }
    }

    pub(in crate::producer) fn transactional_id(&self) -> &str {
        self.coordinator.transactional_id()
    }

    pub(super) fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }

    /// Called before a record is sent to this partition. With `Protocol::Older`, it adds a new
    /// partition to the transaction and waits for the coordinator.
    pub(in crate::producer) async fn write_to(
        &self,
        topic: &Arc<str>,
        partition: i32,
    ) -> Result<(), Error> {
        self.has_begun.store(true, Ordering::Relaxed);
        if self.protocol == Protocol::Newer {
            return Ok(());
        }
        let place = TopicPartition::new(Arc::clone(topic), partition);
        let mut named = self.named.lock().await;
        if !named.contains(&place) {
            self.coordinator.name(self.identity, &place).await?;
            named.insert(place);
        }
        Ok(())
    }

    /// Commits offsets as a part of the transaction.
    pub(super) async fn commit_offsets(
        &self,
        group: &GroupMembership,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), Error> {
        if offsets.is_empty() {
            return Ok(());
        }
        self.has_begun.store(true, Ordering::Relaxed);
        let coordinator = &self.coordinator;
        let identity = self.identity;
        if self.protocol == Protocol::Older {
            coordinator.name_group(identity, &group.group_id).await?;
        }
        coordinator.commit_offsets(identity, group, offsets).await
    }
}
