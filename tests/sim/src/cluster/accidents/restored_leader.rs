//! All brokers go down together, and the volume of a leader comes back from a snapshot. The other
//! brokers keep all their records. The machines reboot, or only the processes start again.

use super::{Accident, Progress, Scene, restored_volume::Snapshot};
use crate::{faults::AccidentKind, invariants::reported_losses::Losable};

/// See the module's documentation. The snapshot is gone once it is restored.
#[derive(Debug)]
pub(super) struct RestoredLeader(Option<Snapshot>);

impl RestoredLeader {
    pub(super) fn begin(scene: &mut Scene<'_>) -> Option<Self> {
        let host = scene.any_leader()?;
        Some(Self(Some(Snapshot::take(host, scene)?)))
    }
}

impl Accident for RestoredLeader {
    fn go_on(&mut self, scene: &mut Scene<'_>) -> Result<Progress, String> {
        if let Some(progress) = self.0.as_ref().and_then(|it| it.waits(scene)) {
            return Ok(progress);
        }
        if let Some(snapshot) = self.0.take() {
            let world = &mut *scene.world;
            world.unclean.note_restore(snapshot.host, &world.metadata);
            world.losable = Losable::Commits;
            scene.strike(AccidentKind::RestoredLeader, || {
                format!("broker {}", snapshot.host + 1)
            });
            for (at, host) in scene.hosts.iter_mut().enumerate() {
                let disk = if at == snapshot.host {
                    snapshot.disk.clone()
                } else {
                    host.snapshot(snapshot.reboots)
                };
                host.restore(scene.world.now_ms, disk);
            }
        }
        Ok(scene.recover())
    }
}
