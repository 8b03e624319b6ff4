//! Starts and stops the mirror coordinators on this broker, and answers requests for a mirror's
//! status. Each mirror has one coordinator, which syncs its topics and runs its promotions. All
//! brokers compute from the metadata which broker that is, and forward status requests to it.
//!
//! **Invariant:** a status is never cached: both clusters are read after its request has arrived.
//! If the coordinator does not answer, the status has only the metadata, and says so.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::{join_all, join5};
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::{
        broker_document::{BrokerDocumentRequest, BrokerDocumentResponse, MIRROR_STATUS},
        mirror::{MirrorAnswer, MirrorQuery, MirrorStatus},
    },
};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::TaskTracker,
};
use uuid::Uuid;

use super::{
    context::{Context, Parts, Peers, Sample},
    findings::{Job, problem},
    hand_over,
    observation::StoredMirror,
    observe, promoter, recopy, status, sync,
};
use crate::peer::dial::Dialler;

/// An answer waits this long for the metadata that the asking broker has.
const METADATA_WAIT_MAX: Duration = Duration::from_millis(500);

/// The mirror coordinators that run on this broker.
#[derive(Debug)]
pub(crate) struct Coordinators {
    parts: Arc<Parts>,
    peers: Arc<Peers>,
    /// By mirror. The guard ends the coordinator's task.
    running: Mutex<BTreeMap<String, (Arc<Context>, DropGuard)>>,
}

impl Coordinators {
    pub(crate) fn new(parts: Parts, dialler: &Dialler) -> Arc<Self> {
        Arc::new(Self {
            peers: Arc::new(Peers::new(&parts, dialler)),
            parts: Arc::new(parts),
            running: Mutex::default(),
        })
    }

    /// Follows the metadata until `stop`.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut images = self.parts.metadata.watch();
        let tasks = TaskTracker::new();
        loop {
            self.follow(&tasks);
            if !matches!(
                stop.run_until_cancelled(images.changed()).await,
                Some(Ok(()))
            ) {
                break;
            }
        }
        self.running.lock().clear();
        tasks.close();
        tasks.wait().await;
    }

    /// Answers a client's request for the status of one mirror, or of all.
    pub(crate) async fn describe(&self, query: &MirrorQuery) -> MirrorAnswer {
        let image = self.parts.metadata.image();
        if let Some(name) = query
            .name
            .as_ref()
            .filter(|it| image.mirrors.get(it).is_none())
        {
            let message = format!("The mirror '{name:.100}' does not exist.");
            return MirrorAnswer::refused(ErrorCode::ResourceNotFound, message);
        }
        let mut asked = Vec::new();
        for mirror in image.mirrors.iter() {
            if query.name.as_ref().is_none_or(|name| *name == mirror.name) {
                let image = Arc::clone(&image);
                let mirror = Arc::clone(mirror);
                asked.push(self.status(StoredMirror { image, mirror }, query.metadata_only));
            }
        }
        MirrorAnswer {
            mirrors: join_all(asked).await,
            ..MirrorAnswer::default()
        }
    }

    /// Why `odradek mirror recopy` must not delete this topic; `None` if it may. Asks both
    /// clusters.
    pub(crate) async fn recopy_obstacle(&self, mirror: &str, topic: Uuid) -> Option<String> {
        let Some(stored) = StoredMirror::find(self.parts.metadata.image(), mirror) else {
            return Some("The mirror does not exist, so nothing is deleted.".to_owned());
        };
        let name = stored.image.topic_by_id(topic)?.name.to_string();
        let status = self.status(stored.clone(), false).await;
        if let Some(obstacle) = recopy::obstacle(&status, topic) {
            return Some(format!("{obstacle}, so nothing is deleted."));
        }
        let ctx = self.context(mirror);
        if let Some(obstacle) = Box::pin(hand_over::obstacle(&ctx, &stored, topic)).await {
            return Some(obstacle);
        }
        if !recopy::keeps_offsets(&status, topic) {
            return None;
        }
        Some(
            match Box::pin(self.parts.groups.read_further_here(mirror, &name)).await {
                Ok(groups) if groups.is_empty() => return None,
                Ok(groups) => format!(
                    "These groups have read {name} further here than in the source, and would get \
                 records again, so nothing is deleted: {}. Stop them. Then copy their offsets to \
                 the source, or delete them here, with kafka-consumer-groups.sh.",
                    groups.join(", ")
                ),
                Err(cause) => format!(
                    "The offsets of the groups cannot be compared, so nothing is deleted: {cause}."
                ),
            },
        )
    }

    /// Answers another broker's request for a status, or else for the progress of our leaders.
    pub(crate) async fn answer(&self, request: &BrokerDocumentRequest) -> BrokerDocumentResponse {
        let index = request.metadata_index.cast_unsigned();
        let _ = timeout(
            METADATA_WAIT_MAX,
            self.parts.metadata.acted().reached(index),
        )
        .await;
        let mut response = BrokerDocumentResponse::default();
        if request.kind == MIRROR_STATUS {
            response
                .mirrors
                .extend(self.own_status(&request.name).await);
        } else {
            response.progress = self.parts.fetchers.reports(request.kind, &request.name);
        }
        response
    }

    pub(super) fn samples(&self) -> Vec<Arc<Sample>> {
        let running = self.running.lock();
        running
            .values()
            .filter_map(|(ctx, _)| ctx.memory.lock().sample.clone())
            .collect()
    }

    fn context(&self, mirror: &str) -> Context {
        Context {
            name: mirror.to_owned(),
            parts: Arc::clone(&self.parts),
            peers: Arc::clone(&self.peers),
            memory: Mutex::default(),
        }
    }

    /// Starts and stops coordinators to match the metadata.
    fn follow(&self, tasks: &TaskTracker) {
        let image = self.parts.metadata.image();
        let mut running = self.running.lock();
        let is_mine = |name: &str| coordinator_of(&image, name) == Some(self.peers.me);
        running.retain(|name, _| is_mine(name));
        for mirror in image.mirrors.iter().filter(|it| is_mine(&it.name)) {
            running.entry(mirror.name.clone()).or_insert_with(|| {
                let ctx = Arc::new(self.context(&mirror.name));
                let stop = CancellationToken::new();
                let work = coordinate(Arc::clone(&ctx));
                tasks.spawn(stop.clone().run_until_cancelled_owned(work));
                (ctx, stop.drop_guard())
            });
        }
    }

    async fn status(&self, stored: StoredMirror, metadata_only: bool) -> MirrorStatus {
        let name = &stored.mirror.name;
        let coordinator = coordinator_of(&stored.image, name);
        let observed = match coordinator.filter(|_| !metadata_only) {
            None => None,
            Some(broker) if broker == self.peers.me => self.own_status(name).await,
            Some(broker) => {
                let answer = self.peers.ask(broker, MIRROR_STATUS, name).await;
                answer.and_then(|mut it| it.mirrors.pop())
            }
        };
        let is_missing = observed.is_none() && !metadata_only;
        let mut status = observed.unwrap_or_else(|| status::stored(&stored));
        status.coordinator = BrokerId::to_wire(coordinator);
        if is_missing {
            let message = "the broker that coordinates the mirror has not answered; if this lasts, \
                           check the brokers of this cluster";
            status
                .problems
                .push(problem("CoordinatorUnavailable", message));
        }
        status
    }

    async fn own_status(&self, name: &str) -> Option<MirrorStatus> {
        let ctx = Arc::clone(&self.running.lock().get(name)?.0);
        Some(Box::pin(sample(&ctx, ctx.stored()?)).await.status)
    }
}

