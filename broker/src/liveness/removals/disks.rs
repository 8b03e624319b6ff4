//! Asks the brokers for their free space and their replicas, so that neither a removal nor a
//! restore fills a disk.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::join_all;
use odradek_metadata::{
    MetadataImage,
    decide::removal::{self, Survey},
};
use odradek_protocol::{
    BrokerId,
    messages::{
        describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse},
        peer_hello,
    },
};
use tokio::time::{Instant, timeout};

use crate::peer::{dial::Dialler, directory};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// How long one survey is used.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The surveys without a possible move before the first warning, and between two warnings.
const FRUITLESS_MAX: u32 = 5;
const WARNING_EVERY: u32 = 300;

/// Keeps the last survey.
#[derive(Debug)]
pub(crate) struct Disks {
    dialler: Dialler,
    /// The name of the listener that brokers use among themselves.
    listener: String,
    last: Arc<Survey>,
    surveyed_at: Option<Instant>,
    /// The surveys in a row that allowed no reassignment.
    fruitless: u32,
}

impl Disks {
    pub(crate) fn new(dialler: Dialler, listener: String) -> Self {
        Self {
            dialler,
            listener,
            last: Arc::default(),
            surveyed_at: None,
            fruitless: 0,
        }
    }

    /// `None` if no broker answers, again and again. A node that is only a controller may have no
    /// access to the brokers' listener, and must still remove brokers.
    pub(super) async fn survey(&mut self, image: &MetadataImage) -> Option<Arc<Survey>> {
        if !removal::has_moves_to_begin(image) {
            self.last = Arc::default();
            self.surveyed_at = None;
            self.fruitless = 0;
        } else if self.surveyed_at.is_none_or(|at| AGE_MAX <= at.elapsed()) {
            self.last = Arc::new(self.ask_all(image).await);
            self.surveyed_at = Some(Instant::now());
            let is_fruitless = self.is_blind() || removal::lacks_space(image, &self.last);
            self.fruitless = if is_fruitless { self.fruitless + 1 } else { 0 };
            if self.fruitless % WARNING_EVERY == FRUITLESS_MAX {
                self.warn();
            }
        }
        let gives_up = self.is_blind() && FRUITLESS_MAX <= self.fruitless;
        (!gives_up).then(|| Arc::clone(&self.last))
    }

    fn is_blind(&self) -> bool {
        *self.last == Survey::default()
    }

    fn warn(&self) {
        if self.is_blind() {
            tracing::warn!(
                listener = self.listener,
                "no broker reports its disk to this controller: the removal moves replicas \
                 without checking free space"
            );
        } else {
            tracing::warn!(
                "the removal of a broker waits for disk space: add space or a broker in its rack, \
                 and start the brokers that are down"
            );
        }
    }

    /// The bytes that records may still use, on each broker that answers.
    pub(crate) async fn free_bytes(&self, image: &MetadataImage) -> BTreeMap<i32, u64> {
        let answers = self.answers(image).await.into_iter();
        answers
            .filter_map(|(id, it)| Some((id.0, it.free_bytes()?)))
            .collect()
    }

    async fn answers(&self, image: &MetadataImage) -> Vec<(BrokerId, DescribeLogDirsResponse)> {
        let running = image.brokers.values().filter(|it| !it.fenced);
        let ask = async |id| {
            Some((
                id,
                timeout(ANSWER_TIME_MAX, self.ask(image, id)).await.ok()??,
            ))
        };
        let answers = join_all(running.map(|it| ask(it.id)).collect::<Vec<_>>()).await;
        answers.into_iter().flatten().collect()
    }

    async fn ask_all(&self, image: &MetadataImage) -> Survey {
        let mut survey = Survey::default();
        for (id, answer) in self.answers(image).await {
            let topics = answer.results.iter().flat_map(|it| &it.topics);
            let replicas = topics.flat_map(|topic| {
                topic.partitions.iter().map(|it| {
                    let bytes = u64::try_from(it.partition_size).unwrap_or(0);
                    (topic.name.as_str(), it.partition_index, bytes)
                })
            });
            survey.add(id.0, answer.free_bytes(), replicas);
        }
        survey
    }

    async fn ask(&self, image: &MetadataImage, id: BrokerId) -> Option<DescribeLogDirsResponse> {
        let address = directory::address_of(image.brokers.get(&id)?, &self.listener)?;
        let dialled = self
            .dialler
            .dial(Some(id), &address, peer_hello::PROBE, ANSWER_TIME_MAX);
        let request = DescribeLogDirsRequest {
            topics: None,
            with_load: true,
        };
        dialled.await.ok()?.connection.call(&request).await.ok()
    }
}
