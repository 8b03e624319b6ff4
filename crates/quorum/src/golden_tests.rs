//! The bytes of the metadata log on disk, compared with files that were written once.
//!
//! `tests/golden/quorum-v1` came from a broker whose log had one voter; its entries still have the
//! leader's node id. `quorum-v2` is the format that this program writes. Never regenerate either of
//! them: a new format gets a new directory.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeMap, fs, path::Path, sync::Arc};

use bytes::Bytes;

use odradek_disk::RealDisk;

use crate::{
    Entry, EntryKind, LogId, Membership, QuorumLog, Snapshot, SnapshotMeta, Vote,
    test_support::{key, members},
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/golden/quorum-v2");

/// This environment variable names a directory. If it is set, the files are written there instead
/// of compared. Use it for the next version.
const WRITE: &str = "ODRADEK_WRITE_GOLDEN_QUORUM";

fn entry(epoch: u64, index: u64, kind: EntryKind, payload: impl Into<Bytes>) -> Entry {
    Entry {
        id: LogId { epoch, index },
        kind,
        payload: payload.into(),
    }
}

/// Everything the format has: every kind of entry, a vote, a truncation, a snapshot, a purge.
fn write(directory: &Path) {
    let mut log = QuorumLog::open(Arc::new(RealDisk), directory, 1024).unwrap();
    let vote = |epoch| Vote {
        epoch,
        voted_for: Some(key(2)),
        committed: epoch == 3,
    };
    log.save_vote(vote(1)).unwrap();
    let joint = Membership {
        configs: vec![[key(1)].into(), [key(1), key(2), key(3)].into()],
        nodes: members(&[key(1), key(2), key(3)]),
    };
    let membership = Bytes::from(joint.encode());
    log.append(&[
        entry(0, 0, EntryKind::Membership, membership.clone()),
        entry(1, 1, EntryKind::Blank, ""),
    ])
    .unwrap();
    for index in 2..8 {
        let payload = format!("entry {index}").repeat(20);
        log.append(&[entry(1, index, EntryKind::Normal, payload)])
            .unwrap();
    }
    log.truncate_after(Some(6)).unwrap();
    log.save_vote(vote(3)).unwrap();
    log.append(&[entry(3, 7, EntryKind::Blank, "")]).unwrap();
    let snapshot = Snapshot {
        meta: SnapshotMeta {
            last: LogId { epoch: 1, index: 4 },
            membership: Some((LogId { epoch: 0, index: 0 }, membership)),
        },
        data: "the state after entry 4".into(),
    };
    log.save_snapshot(&snapshot).unwrap();
    log.purge(snapshot.meta.last).unwrap();
    log.note_committed(LogId { epoch: 3, index: 7 });
    log.write_committed().unwrap();
}

/// Names and bytes of the files in a directory.
fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    let file = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().unwrap();
        (name, fs::read(entry.path()).unwrap())
    };
    entries.map(file).collect()
}

#[test]
fn this_program_still_writes_the_golden_bytes() {
    if let Ok(directory) = std::env::var(WRITE) {
        write(Path::new(&directory));
        return;
    }
    let parent = tempfile::tempdir().unwrap();
    let directory = parent.path().join("quorum");
    write(&directory);
    let written = files(&directory);
    let golden = files(Path::new(GOLDEN));
    assert!(written.keys().eq(golden.keys()), "{written:?}");
    for (name, bytes) in &golden {
        assert!(written[name] == *bytes, "{name} differs");
    }
}
