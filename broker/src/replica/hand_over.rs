//! Lets the followers get all acknowledged records, before a leader that still runs gives up its
//! role. With `acks=1`, an in-sync follower may lack some: its disk is slow, or they are relayed.
//!
//! The leader stops acknowledging such records, and waits for its followers. A follower that needs
//! too long leaves the ISR, so that the election chooses another one.

use std::{sync::Arc, time::Duration};

use odradek_replication::relay::Bypass;
use tokio::time::{Instant, sleep};

use super::{partition::Partition, replicas::Replicas};
use crate::metadata::hand_over::NOTICE_TIME_MAX;

const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The time that every follower gets. The rest of the notice is for the change of the ISR.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);

/// How long a stop waits for followers that the ISR cannot spare.
const PATIENCE: Duration = Duration::from_secs(8);

/// The time from the end of the wait for an election until the old leader learns its result.
const ELECTION_TIME: Duration = Duration::from_secs(1);

/// Longer than any stop.
const STOP_TIME: Duration = Duration::from_hours(1);

impl Replicas {
    /// Prepares an election that the controller has announced. It may replace any leader here.
    pub(crate) async fn prepare_for_election(&self) {
        let until = Instant::now() + NOTICE_TIME_MAX;
        self.begin_hand_over(NOTICE_TIME_MAX + ELECTION_TIME);
        wait_for_followers(self.online(), until).await;
    }

    /// Prepares the elections of a controlled shutdown.
    pub(crate) async fn prepare_to_stop(&self) {
        self.outbox().close(Bypass::HandOver);
        self.begin_hand_over(STOP_TIME);
        // A follower ends a download from the relay before it fetches directly.
        let until = Instant::now() + self.config.relay.wait + PATIENCE;
        wait_for_followers(self.online(), until).await;
    }

    /// Prepares the resignation of leaders that cannot keep their logs.
    pub(super) async fn prepare_to_resign(&self, led: Vec<Arc<Partition>>) {
        if led.is_empty() {
            return;
        }
        let patience = self.config.relay.wait + CATCH_UP_TIME;
        // A leader with a corrupt record still accepts new ones.
        self.begin_hand_over(patience + ELECTION_TIME);
        wait_for_followers(led, Instant::now() + patience).await;
    }

    fn begin_hand_over(&self, duration: Duration) {
        self.outbox().hand_over_until(Instant::now() + duration);
        self.services.hand_over_for(duration);
    }
}

async fn wait_for_followers(mut lagging: Vec<Arc<Partition>>, until: Instant) {
    for partition in lagging.iter().filter(|it| it.relay().is_relayed()) {
        partition.relay().wake_followers();
    }
    wait(&mut lagging, until.min(Instant::now() + CATCH_UP_TIME)).await;
    for partition in &lagging {
        partition.drop_followers_without_acknowledged();
    }
    wait(&mut lagging, until).await;
    if let Some(first) = lagging.first() {
        tracing::warn!(
            partitions = lagging.len(),
            first = %first.identity(),
            "followers are behind before an election, so records with acks=1 may be lost"
        );
    }
}

async fn wait(lagging: &mut Vec<Arc<Partition>>, until: Instant) {
    loop {
        lagging.retain(|it| it.isr_lacks_acknowledged());
        if lagging.is_empty() || until <= Instant::now() {
            return;
        }
        sleep(LOOK_INTERVAL).await;
    }
}
