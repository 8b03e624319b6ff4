//! All voters but one are lost together, and a person recovers the quorum on the survivor. The
//! others come back with new disks, except that a minority may come back with their old disks.

use odradek_protocol::BrokerId;

use super::{Accident, Progress, Scene};
use crate::{
    faults::AccidentKind,
    invariants::{reported_losses::Losable, unclean_elections},
};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) enum LostQuorum {
    /// The survivor must have all metadata, and the remaining disks all records.
    #[default]
    Waiting,
    /// The other machines run without a quorum.
    Lost {
        survivor: usize,
        lost: Vec<usize>,
        until_ms: u64,
    },
    /// The survivor restarts, and recovers the quorum.
    Restarting {
        survivor: usize,
        lost: Vec<usize>,
        starts: u64,
    },
    /// The other voters join, and get their votes.
    Rejoining,
}

impl LostQuorum {
    /// `None` if the loss would destroy records.
    fn strike(scene: &mut Scene<'_>) -> Option<Self> {
        let mut lost: Vec<_> = (scene.world.first_voter..scene.hosts.len()).collect();
        scene.world.random.shuffle(&mut lost);
        let survivor = lost.pop()?;
        let wiped = &lost[scene.world.random.usize(..=lost.len() / 2)..];
        if !have_copies_elsewhere(wiped, scene) {
            return None;
        }
        scene.strike(AccidentKind::LostQuorum, || {
            format!("hosts {lost:?} are lost, {wiped:?} with their disks; host {survivor} recovers")
        });
        let world = &mut *scene.world;
        world.losable = Losable::Commits;
        for &at in &lost {
            let host = &mut scene.hosts[at];
            if wiped.contains(&at) {
                world.unclean.note_restore(at, &world.metadata);
                host.lose_disk(world.now_ms);
            } else {
                host.crash(world.now_ms, false);
            }
            host.stay_off();
        }
        // A person gives each of them its vote back.
        world.once_removed.extend(&lost);
        Some(Self::Lost {
            survivor,
            lost,
            until_ms: scene.later_ms(100..3000),
        })
    }

    /// Kills the survivor after the request. Its next start may be killed too.
    fn recover(survivor: usize, scene: &mut Scene<'_>) -> u64 {
        let now_ms = scene.world.now_ms;
        let host = &mut scene.hosts[survivor];
        host.request_quorum_recovery(now_ms);
        host.crash(now_ms, false);
        if scene.world.random.bool() {
            host.disk().stop_after(scene.world.random.usize(..80));
        }
        host.starts()
    }
}

/// Whether each partition has an in-sync replica on a host that keeps its disk.
fn have_copies_elsewhere(wiped: &[usize], scene: &Scene<'_>) -> bool {
    let keeps_disk = |id: &BrokerId| !wiped.contains(&(id.0 as usize - 1));
    let topics = scene.checks.newest_image().topics.iter();
    let mut partitions = topics
        .filter(|it| &*it.name != unclean_elections::TOPIC)
        .flat_map(|it| &it.partitions);
    partitions.all(|it| it.isr.iter().any(keeps_disk))
}

/// Whether each node that should vote does, and no person is about to change that.
fn do_all_vote(scene: &Scene<'_>) -> bool {
    let world = &*scene.world;
    world.voters == scene.hosts.len() - world.first_voter
        && world.lost_disk.is_none()
        && !world.is_removing
        && world.metadata.brokers_staying().next().is_none()
}

impl Accident for LostQuorum {
    fn go_on(&mut self, scene: &mut Scene<'_>) -> Result<Progress, String> {
        match self {
            Self::Waiting if do_all_vote(scene) && scene.is_whole() => match Self::strike(scene) {
                Some(lost) => *self = lost,
                None => return Ok(Progress::Over),
            },
            Self::Lost {
                survivor,
                lost,
                until_ms,
            } if *until_ms <= scene.world.now_ms => {
                *self = Self::Restarting {
                    starts: Self::recover(*survivor, scene),
                    survivor: *survivor,
                    lost: std::mem::take(lost),
                };
            }
            Self::Restarting {
                survivor,
                lost,
                starts,
            } => {
                let host = &scene.hosts[*survivor];
                if *starts < host.starts() && host.broker().is_some() {
                    for at in lost.iter() {
                        scene.hosts[*at].turn_on();
                    }
                    *self = Self::Rejoining;
                }
            }
            Self::Rejoining if do_all_vote(scene) => return Ok(scene.recover()),
            Self::Rejoining => scene.look_for_removed_voter(),
            Self::Waiting | Self::Lost { .. } => {}
        }
        Ok(Progress::Alone)
    }

    fn is_unfinished(&self) -> bool {
        matches!(self, Self::Lost { .. } | Self::Restarting { .. })
    }
}
