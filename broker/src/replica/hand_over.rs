//! Lets the followers get all acknowledged records, before a leader that still runs gives up its
//! role. With `acks=1` and write caching, an in-sync follower may lack some, because its disk or
//! link is slow.
//!
//! The leader stops acknowledging such records, and waits for its followers. A follower that needs
//! too long leaves the ISR, so that the election chooses another one.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use odradek_replication::{ReplicaState, relay::Bypass};
use tokio::time::{Instant, sleep, timeout};

use super::{partition::Partition, replicas::Replicas};
use crate::metadata::{MetadataHandle, hand_over::NOTICE_TIME_MAX};

const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The time that every follower gets. The rest of the notice is for the change of the ISR.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);

/// The part of a notice that is left for the way to the leader and back.
const ANSWER_TIME: Duration = Duration::from_millis(250);

/// How long a stop waits for followers that the ISR cannot spare.
const PATIENCE: Duration = Duration::from_secs(8);

/// The time from the end of the wait for an election until the old leader learns its result.
const ELECTION_TIME: Duration = Duration::from_secs(1);

/// How long a leader with a slow disk or link may need to learn that result.
const LATE_RESULT_MAX: Duration = Duration::from_secs(10);

/// Longer than any stop.
const STOP_TIME: Duration = Duration::from_hours(1);

impl Replicas {
    /// Prepares an election that the controller has announced. It may replace any leader here.
    pub(crate) async fn prepare_for_election(&self) {
        let until = Instant::now() + NOTICE_TIME_MAX - ANSWER_TIME;
        self.services.hand_over_for(NOTICE_TIME_MAX + ELECTION_TIME);
        wait_for_followers(self.online(), until).await;
    }

    /// Lets the hand-over for an announced election last until this broker knows the result.
    pub(crate) fn expect_election(self: &Arc<Self>, metadata: MetadataHandle) {
        tokio::spawn(hand_over_until_result(Arc::downgrade(self), metadata));
    }

    /// Prepares the elections of a controlled shutdown.
    pub(crate) async fn prepare_to_stop(&self) {
        self.outbox().close(Bypass::HandOver);
        self.services.hand_over_for(STOP_TIME);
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
        self.services.hand_over_for(patience + ELECTION_TIME);
        wait_for_followers(led, Instant::now() + patience).await;
    }

    /// Prepares the proposals that may end a reassignment of a leader. The controller announces
    /// that election too, but by then the proposed ISR cannot change any more.
    pub(super) async fn prepare_for_end_of_moves(&self, proposing: &[Arc<Partition>]) {
        let is_at_risk = |it: &&Arc<Partition>| {
            it.state(ReplicaState::may_end_own_move) && it.isr_lacks_acknowledged()
        };
        let mut lagging: Vec<_> = proposing.iter().filter(is_at_risk).cloned().collect();
        if !lagging.is_empty() {
            self.services.hand_over_for(CATCH_UP_TIME + ELECTION_TIME);
            drop_slow_followers(&mut lagging, Instant::now() + CATCH_UP_TIME).await;
        }
    }
}

/// Prolongs a hand-over until this broker has applied all that the controller has committed. Until
/// then another broker may lead already.
async fn hand_over_until_result(replicas: Weak<Replicas>, metadata: MetadataHandle) {
    let step = ELECTION_TIME / 4;
    sleep(NOTICE_TIME_MAX + 2 * step).await;
    let learning = async {
        while metadata.catch_up().await.is_err() {
            sleep(step).await;
        }
        let applied = metadata.image().applied_index;
        metadata.acted().reached(applied).await;
    };
    let prolonging = async {
        while let Some(running) = replicas.upgrade() {
            running.services.hand_over_for(2 * step);
            drop(running);
            sleep(step).await;
        }
    };
    tokio::select! {
        biased; // The result first.
        _ = timeout(LATE_RESULT_MAX, learning) => {}
        () = prolonging => {}
    }
}

/// Gives the followers time to get the acknowledged records. Leaves the partitions in `lagging`
/// whose followers have not made it.
async fn drop_slow_followers(lagging: &mut Vec<Arc<Partition>>, until: Instant) {
    wait(lagging, until).await;
    for partition in lagging {
        partition.drop_followers_without_acknowledged();
    }
}

async fn wait_for_followers(mut lagging: Vec<Arc<Partition>>, until: Instant) {
    drop_slow_followers(&mut lagging, until.min(Instant::now() + CATCH_UP_TIME)).await;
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
