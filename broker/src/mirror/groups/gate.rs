//! The *gate* delays a group that starts to consume a mirror topic in this cluster, until its
//! committed offsets from the source cluster are current. Meanwhile its clients get the retriable
//! error of a coordinator that is still loading.
//!
//! A stale offset causes duplicates. A missing one, or one beyond our log end, makes the consumer
//! reset its position. So the group waits until it has no members in the source, its offsets are
//! copied again, and our high watermarks have reached them. Its first commit here ends the checks
//! for that topic.
//!
//! A consumer with manual assignment is no member, so it may still commit in the source after the
//! topic is promoted (made writable here). So the offsets in a promoted topic are copied once more,
//! but a failure does not delay the group. Nor does it delay a group that has worked here.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fmt::Display,
    sync::Arc,
    time::Duration,
};

use odradek_coordinator::group::GroupError;
use odradek_metadata::{MetadataImage, TopicImage};
use odradek_protocol::Uuid;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use super::{
    Groups, Mirror, Topics,
    ends::is_any_ahead,
    is_followed, read,
    store::{HAS_MEMBERS, IS_AHEAD},
};
use crate::{coordinator::share_offsets::ShareOffsets, mirror::source::Source};

/// The longest time that a request waits for a check, because the client's heartbeats queue behind
/// it. A slower check continues, and serves the client's next request.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// The result of a slow check waits this long for the client.
const RESULT_AGE_MAX: Duration = Duration::from_secs(5);

/// The idle timeout for promoted topics, whose source may be shut down.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Clients retry quickly. The source is asked about one group only this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A delayed group is forgotten after this time without a request. A passed check lasts as long.
const FORGET_AFTER: Duration = Duration::from_secs(30);

/// Clients choose the names of groups, so their number needs a bound.
const HELD_GROUPS_MAX: usize = 1000;
const PASSES_MAX: usize = 10_000;

/// `None` while a check runs. Then its end time, and the reason if the group has to wait.
type GateCheck = Option<(Instant, Option<String>)>;

/// A running or finished check of one group in the source.
#[derive(Debug, Clone)]
pub(super) struct Check {
    topics: BTreeSet<Uuid>,
    began: Instant,
    outcome: watch::Receiver<GateCheck>,
}

impl Check {
    /// Whether a request may use this check. A quick check has already answered the request that
    /// started it, so the next request needs a new one.
    fn is_usable(&self) -> bool {
        match &*self.outcome.borrow() {
            Some((ended, _)) => {
                ANSWER_TIME_MAX / 2 < *ended - self.began && ended.elapsed() < RESULT_AGE_MAX
            }
            None => true,
        }
    }
}

