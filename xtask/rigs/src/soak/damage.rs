//! Files of one stopped broker that are corrupt, short, missing or old.
//!
//! The other replicas are intact, so no client may notice, and the broker must repair itself.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use super::{features::Features, plan::Feature, rig::Rig};

const SCRUBS: &str = "odradek_log_scrub_passes_total";

/// An older copy is kept only of files up to this size.
const COPY_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Clone, Copy)]
enum Damage {
    FlippedBit,
    CutShort,
    Missing,
    OlderCopy,
}

/// Damages one file of each partition of a topic, and one checkpoint of the log directory.
pub(super) fn wrong_files(
    rig: &mut Rig<'_>,
    features: &mut Features,
    id: i32,
) -> anyhow::Result<()> {
    features.turn(rig, Feature::Scrub, true)?;
    let data = rig.cluster.data(id)?;
    let topic = rig.plan.topics[rig.random.usize(..rig.plan.topics.len())];
    let older = copies(&candidates(&data, topic));
    rig.pause(1000..3000)?;
    if rig.random.bool() {
        rig.cluster.terminate(id)?;
    } else {
        rig.cluster.kill(id)?;
    }
    for files in candidates(&data, topic) {
        let Some(file) = rig.random.choice(files) else {
            continue;
        };
        let damage = spoil(&file, older.get(&file), &mut rig.random)?;
        let name = file.strip_prefix(&data)?.display();
        rig.monitor.note(format!("{name}: {damage:?}"));
    }
    rig.cluster.spawn(id)?;
    rig.until("the broker has scrubbed its logs", |rig, _| {
        rig.cluster.metric(id, SCRUBS).is_some_and(|it| 0.0 < it)
    })
}

/// The files of each partition of the topic, and then the checkpoints.
fn candidates(data: &Path, topic: &str) -> Vec<Vec<PathBuf>> {
    let partitions = (0..).map(|index| entries(&data.join(format!("{topic}-{index}"))));
    let mut groups: Vec<_> = partitions.take_while(|it| !it.is_empty()).collect();
    let mut checkpoints = entries(data);
    checkpoints.retain(|it| it.to_string_lossy().ends_with("-checkpoint"));
    groups.push(checkpoints);
    groups
}

/// The files of a folder that are not empty, in the order of their names.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|it| it.path()).collect();
    files.retain(|file| file.metadata().is_ok_and(|it| it.is_file() && 0 < it.len()));
    files.sort();
    files
}

/// The broker still runs, so files may be gone.
fn copies(groups: &[Vec<PathBuf>]) -> BTreeMap<PathBuf, Vec<u8>> {
    let is_small = |file: &&PathBuf| file.metadata().is_ok_and(|it| it.len() <= COPY_BYTES_MAX);
    let small = groups.iter().flatten().filter(is_small);
    small
        .filter_map(|file| Some((file.clone(), fs::read(file).ok()?)))
        .collect()
}

fn spoil(file: &Path, older: Option<&Vec<u8>>, random: &mut fastrand::Rng) -> io::Result<Damage> {
    let mut bytes = fs::read(file)?;
    let position = random.usize(..bytes.len());
    match (random.u8(..4), older) {
        (0, Some(older)) => fs::write(file, older).map(|()| Damage::OlderCopy),
        (1, _) => fs::remove_file(file).map(|()| Damage::Missing),
        (2, _) => fs::write(file, &bytes[..position]).map(|()| Damage::CutShort),
        _ => {
            bytes[position] ^= 1 << random.u8(..8);
            fs::write(file, bytes).map(|()| Damage::FlippedBit)
        }
    }
}
