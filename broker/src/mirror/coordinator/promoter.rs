//! Runs the *promotions* that users have requested in the metadata. A promotion ends the mirroring
//! of topics, and makes them writable. The loop observes both clusters, lets [`promotion`] decide
//! the next step, and has the controller commit it.
//!
//! A planned promotion waits until it loses no record, and then syncs configs, ACLs and committed
//! offsets a last time. A forced one does not need the source cluster. It has its own loop, so it
//! never waits behind a request to a dead source.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use odradek_metadata::mirror::{Change, PromotedTopic, PromotionMode, TopicState};
use odradek_protocol::messages::mirror::MirrorProblem;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::{
    access,
    context::Context,
    fence,
    findings::{ByTopic, Findings, Job, problem},
    observation::{Observation, StoredMirror, Topic},
    observe,
    promotion::{self, PromotionStep, QuietTimer, by_topic},
    sync,
};

/// The poll interval grows from the first value to the second while a promotion waits.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Runs the planned or the forced promotions, as `job` says.
pub(super) async fn run(ctx: &Context, job: Job) {
    let is_forced = job == Job::ForcedPromotions;
    let mut images = ctx.parts.metadata.watch();
    let mut busy_since = Instant::now();
    let mut history = BTreeMap::<Uuid, PromotionHistory>::new();
    while let Some(stored) = ctx.next_round().await {
        let mut findings = Findings::default();
        if !is_forced && let Err(error) = Box::pin(fence::lift(ctx, &stored)).await {
            let message = format!("the source may still be fenced: {}", error.message);
            for topic in fence::cancelled(&stored) {
                findings.add(topic.name(), problem("FenceNotRemoved", &message));
            }
        }
        let promotions = running(ctx, &stored, is_forced);
        history = promotions
            .iter()
            .map(|it| (it.id, history.remove(&it.id).unwrap_or_default()))
            .collect();
        let steps: Vec<_> = promotions
            .iter()
            .zip(history.values_mut())
            .map(|(it, history)| it.advance(history))
            .collect();
        findings.blockers = join_all(steps).await.into_iter().flatten().collect();
        let is_idle = promotions.is_empty() && findings.topic_problems.is_empty();
        let has_advanced = !promotions.is_empty() && findings.blockers.is_empty();
        ctx.report(job, findings);
        if is_idle {
            if images.changed().await.is_err() {
                return;
            }
            busy_since = Instant::now();
        } else if !has_advanced {
            sleep((busy_since.elapsed() / 20).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }
}

/// The planned or the forced promotions in progress, in the order of their ids.
fn running<'a>(ctx: &'a Context, stored: &'a StoredMirror, is_forced: bool) -> Vec<Running<'a>> {
    let mut by_id = BTreeMap::new();
    for topic in stored.topics() {
        if let Some(promotion) = &topic.record.promotion
            && topic.record.state == TopicState::Draining
            && topic.record.is_forced() == is_forced
        {
            let id = promotion.id;
            let mode = promotion.mode;
            let new = || Running {
                ctx,
                stored,
                id,
                mode,
                topics: Vec::new(),
            };
            by_id.entry(id).or_insert_with(new).topics.push(topic);
        }
    }
    by_id.into_values().collect()
}

/// The state that a promotion keeps between polls. A new coordinator builds it again.
#[derive(Debug, Default)]
struct PromotionHistory {
    quiet: QuietTimer,
    sealed: fence::SealedEpochs,
}

/// One promotion in one image of the metadata.
struct Running<'a> {
    ctx: &'a Context,
    stored: &'a StoredMirror,
    id: Uuid,
    mode: PromotionMode,
    topics: Vec<Topic<'a>>,
}

impl Running<'_> {
    /// Takes one step, or returns the blockers.
    async fn advance(&self, history: &mut PromotionHistory) -> ByTopic {
        let step = match self.mode {
            PromotionMode::Forced => Box::pin(self.forced()).await,
            _ => Box::pin(self.planned(history)).await,
        };
        let stop = |is_stopped| {
            self.ctx.commit(Change::Stop {
                promotion_id: self.id,
                is_stopped,
            })
        };
        let done = match step {
            PromotionStep::Wait(blockers) => return self.with_waiting_topics(blockers),
            PromotionStep::Stop => stop(true).await,
            PromotionStep::Resume => stop(false).await,
            PromotionStep::Promote(topics) => self.promote(topics).await,
        };
        done.err().map_or_default(|it| self.for_all(&it))
    }

    async fn forced(&self) -> PromotionStep {
        let observation = observe::for_promotion(self.ctx, self.stored, &self.topics).await;
        let mut step = promotion::finish(&observation, &self.topics);
        if let PromotionStep::Promote(topics) = &mut step {
            // A leader that is new or paused has not seen the source's last records.
            let memory = self.ctx.memory.lock();
            for topic in topics {
                for (index, partition) in (0..).zip(&mut topic.partitions) {
                    let last = memory.lags.last_source_end(topic.topic_id, index);
                    partition.source_end = partition.source_end.max(last.unwrap_or(-1));
                }
            }
        }
        step
    }

    async fn planned(&self, history: &mut PromotionHistory) -> PromotionStep {
        if self.stored.mirror.is_paused {
            return PromotionStep::Wait(
                self.for_all(&problem("Paused", "the mirror is paused; resume it")),
            );
        }
        let (step, observation) = self.observe_step(history).await;
        if !matches!(step, PromotionStep::Promote(_)) {
            return step;
        }
        match Box::pin(self.last_sync(&observation)).await {
            // The sync takes time, in which the source must not have changed either.
            Ok(blockers) if blockers.is_empty() => self.observe_step(history).await.0,
            Ok(blockers) => PromotionStep::Wait(blockers),
            Err(problem) => PromotionStep::Wait(self.for_all(&problem)),
        }
    }

    /// Observes both clusters, and decides the next step. Fences the source if the user asked for
    /// it.
    async fn observe_step(&self, history: &mut PromotionHistory) -> (PromotionStep, Observation) {
        let observation = observe::for_promotion(self.ctx, self.stored, &self.topics).await;
        let step = promotion::planned(
            &observation,
            &self.topics,
            &mut history.quiet,
            Instant::now(),
        );
        if self.mode != PromotionMode::Fenced {
            return (step, observation);
        }
        // A fence would stop the producers for a promotion that cannot finish.
        if step != PromotionStep::Resume && self.has_known_problem() {
            let blockers = Box::pin(self.sync_settings(&observation)).await;
            let blockers = blockers.unwrap_or_else(|it| self.for_all(&it));
            if !blockers.is_empty() {
                history.quiet = QuietTimer::default();
                return (PromotionStep::Wait(blockers), observation);
            }
        }
        if self.topics.iter().any(|it| {
            observation
                .source_topic(*it)
                .ok()
                .is_none_or(|it| it.is_mirrored)
                || 0 < self.stored.failures(*it)
        }) {
            history.quiet = QuietTimer::default();
        } else if let Err(problem) = Box::pin(fence::ensure(
            self.ctx,
            &observation,
            &self.topics,
            &mut history.sealed,
        ))
        .await
        {
            history.quiet = QuietTimer::default();
            if step != PromotionStep::Resume {
                return (PromotionStep::Wait(self.for_all(&problem)), observation);
            }
        }
        (step, observation)
    }

    /// Whether the last periodic rounds could not copy a config or an ACL that the topics need.
    fn has_known_problem(&self) -> bool {
        let findings = &self.ctx.memory.lock().findings;
        let of_access = findings.get(&Job::Access).map(|it| &it.problems);
        let of_configs = findings.get(&Job::Topics).map(|it| &it.topic_problems);
        let mut topics = self.topics.iter();
        of_access.is_some_and(|it| !it.is_empty())
            || of_configs.is_some_and(|all| topics.any(|it| all.contains_key(it.name())))
    }

    /// Syncs configs, ACLs and quotas. Returns the blockers.
    async fn sync_settings(&self, observation: &Observation) -> Result<ByTopic, MirrorProblem> {
        let found = observation.source.as_ref().map_err(Clone::clone)?;
        let mut configs = sync::topics(self.ctx, self.stored, found)
            .await?
            .topic_problems;
        let access = Box::pin(access::copy(self.ctx, &[])).await.problems;
        Ok(by_topic(&self.topics, |topic| {
            let own = configs.remove(topic.name()).into_iter().flatten();
            own.chain(access.clone()).collect()
        }))
    }

    /// Syncs the settings and the committed offsets a last time. Returns the blockers.
    async fn last_sync(&self, observation: &Observation) -> Result<ByTopic, MirrorProblem> {
        let mut settings = self.sync_settings(observation).await?;
        let mut groups = sync::groups(self.ctx, self.stored).await?.blockers;
        Ok(by_topic(&self.topics, |topic| {
            let own = [settings.remove(topic.name()), groups.remove(topic.name())];
            own.into_iter().flatten().flatten().collect()
        }))
    }

    async fn promote(&self, topics: Vec<PromotedTopic>) -> Result<(), MirrorProblem> {
        let promotion_id = self.id;
        let now_ms = self.ctx.parts.clock.now_ms();
        self.ctx
            .commit(Change::Promote {
                promotion_id,
                topics,
                now_ms,
            })
            .await?;
        for topic in &self.topics {
            let mirror = &self.ctx.name;
            let topic = topic.name();
            tracing::info!(mirror, topic, mode = ?self.mode, "topic promoted");
        }
        Ok(())
    }

    fn for_all(&self, blocker: &MirrorProblem) -> ByTopic {
        by_topic(&self.topics, |_| vec![blocker.clone()])
    }

    /// Gives the topics that are ready a blocker too.
    fn with_waiting_topics(&self, blockers: ByTopic) -> ByTopic {
        let first = blockers.keys().next().map_or("", String::as_str);
        let message = format!("it is promoted together with {first}, which is not ready");
        let mut all = self.for_all(&problem("OtherTopic", message));
        all.extend(blockers);
        all
    }
}