impl Groups {
    /// Fails with [`GroupError::Loading`] until a group may read these topics. May be cancelled.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        group: &str,
        topics: &[String],
    ) -> Result<(), GroupError> {
        let image = self.metadata.image();
        let mut by_mirror = BTreeMap::<&str, Topics>::new();
        for name in topics {
            if let Some(topic) = image.topic(name)
                && let Some(record) = image.mirrors.topic(topic.id).filter(|it| is_followed(it))
                && let Some(mirror) = image.mirrors.get(&record.mirror)
                && (record.state.is_mirrored()
                    || !mirror.is_paused && self.may_be_stale(group, topic.id)?)
            {
                let topics = by_mirror.entry(&mirror.name).or_default();
                topics.insert(Arc::clone(&topic.name), Arc::clone(topic));
            }
        }
        for (mirror, topics) in by_mirror {
            self.admit_to(mirror, group, topics).await?;
        }
        Ok(())
    }

    /// Whether a group has committed here, in a copy or in a topic that this mirror has promoted.
    fn has_moved(&self, mirror: &Mirror, group: &str) -> Result<bool, GroupError> {
        let image = self.metadata.image();
        for topic in image.mirrors.topics_of(&mirror.record.name) {
            if topic.is_promoted() && self.coordinator.has_committed(group, topic.topic_id)? {
                return Ok(true);
            }
        }
        Ok(!self.coordinator.moved_topics(group)?.is_empty())
    }

    /// Whether the members of a share group have worked here, in a topic of this mirror.
    async fn has_shared_here(&self, mirror: &Mirror, group: &str) -> bool {
        let shares = ShareOffsets {
            groups: &self.coordinator,
            states: &self.share_states,
        };
        let image = self.metadata.image();
        let mut partitions = shares.partitions(group).unwrap_or_default();
        partitions.retain(|(id, _)| {
            let topic = image.mirrors.topic(*id);
            topic.is_some_and(|it| it.mirror == mirror.record.name)
        });
        let states = shares.read(group, &partitions).await;
        states.iter().flatten().any(|it| 0 <= it.0.leader_epoch)
    }

    /// Whether a group is about to start in a promoted topic, without offsets of its own.
    fn may_be_stale(&self, group: &str, topic_id: Uuid) -> Result<bool, GroupError> {
        Ok(!self.coordinator.has_members(group)?
            && !self.coordinator.has_committed(group, topic_id)?)
    }

    async fn admit_to(
        self: &Arc<Self>,
        mirror: &str,
        group: &str,
        mut topics: Topics,
    ) -> Result<(), GroupError> {
        let mirror = self.mirror(mirror).map_err(|_| GroupError::Loading)?;
        let moved = self.coordinator.moved_topics(group)?;
        topics.retain(|_, it| !moved.contains(&it.id));
        // A member that has just joined must get its offsets.
        if self.coordinator.has_members(group)? {
            let passed = mirror.passed.lock();
            topics.retain(|_, it| {
                passed
                    .get(&(group.to_owned(), it.id))
                    .is_none_or(|at| FORGET_AFTER <= at.elapsed())
            });
        }
        if topics.is_empty() || !mirror.groups.matches(group) {
            return Ok(());
        }
        if mirror
            .held
            .lock()
            .get(group)
            .is_some_and(|it| it.0.elapsed() < CHECK_INTERVAL)
        {
            return Err(GroupError::Loading);
        }
        let mut outcome = self
            .check_of(&mirror, group, &topics)
            .ok_or(GroupError::Loading)?;
        let why = match timeout(ANSWER_TIME_MAX, outcome.wait_for(Option::is_some)).await {
            Ok(Ok(outcome)) => outcome.as_ref().and_then(|it| it.1.clone()),
            _ => Some(cannot_ask(&"no answer yet")),
        };
        let Some(why) = why else {
            mirror.pass(group, &topics);
            return Ok(());
        };
        mirror.hold(group, why);
        Err(GroupError::Loading)
    }

    /// Joins the group's check, or starts one. `None` while one for other topics runs.
    fn check_of(
        self: &Arc<Self>,
        mirror: &Mirror,
        group: &str,
        topics: &Topics,
    ) -> Option<watch::Receiver<GateCheck>> {
        let mut checks = mirror.checks.lock();
        let ids = topics.values().map(|it| it.id).collect();
        checks.retain(|_, it| it.is_usable());
        match checks.get(group) {
            Some(check) if check.topics.is_superset(&ids) => return Some(check.outcome.clone()),
            Some(check) if check.outcome.borrow().is_none() => return None,
            _ if HELD_GROUPS_MAX <= checks.len() => return None,
            _ => {}
        }
        let (tracker, stop) = self.tasks.get()?;
        let (sender, outcome) = watch::channel(None);
        checks.insert(
            group.to_owned(),
            Check {
                topics: ids,
                began: Instant::now(),
                outcome: outcome.clone(),
            },
        );
        let groups = Arc::clone(self);
        let mirror = mirror.clone();
        let group = group.to_owned();
        let topics = topics.clone();
        let work = async move {
            let why = groups.why_to_wait(&mirror, &group, &topics).await;
            sender.send_replace(Some((Instant::now(), why)));
        };
        tracker.spawn(stop.clone().run_until_cancelled_owned(Box::pin(work)));
        Some(outcome)
    }

    async fn why_to_wait(&self, mirror: &Mirror, group: &str, topics: &Topics) -> Option<String> {
        let image = self.metadata.image();
        let mut check = Box::pin(self.check(mirror, group, topics));
        let has_copies = |image: &MetadataImage| {
            topics
                .values()
                .any(|it| image.mirrors.state(it.id).is_mirrored())
        };
        if !has_copies(&image)
            || self.has_moved(mirror, group).unwrap_or(false)
            || self.has_shared_here(mirror, group).await
        {
            let source = self.source(mirror);
            let check = Box::pin(while_probing(&source, group, check));
            let checked = source.with_idle_timeout(None, SILENCE_MAX, check).await;
            let why = checked?.ok()?.filter(|_| has_copies(&image));
            return why.map(str::to_owned);
        }
        let mut images = self.metadata.watch();
        let promoted = async { drop(images.wait_for(|it| !has_copies(it)).await) };
        tokio::select! {
            biased; // The simulation must be repeatable.
            checked = &mut check => match checked {
                Ok(why) => why.map(str::to_owned),
                Err(error) => Some(cannot_ask(&error)),
            },
            () = promoted => Some("waits for a promotion".to_owned()),
        }
    }

    /// Copies the group's offsets. Returns why it has to wait.
    async fn check(
        &self,
        mirror: &Mirror,
        name: &str,
        topics: &Topics,
    ) -> Result<Option<&'static str>, Box<dyn Error + Send + Sync>> {
        let source = self.source(mirror);
        let group = read::find(&source, name).await?;
        let is_copy =
            |it: &Arc<TopicImage>| self.metadata.image().mirrors.state(it.id).is_mirrored();
        if group.has_members() && topics.values().any(is_copy) {
            return Ok(Some(HAS_MEMBERS));
        }
        let lock = mirror.lock.read().await;
        let offsets = group.offsets(topics, true).await;
        let mut offsets = offsets.inspect_err(|it| it.check_misrouting(&source))?;
        let unchanged = read::unchanged(&source, &self.metadata.image(), topics).await?;
        let reversed = read::reversed(&source, &self.metadata.image(), topics).await;
        self.follow_promoted(mirror, &group, &mut offsets, &unchanged, reversed.as_ref())
            .await;
        let unsettled = self.store(mirror, &group, &offsets, &unchanged).await?;
        drop(lock);
        let copies: Vec<_> = topics.values().filter(|it| is_copy(it)).collect();
        if !copies.is_empty() && !self.has_moved(mirror, name)? {
            if copies.iter().any(|it| !unchanged.contains(&it.id)) {
                return Err("a topic is deleted or re-created there".into());
            }
            // The next round reports the failures.
            self.copy_configs(mirror, &[&group]).await;
        }
        let ends = self.high_watermarks(&offsets.stable).await;
        // A promoted topic gets no more records from the source, so no wait could help.
        let is_ahead = !copies.is_empty() && is_any_ahead(&source, &offsets.stable, &ends).await?;
        Ok(unsettled
            .into_values()
            .next()
            .or_else(|| is_ahead.then_some(IS_AHEAD)))
    }
}

