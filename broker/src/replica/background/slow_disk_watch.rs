//! Logs when producers keep waiting for the disk, and when that is over.

use std::time::Duration;

use tokio::time::sleep;

use crate::replica::replicas::Replicas;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped. It has no timer while the disk keeps up.
pub(super) async fn run(replicas: &Replicas) {
    let flow = &replicas.services.flow;
    let mut was_slow = false;
    loop {
        if !was_slow {
            flow.until_pacing().await;
        }
        sleep(INTERVAL).await;
        let is_slow = flow.slow_for().is_some();
        if is_slow && !was_slow {
            tracing::warn!(
                broker = %replicas.config.node_id,
                bytes_per_second = flow.rate(),
                "the disk is too slow: producers of the busiest topics wait for it, also on other \
                 brokers"
            );
        } else if was_slow && !is_slow {
            tracing::info!("the disk keeps up again");
        }
        was_slow = is_slow;
    }
}
