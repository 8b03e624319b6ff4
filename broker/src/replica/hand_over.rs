//! Lets the followers get the relayed records, before a leader that still runs gives up its role.
//! The next leader would lack them, although `acks=1` has acknowledged them.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{partition::Partition, replicas::Replicas};
use crate::metadata::hand_over::NOTICE_TIME_MAX;

const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The time for the direct fetch after a download has been given up.
const FETCH_TIME: Duration = Duration::from_secs(2);

/// The time from the end of the wait for an election until the old leader learns its result.
const ELECTION_TIME: Duration = Duration::from_secs(1);

impl Replicas {
    /// Sends all records directly, until an election that is about to begin has ended or timed out.
    pub(crate) fn bypass_relay_for_election(&self) {
        self.outbox()
            .hand_over_until(Instant::now() + NOTICE_TIME_MAX + ELECTION_TIME);
    }

    /// Waits, with a timeout, until the ISR of each of `partitions` that has used the relay has the
    /// records appended so far. A follower may still download after its topic has become direct.
    pub(crate) async fn drain_relay(&self, partitions: Vec<Arc<Partition>>) {
        let relayed = partitions
            .into_iter()
            .filter(|it| it.relay().was_ever_relayed());
        let mut lagging: Vec<_> = relayed.map(|it| (it.view().log_end_offset(), it)).collect();
        for (_, partition) in &lagging {
            partition.relay().wake_followers();
        }
        let until = Instant::now() + self.config.relay.wait + FETCH_TIME;
        while !lagging.is_empty() && Instant::now() < until {
            sleep(LOOK_INTERVAL).await;
            lagging.retain(|(end, partition)| {
                partition.state(|it| it.leading().is_some_and(|it| !it.isr_has_reached(*end)))
            });
        }
    }
}
