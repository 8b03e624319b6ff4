//! The accidents of ordinary operation: old volumes, copies, long absences, wrong clocks, new
//! addresses, flipped bits and a lost quorum. One accident happens at a time, and each kind has its
//! own file.
//!
//! **Invariant:** an accident destroys records only while another replica has them. So no invariant
//! of the cluster has an exception for an accident, except that of the topic with unclean
//! elections, whose leader commits alone.

mod changed_address;
mod clock_jump;
mod cloned_folder;
mod flipped_bit;
mod flipped_file;
mod flipped_metadata;
mod long_absence;
mod lost_quorum;
mod restored_leader;
mod restored_volume;
mod scene;

use std::fmt::Debug;

use super::{HEALING_MS_MAX, TROUBLE_MS};
use crate::faults::{AccidentKind, Event};
use changed_address::ChangedAddress;
use clock_jump::ClockJump;
use cloned_folder::ClonedFolder;
use flipped_bit::FlippedBit;
use flipped_file::FlippedFile;
use flipped_metadata::FlippedMetadata;
use long_absence::LongAbsence;
use lost_quorum::LostQuorum;
use restored_leader::RestoredLeader;
use restored_volume::RestoredVolume;
pub(super) use scene::Scene;

/// No accident begins later, because it would have no time to unfold.
const LAST_BEGIN_MS: u64 = TROUBLE_MS - 3_000;

/// One accident, from its preparation until the cluster has overcome it.
trait Accident: Debug {
    /// Called each millisecond. Fails if the cluster reacts wrongly.
    fn go_on(&mut self, scene: &mut Scene<'_>) -> Result<Progress, String>;

    /// Whether the cluster cannot heal yet. The time for faults lasts that much longer.
    fn is_unfinished(&self) -> bool {
        false
    }

    /// Ends the accident at once, because the time for faults is over.
    fn end(&mut self, _scene: &mut Scene<'_>) {}
}

/// The state of an accident after a millisecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Other faults go on, but no disk is lost and no broker is replaced.
    AmongFaults,
    /// Other faults have ended, and no new ones begin.
    Alone,
    Over,
}

/// Chooses the accidents of one seed.
#[derive(Debug)]
pub(super) struct Accidents {
    kinds: Vec<AccidentKind>,
    next_ms: u64,
    current: Option<Box<dyn Accident>>,
}

impl Accidents {
    /// Only accidents of these `kinds` happen.
    pub(super) fn new(kinds: &[AccidentKind], random: &mut fastrand::Rng) -> Self {
        let mut kinds = kinds.to_vec();
        // A bit has many places to flip.
        if kinds.contains(&AccidentKind::FlippedBit) {
            kinds.push(AccidentKind::FlippedBit);
        }
        Self {
            kinds,
            next_ms: random.u64(2000..LAST_BEGIN_MS),
            current: None,
        }
    }

    /// Advances the current accident by a millisecond, or begins one if that is due.
    pub(super) fn go_on(&mut self, scene: &mut Scene<'_>) -> Result<Progress, String> {
        let now_ms = scene.world.now_ms;
        if self.current.is_none() && (self.next_ms..LAST_BEGIN_MS).contains(&now_ms) {
            let kind = scene.world.random.choice(&self.kinds).copied();
            self.current = kind.and_then(|kind| begin(kind, scene));
            self.next_ms = now_ms + 100;
        }
        let Some(accident) = &mut self.current else {
            return Ok(Progress::Over);
        };
        if TROUBLE_MS + HEALING_MS_MAX < now_ms {
            return Err(format!("this accident does not end: {accident:?}"));
        }
        let progress = accident.go_on(scene)?;
        if progress == Progress::Over {
            scene.note(|| "the accident is over".to_owned());
            self.current = None;
            self.next_ms = now_ms + scene.world.random.u64(500..6000);
        }
        Ok(progress)
    }

    /// Whether the current accident must go on, even if the time for faults is over.
    pub(super) fn is_unfinished(&self) -> bool {
        self.current.as_ref().is_some_and(|it| it.is_unfinished())
    }

    /// Ends the current accident.
    pub(super) fn end(&mut self, scene: &mut Scene<'_>) {
        if let Some(mut accident) = self.current.take() {
            accident.end(scene);
        }
    }
}

/// Begins an accident, unless the cluster is in no state for it.
fn begin(kind: AccidentKind, scene: &mut Scene<'_>) -> Option<Box<dyn Accident>> {
    if scene.world.lost_disk.is_some() || scene.world.leaving.is_some() {
        return None;
    }
    // While one copy of a batch is corrupt, the other copy may be the only one.
    let may_lose_copy = !scene.world.damage.is_on_any_disk();
    Some(match kind {
        AccidentKind::ClockJump => Box::new(ClockJump::begin(scene)),
        AccidentKind::ChangedAddress => Box::new(ChangedAddress::begin(scene)),
        AccidentKind::FlippedBit => Box::new(FlippedBit::begin(scene)),
        AccidentKind::ClonedFolder => Box::new(ClonedFolder::default()),
        AccidentKind::LongAbsence => Box::new(LongAbsence::begin(scene)),
        _ if !may_lose_copy => return None,
        AccidentKind::RestoredVolume => Box::new(RestoredVolume::begin(scene)?),
        AccidentKind::RestoredLeader => Box::new(RestoredLeader::begin(scene)?),
        AccidentKind::FlippedFile => Box::new(FlippedFile::begin(scene)),
        AccidentKind::FlippedMetadata => Box::new(FlippedMetadata::default()),
        AccidentKind::LostQuorum => Box::new(LostQuorum::default()),
    })
}

impl Scene<'_> {
    /// Counts an accident that strikes now.
    fn strike(&mut self, kind: AccidentKind, what: impl FnOnce() -> String) {
        self.note(|| format!("accident: {kind:?}: {}", what()));
        self.world.count(Event::Accident(kind));
    }
}
