//! Gives open logs the configs of their topics.
//!
//! **Invariant:** a config does not wait until other logs are created or deleted, which can take
//! minutes. It may ask for syncs or for a longer retention, and its client is answered sooner.
//! **Invariant:** one round of updates runs at a time, with the latest image, so none undoes a
//! later one.

use std::{pin::pin, sync::Arc};

use futures_util::future::{Either, select};
use odradek_metadata::TopicImage;
use tokio::sync::oneshot;

use super::Applier;

impl Applier {
    /// Updates the open logs of these topics.
    pub(super) async fn configure(&self, topics: &[Arc<TopicImage>]) {
        let image = Arc::clone(&self.state.lock().image);
        let turns = self.turns();
        let mut updating = Vec::new();
        for topic in topics {
            let config = self.log_config(&image, topic);
            for index in 0..topic.partitions.len() as i32 {
                let partition = self.replicas.catalog.read().open(&topic.name, index);
                if let Some(partition) = partition {
                    let config = config.clone();
                    updating.push(turns.submit(move || partition.update_config(config)).await);
                }
            }
        }
        for updated in updating {
            // Fails only when the broker is stopping.
            let _ = updated.await;
        }
    }

    /// Runs `work`, and meanwhile updates the logs of `topics` and of all that are reconfigured
    /// later. The caller must update them again, for the logs that `work` opens.
    pub(super) async fn configuring_beside<T>(
        &self,
        topics: &[Arc<TopicImage>],
        work: impl Future<Output = T>,
    ) -> T {
        let (working, mut ended) = oneshot::channel::<()>();
        let work = async {
            let _working = working;
            work.await
        };
        let configuring = async {
            self.configure(topics).await;
            let mut done = 0;
            while let Either::Right(_) = select(&mut ended, pin!(self.new_configs.notified())).await
            {
                let later = self.state.lock().logs.reconfigured[done..].to_vec();
                done += later.len();
                self.configure(&later).await;
            }
        };
        futures_util::future::join(work, configuring).await.0
    }
}
