//! Tells leaders of a planned election, so that the followers first get the records that `acks=1`
//! has acknowledged.
//!
//! **Invariant:** the controller writes a planned election only after the old leader's answer, or
//! after a time limit. It checks the records themselves, so no kind of request can miss that.

use std::{collections::BTreeSet, time::Duration};

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use odradek_connection::Address;
use odradek_metadata::{BrokerImage, MetadataImage, records::Record};
use odradek_protocol::{BrokerId, messages::peer_hello::HAND_OVER};
use tokio::time::timeout;

use crate::{diagnostics::error_chain::ErrorChain, peer::dial::Dialler};

/// The longest delay of an election.
pub(crate) const NOTICE_TIME_MAX: Duration = Duration::from_secs(3);

/// The leaders that a change would replace.
pub(super) type Leaders = BTreeSet<BrokerId>;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Announcer {
    pub(crate) dialler: Dialler,
    /// The listener between brokers.
    pub(crate) listener: String,
}

impl Announcer {
    pub(super) async fn tell(&self, image: &MetadataImage, leaders: &Leaders) {
        let brokers = leaders.iter().filter_map(|it| image.brokers.get(it));
        let each: Vec<_> = brokers.map(|it| self.tell_one(it)).collect();
        if timeout(NOTICE_TIME_MAX, join_all(each)).await.is_err() {
            tracing::warn!(
                ?leaders,
                "a leader has not confirmed an election, so topics with write caching may lose \
                 records with acks=1"
            );
        }
    }

    async fn tell_one(&self, broker: &BrokerImage) {
        // A dedicated controller need not know the name of the listener.
        let knows_name = broker.endpoint(&self.listener).is_some();
        let mut calls = FuturesUnordered::new();
        for endpoint in &broker.endpoints {
            if !knows_name || *endpoint.listener == *self.listener {
                let address = Address::new(&*endpoint.host, endpoint.port);
                calls.push(async move {
                    self.dialler
                        .dial(None, &address, HAND_OVER, NOTICE_TIME_MAX)
                        .await
                });
            }
        }
        while let Some(Err(error)) = calls.next().await {
            if calls.is_empty() {
                tracing::warn!(
                    broker = %broker.id,
                    error = %ErrorChain(&error),
                    "cannot announce an election, so topics with write caching may lose records \
                     with acks=1: check inter.broker.listener.name and its security on this \
                     controller"
                );
            }
        }
    }
}

/// The leaders that `records` replace although they work. A replica that leaves the ISR and keeps
/// its place has failed.
pub(super) fn replaced_leaders(image: &MetadataImage, records: &[Record]) -> Leaders {
    let replaced = records.iter().filter_map(|record| {
        let Record::Partition(next) = record else {
            return None;
        };
        let id = image
            .topic_by_id(next.topic_id)?
            .partition(next.partition)?
            .leader?;
        let is_planned = next.isr.contains(&id.0) || !next.replicas.contains(&id.0);
        let broker = image
            .brokers
            .get(&id)
            .filter(|_| next.leader != id.0 && is_planned)?;
        broker.is_active().then_some(id)
    });
    replaced.collect()
}
