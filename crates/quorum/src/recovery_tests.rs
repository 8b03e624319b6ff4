#![allow(clippy::unwrap_used)]

use odradek_disk::memory::{MemoryDisk, crash::Kept};
use uuid::Uuid;

use super::*;

const DIRECTORY: &str = "/data/__quorum";
const LAST: LogId = LogId { epoch: 3, index: 1 };

fn key(node_id: i32) -> ReplicaKey {
    ReplicaKey {
        node_id,
        directory_id: Uuid::from_u128(node_id as u128),
    }
}

/// The disk of the first of `voters`, with one entry besides the membership.
fn disk_of_one_among(voters: i32) -> MemoryDisk {
    let disk = MemoryDisk::with_directory(Path::new("/data")).unwrap();
    let mut log = QuorumLog::open(Arc::new(disk.clone()), Path::new(DIRECTORY), 4096).unwrap();
    let membership = Membership {
        configs: vec![(1..=voters).map(key).collect()],
        nodes: (1..=voters)
            .map(|it| (key(it), it.to_string().into()))
            .collect(),
    };
    let entry = |id, kind, payload| Entry { id, kind, payload };
    let first = LogId { epoch: 0, index: 0 };
    log.save_vote(own_vote(key(1), LAST.epoch)).unwrap();
    log.append(&[
        entry(first, EntryKind::Membership, membership.encode().into()),
        entry(LAST, EntryKind::Normal, "old".into()),
    ])
    .unwrap();
    disk
}

fn read(disk: &MemoryDisk) -> Survivor {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    Survivor::read(&disk, Path::new(DIRECTORY), key(1)).unwrap()
}

fn answer(key: ReplicaKey, last: Option<LogId>, leader: Option<ReplicaKey>) -> Location {
    Location {
        key,
        address: Bytes::new(),
        last,
        leader: leader.map(|it| (it, Bytes::new())),
        is_blank: last.is_none(),
    }
}

#[test]
fn a_recovery_is_refused_while_the_quorum_can_do_without() {
    let new_disk = ReplicaKey {
        directory_id: Uuid::from_u128(99),
        ..key(2)
    };
    let newer = Some(LogId { index: 9, ..LAST });
    for (voters, answers, expected) in [
        (3, vec![], Ok(())),
        (3, vec![answer(new_disk, None, None)], Ok(())),
        (5, vec![answer(key(2), Some(LAST), None)], Ok(())),
        (1, vec![], Ok(())),
        (
            1,
            vec![answer(key(1), Some(LAST), Some(key(1)))],
            Err(Objection::Alone),
        ),
        (
            1,
            vec![answer(key(2), newer, None)],
            Err(Objection::Outdated(2)),
        ),
        (
            3,
            vec![answer(key(2), newer, Some(key(3)))],
            Err(Objection::HasLeader(3)),
        ),
        (
            3,
            vec![answer(key(2), newer, None)],
            Err(Objection::HasMajority(vec![2])),
        ),
        (
            5,
            vec![answer(key(2), newer, None)],
            Err(Objection::Outdated(2)),
        ),
    ] {
        assert_eq!(read(&disk_of_one_among(voters)).judge(&answers), expected);
    }
}

#[test]
fn a_power_loss_during_a_recovery_leaves_the_old_log_or_the_new_one() {
    let disk = disk_of_one_among(3);
    let survivor = read(&disk);
    let began = disk.event_count();
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let kept = survivor.take_over(&shared, Path::new(DIRECTORY), "new".into(), 0);
    let kept = kept.unwrap();
    let mut generations = Vec::new();
    disk.history().for_each_point(None, |point| {
        for fate in [Kept::Whole, Kept::Nothing] {
            if point.events() < began {
                return;
            }
            let disk = point.after_power_loss(|_| fate);
            let found = read(&disk);
            let last = found.last().unwrap();
            generations.push(generation(last.epoch));
            if last == LAST {
                assert_eq!(found.other_voters(), [key(2), key(3)]);
                continue;
            }
            assert!(INDEXES_SKIPPED < last.index && found.other_voters().is_empty());
            assert_eq!(found.membership.nodes[&key(1)], "1");
            assert_eq!(found.snapshot.unwrap().data, "new");
            let old = QuorumLog::open(Arc::new(disk), &kept, 4096).unwrap();
            assert_eq!(old.last(), Some(LAST));
        }
    });
    assert_eq!(
        (generations.first(), generations.last()),
        (Some(&0), Some(&1))
    );
}
