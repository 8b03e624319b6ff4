//! One bit changes in the metadata log of a voter that is down.
//!
//! The metadata log does not repair itself. If the broker refuses to start, a person wipes its
//! folder and replaces the voter. A corrupt last entry may look like an unfinished append. Then the
//! broker starts, and gets the entry again.

use odradek_disk::read_file;

use super::{Accident, Progress, Scene};
use crate::{damage, faults::AccidentKind};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) enum FlippedMetadata {
    /// The other brokers must have all records, and must be a majority of the voters.
    #[default]
    Waiting,
    /// The broker on this host starts with the corrupt log.
    Starting(usize),
    Recovering,
}

impl Accident for FlippedMetadata {
    fn go_on(&mut self, scene: &mut Scene<'_>) -> Result<Progress, String> {
        match *self {
            // The broker needs time to refuse its start before the faults end.
            Self::Waiting if super::LAST_BEGIN_MS < scene.world.now_ms => {
                return Ok(Progress::Over);
            }
            Self::Waiting if !scene.is_whole() => {}
            Self::Waiting if !scene.trouble.may_lose_disk(scene.hosts, scene.world) => {
                return Ok(Progress::Over);
            }
            Self::Waiting => {
                let at = scene
                    .world
                    .random
                    .usize(scene.world.first_voter..scene.hosts.len());
                scene.hosts[at].crash(scene.world.now_ms, false);
                flip(at, scene);
                scene.world.damage.in_metadata_log = Some(at);
                *self = Self::Starting(at);
            }
            Self::Starting(at) => {
                if scene.hosts[at].broker().is_some() || scene.world.lost_disk.is_some() {
                    scene.world.damage.in_metadata_log = None;
                    *self = Self::Recovering;
                }
            }
            Self::Recovering if scene.world.lost_disk.is_some() => return Ok(Progress::Over),
            Self::Recovering => return Ok(scene.recover()),
        }
        Ok(Progress::Alone)
    }
}

fn flip(at: usize, scene: &mut Scene<'_>) {
    let host = &scene.hosts[at];
    let random = &mut scene.world.random;
    let file = random.choice(damage::log_files(host, "__quorum"));
    let file = file.expect("a voter has a segment");
    let content = read_file(host.disk(), &file).expect("the disk has no fault");
    // Zeros follow the last entry.
    let last = content.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let first = match random.u32(..4) {
        0 => last.saturating_sub(40),
        _ => 0,
    };
    let position = random.usize(first..=last);
    let mask = 1 << random.u32(..8);
    let flipped = host.disk().corrupt(&file, position as u64, mask);
    flipped.expect("the file was just read");
    scene.strike(AccidentKind::FlippedMetadata, || {
        let id = at + 1;
        let file = file.display();
        format!("broker {id}, {file}, byte {position} of {last}, mask {mask}")
    });
}
