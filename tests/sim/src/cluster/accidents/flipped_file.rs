//! One bit changes in each of some files that have no records, and the broker starts again.

use std::path::{Path, PathBuf};

use odradek_disk::{Disk, read_file};

use super::{Accident, Progress, Scene};
use crate::{faults::AccidentKind, host::DATA_FOLDER};

/// The ends of the names of the files.
const KINDS: [&str; 7] = [
    ".index",
    ".timeindex",
    ".txnindex",
    ".txncrc",
    ".snapshot",
    "-checkpoint",
    "partition.metadata",
];
/// A time index ends with a timestamp and an offset. This byte of them is worth 35 years.
const AGE_FROM_END: usize = 10;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct FlippedFile {
    host: usize,
    is_clean: bool,
    has_struck: bool,
}

impl FlippedFile {
    pub(super) fn begin(scene: &mut Scene<'_>) -> Self {
        Self {
            host: scene.any_leader().unwrap_or(0),
            is_clean: scene.world.random.bool(),
            has_struck: false,
        }
    }
}

impl Accident for FlippedFile {
    fn go_on(&mut self, scene: &mut Scene<'_>) -> Result<Progress, String> {
        if self.has_struck {
            scene.hosts[self.host].note_damage();
            return Ok(scene.recover());
        }
        if !scene.bring_down(self.host, self.is_clean) {
            return Ok(Progress::Alone);
        }
        self.has_struck = true;
        let disk = scene.hosts[self.host].disk();
        let random = &mut scene.world.random;
        let kind = KINDS[random.usize(..KINDS.len())];
        let mut flipped = Vec::new();
        for file in files(disk, Path::new(DATA_FOLDER)) {
            let len = read_file(disk, &file).map_or(0, |it| it.len());
            if len == 0 || !file.to_string_lossy().ends_with(kind) {
                continue;
            }
            let (byte, mask) = if random.bool() {
                (len.saturating_sub(AGE_FROM_END), 1)
            } else {
                (random.usize(..len), 1 << random.u32(..8))
            };
            disk.corrupt(&file, byte as u64, mask)
                .expect("the file was just read");
            flipped.push((file, byte, mask));
        }
        scene.strike(AccidentKind::FlippedFile, || {
            format!("broker {}: {flipped:?}", self.host + 1)
        });
        Ok(Progress::Alone)
    }
}

/// All files below `folder`, except those of the metadata log.
fn files(disk: &dyn Disk, folder: &Path) -> Vec<PathBuf> {
    let entries = disk.list(folder).unwrap_or_default().into_iter();
    let paths = entries
        .filter(|it| it.name != "__quorum")
        .map(|it| folder.join(it.name));
    let with_content = |path: PathBuf| [files(disk, &path), vec![path]].concat();
    paths.flat_map(with_content).collect()
}