/// The first active broker on a ring, from a position that the hash of the name chooses. So the
/// failure of another broker does not move a coordinator.
fn coordinator_of(image: &MetadataImage, mirror: &str) -> Option<BrokerId> {
    let hash: usize = image
        .mirrors
        .get(mirror)?
        .name
        .bytes()
        .map(usize::from)
        .sum();
    let ring = image.brokers.values().chain(image.brokers.values());
    let mut candidates = ring.skip(hash.checked_rem(image.brokers.len())?);
    candidates.find(|it| it.is_active()).map(|it| it.id)
}

async fn coordinate(ctx: Arc<Context>) {
    join5(
        Box::pin(sync::follow_topics(&ctx)),
        Box::pin(sync::follow_groups(&ctx)),
        Box::pin(promoter::run(&ctx, Job::PlannedPromotions)),
        Box::pin(promoter::run(&ctx, Job::ForcedPromotions)),
        Box::pin(monitor(&ctx)),
    )
    .await;
}

/// Keeps the metrics current, and logs each kind of problem once.
async fn monitor(ctx: &Context) {
    let mut ages = BTreeMap::new();
    while let Some(stored) = ctx.next_round().await {
        let sample = sample(ctx, stored.clone()).await;
        ages = log_problems(&sample.status, &ages);
        ctx.memory.lock().sample = Some(Arc::new(sample));
        sync::pause(ctx, &stored, ctx.interval()).await;
    }
}

/// `ages` has the number of samples in a row with each reason; the new numbers are returned. A
/// problem is logged at its second sample, because each election causes a short one.
fn log_problems(status: &MirrorStatus, ages: &BTreeMap<String, u64>) -> BTreeMap<String, u64> {
    let of_topics = status
        .topics
        .iter()
        .map(|it| (Some(it.name.as_str()), &it.problems));
    let mut reasons = BTreeMap::new();
    for (topic, problems) in of_topics.chain([(None, &status.problems)]) {
        for it in problems {
            let age = ages.get(&it.reason).map_or(1, |age| age + 1);
            if reasons.insert(it.reason.clone(), age).is_none() && age == 2 {
                tracing::warn!(
                    mirror = status.name,
                    topic,
                    problem = it.message,
                    "a mirror has a problem"
                );
            }
        }
    }
    reasons
}

async fn sample(ctx: &Context, stored: StoredMirror) -> Sample {
    let began = Instant::now();
    let observation = observe::for_status(ctx, stored).await;
    let mut memory = ctx.memory.lock();
    memory.lags.note(&observation, began);
    let findings: Vec<_> = memory.findings.values().collect();
    let status = status::observed(&observation, &findings, &memory.lags, began);
    Sample {
        lags: status
            .topics
            .iter()
            .map(|it| memory.lags.at_least(it.topic_id, began))
            .collect(),
        is_source_up: observation.source.is_ok(),
        failed_partitions: observation
            .stored
            .topics()
            .into_iter()
            .map(|it| observation.stored.failures(it))
            .sum(),
        status,
    }
}
