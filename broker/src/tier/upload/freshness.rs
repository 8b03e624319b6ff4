//! The age of the backup: how much a disaster would lose now, of the partitions that this broker
//! leads and of the metadata.
//!
//! Each round of tails notes the high watermarks. The round is *safe* when the pointers have
//! reached them, and a checkpoint has these pointers. The age counts from the start of the newest
//! safe round, on the monotonic clock. A late partition also has its time in its pointer, so that a
//! restart or a new leader does not reset the age.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use odradek_metadata::{MetadataImage, Phase};
use odradek_protocol::LeaderEpoch;
use odradek_replication::Purpose;
use tokio::time::Instant;

use crate::{
    replica::Partition,
    tier::{
        Tier,
        led::{Led, Uploads},
    },
};

/// While this many rounds are unsafe, a new round replaces the newest of them.
const ROUNDS_MAX: usize = 8;

/// A partition whose committed records below `end` are not all in the bucket.
#[derive(Debug, Clone)]
pub(super) struct Goal {
    pub(super) partition: Arc<Partition>,
    pub(super) epoch: LeaderEpoch,
    pub(super) end: i64,
}

impl Goal {
    /// `None` if the bucket has all committed records.
    pub(super) fn of(led: Led) -> Option<Self> {
        let (epoch, end) = (led.epoch, led.partition.high_watermark());
        let partition = led.partition;
        (led.pointer.backup_end() < end).then_some(Self {
            partition,
            epoch,
            end,
        })
    }

    /// The next leader measures the partition from then on.
    fn is_open(&self, image: &MetadataImage) -> bool {
        let pointer = image
            .tier
            .pointer(self.partition.identity().topic_id, self.partition.index());
        let leads = self.partition.serves(Purpose::Upload) == Ok(self.epoch);
        leads && pointer.is_none_or(|it| it.backup_end() < self.end)
    }
}

#[derive(Debug)]
struct Round {
    began: Instant,
    goals: Vec<Goal>,
    /// The revision of the metadata with which all goals were reached.
    revision: Option<i64>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(in crate::tier) struct Freshness {
    rounds: VecDeque<Round>,
    /// The start of the newest safe round.
    safe_at: Option<Instant>,
    /// When the first round began, and the age of the newest checkpoint at that time.
    first: Option<(Instant, Duration)>,
}

impl Freshness {
    pub(super) fn begin_round(&mut self, began: Instant, goals: Vec<Goal>) {
        self.rounds.truncate(ROUNDS_MAX - 1);
        let revision = None;
        self.rounds.push_back(Round {
            began,
            goals,
            revision,
        });
    }

    fn age(&mut self, image: &MetadataImage, now_ms: i64) -> Duration {
        let claim = image.tier.bucket();
        for round in self.rounds.iter_mut().filter(|it| it.revision.is_none()) {
            round.goals.retain(|goal| goal.is_open(image));
            round.revision = round.goals.is_empty().then(|| image.tier.revision());
        }
        let owner = claim.filter(|it| it.phase() == Phase::Owner);
        let written = owner.map_or(-1, |it| it.checkpoint_revision);
        let is_safe = |round: &Round| round.revision.is_some_and(|it| it <= written);
        if let Some(newest) = self.rounds.iter().rposition(is_safe) {
            self.safe_at = self.rounds.drain(..=newest).next_back().map(|it| it.began);
        }
        let (first_at, first_age) = *self.first.get_or_insert_with(|| {
            let written_ms = claim.map(|it| it.checkpoint_ms).filter(|it| 0 < *it);
            let age_ms = written_ms.and_then(|it| u64::try_from(now_ms - it).ok());
            (Instant::now(), Duration::from_millis(age_ms.unwrap_or(0)))
        });
        self.safe_at
            .map_or_else(|| first_age + first_at.elapsed(), |it| it.elapsed())
    }
}

impl Tier {
    /// The age of the backup. Until the first checkpoint it counts from the broker's start.
    pub(in crate::tier) fn backup_age(&self) -> Duration {
        let now_ms = self.clock.now_ms();
        let backed_up = self
            .all_led()
            .into_iter()
            .filter(|it| it.uploads == Uploads::All);
        let late_ms = backed_up.filter_map(|it| it.pointer.late_since_ms()).min();
        let late = Duration::from_millis(late_ms.map_or(0, |it| (now_ms - it).max(0) as u64));
        late.max(self.freshness.lock().age(&self.metadata.image(), now_ms))
    }
}
