//! Decides about logs whose first segment files were missing at the start.
//!
//! If another replica has those records, the log is replicated again. If none has, a person has
//! deleted the files everywhere, or retention was interrupted. Then the log keeps its new start.

use std::time::Duration;

use odradek_protocol::ErrorCode;
use odradek_replication::ReplicaState;
use tokio::time::{Instant, sleep};

use super::Scrub;
use crate::replica::partition::Partition;

const PAUSE: Duration = Duration::from_secs(1);

/// A broker that is down gets this time to return. Meanwhile no new replica can copy the log.
const ABSENCE_MAX: Duration = Duration::from_mins(10);

impl Scrub<'_> {
    pub(super) async fn check_starts(&self) {
        let started = Instant::now();
        loop {
            let mut partitions = self.replicas.online();
            partitions.retain(|it| it.missing_start().is_some());
            // A log that was offline may be opened later.
            let pause = if partitions.is_empty() {
                super::FILE_CHECK_INTERVAL
            } else {
                PAUSE
            };
            for partition in partitions {
                self.check_start(&partition, started.elapsed() < ABSENCE_MAX)
                    .await;
            }
            sleep(pause).await;
        }
    }

    async fn check_start(&self, partition: &Partition, waits_for_absent: bool) {
        let is_reported = partition.state(|it| it.health().damaged_from());
        let Some(offsets) = partition
            .missing_start()
            .filter(|it| is_reported != Some(it.end))
        else {
            return;
        };
        let (name, peers) = (partition.identity(), self.peers_of(partition));
        let mut is_gone = !waits_for_absent || peers == self.other_replicas(partition);
        for peer in peers {
            match self.fetch(partition, peer, offsets.end - 1).await {
                Err(Some(ErrorCode::OffsetOutOfRange)) => {}
                Err(_) => is_gone &= !waits_for_absent,
                Ok(_) => {
                    let is_empty = partition.high_watermark() == offsets.end;
                    if is_empty
                        || self
                            .find_complete_copy(partition, offsets.end)
                            .await
                            .is_some()
                    {
                        tracing::warn!(
                            partition = %name,
                            ?offsets,
                            "scrub: the first segment files are missing: another replica is intact"
                        );
                        partition.update(|it| it.found_damage(offsets.end, partition.view()));
                        self.replicas.services.metrics.scrub_repairs.inc();
                    }
                    return;
                }
            }
        }
        if is_gone {
            tracing::warn!(
                partition = %name,
                ?offsets,
                "scrub: the first segment files are missing: no live replica has them"
            );
            partition.update(ReplicaState::give_up_start);
        }
    }
}