/// Runs `work`, and meanwhile keeps asking the group's coordinator in the source. So the source is
/// silent only if it fails to answer, and not while `work` waits for our own disk.
async fn while_probing<T>(source: &Source, group: &str, work: impl Future<Output = T>) -> T {
    let probing = async {
        loop {
            sleep(CHECK_INTERVAL).await;
            drop(read::find(source, group).await);
        }
    };
    tokio::select! {
        biased; // The simulation must be repeatable.
        result = work => result,
        never = probing => never,
    }
}

fn cannot_ask(cause: &dyn Display) -> String {
    format!(
        "cannot get its offsets from the source ({cause}); if the source is lost, force a promotion"
    )
}

impl Mirror {
    /// A note for the status about each delayed group.
    pub(super) fn held_groups(&self) -> BTreeSet<String> {
        let held = self.held.lock();
        let recent = held
            .iter()
            .filter(|(_, (at, _))| at.elapsed() < FORGET_AFTER);
        let sentences = recent.map(|(group, (_, why))| {
            format!("the group {group:.255} cannot start here yet, because it {why}")
        });
        sentences.collect()
    }

    fn pass(&self, group: &str, topics: &Topics) {
        self.held.lock().remove(group);
        let mut passed = self.passed.lock();
        passed.retain(|_, at| at.elapsed() < FORGET_AFTER);
        let fitting = topics.values().take(PASSES_MAX - passed.len());
        passed.extend(fitting.map(|it| ((group.to_owned(), it.id), Instant::now())));
    }

    fn hold(&self, group: &str, why: String) {
        let mut held = self.held.lock();
        held.retain(|_, (at, _)| at.elapsed() < FORGET_AFTER);
        if !held.contains_key(group) {
            if HELD_GROUPS_MAX <= held.len() {
                return;
            }
            let mirror = self.record.name.as_str();
            tracing::warn!(
                mirror,
                group,
                "a group cannot start here yet, because it {why}"
            );
        }
        held.insert(group.to_owned(), (Instant::now(), why));
    }
}
