#![allow(clippy::unwrap_used)]

use std::fs;

use tempfile::TempDir;

use super::*;
use crate::disk::RealDisk;

fn content(name: &str, text: &str) -> (TempDir, PathBuf) {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join(name);
    fs::write(&path, text).unwrap();
    (dir, path)
}

#[test]
fn an_offset_checkpoint_reads_as_kafka_writes_it() {
    let (_dir, path) = content("recovery-point", "0\n2\nclicks 11 4711\na-b.c_d 0 0\n");
    let expected = Offsets::from([
        (TopicPartition::new("clicks", 11), 4711),
        (TopicPartition::new("a-b.c_d", 0), 0),
    ]);
    assert_eq!(read_offsets(&RealDisk, &path).unwrap(), expected);
}

#[test]
fn an_offset_checkpoint_is_written_in_kafkas_format_with_a_crc() {
    let (_dir, path) = content(
        "recovery-point",
        "what was there before, and longer than the new",
    );
    let offsets = Offsets::from([(TopicPartition::new("clicks", 3), 12)]);
    write_offsets(&RealDisk, &path, &offsets).unwrap();
    assert_eq!(
        fs::read_to_string(&path).unwrap(),
        "0\n1\nclicks 3 12\n# crc32c 25be4007\n"
    );
    assert_eq!(
        fs::read_dir(path.parent().unwrap()).unwrap().count(),
        1,
        "no temporary file stays"
    );
}

#[test]
fn a_missing_checkpoint_is_empty() {
    let dir = TempDir::new().unwrap();
    assert!(
        read_offsets(&RealDisk, &dir.path().join("none"))
            .unwrap()
            .is_empty()
    );
    assert!(
        read_epochs(&RealDisk, &dir.path().join("none"))
            .unwrap()
            .is_empty()
    );
    assert_eq!(
        PartitionMetadata::read(&RealDisk, dir.path()).unwrap(),
        None
    );
    assert_eq!(
        read_identity(&RealDisk, &dir.path().join("none")).unwrap(),
        None
    );
}

#[test]
fn a_damaged_checkpoint_is_an_error_that_names_the_line() {
    let check = |text: &str, bad_line: usize| {
        let (_dir, path) = content("checkpoint", text);
        match read_offsets(&RealDisk, &path) {
            Err(CheckpointError::Malformed { line, .. }) => assert_eq!(line, bad_line, "{text:?}"),
            other => panic!("{text:?}: {other:?}"),
        }
    };
    check("", 1);
    check("1\n0\n", 1);
    check("0\n", 2);
    check("0\n-1\n", 2);
    check("0\n1\n", 3);
    check("0\n2\nt 0 1\n", 4);
    check("0\n1\nt 0\n", 3);
    check("0\n1\nt 0 1 2\n", 3);
    check("0\n1\nt 0 +1\n", 3);
    check("0\n1\nt 0 99999999999999999999\n", 3);
    check("0\n1\nt 0 1\nt 1 1\n", 4);
    check("\0\0\0\0\0\0\0\0", 1);
}

#[test]
fn a_false_number_of_rows_reserves_no_memory() {
    let (_dir, path) = content("checkpoint", "0\n18446744073709551615\nt 0 1\n");
    assert!(read_offsets(&RealDisk, &path).is_err());
}

#[test]
fn leader_epochs_are_written_in_kafkas_format_with_a_crc() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("leader-epoch-checkpoint");
    let entries = [
        EpochEntry {
            epoch: LeaderEpoch(0),
            start_offset: 0,
        },
        EpochEntry {
            epoch: LeaderEpoch(7),
            start_offset: 1_234_567_890_123,
        },
    ];
    write_epochs(&RealDisk, &path, &entries).unwrap();
    assert_eq!(
        fs::read_to_string(&path).unwrap(),
        "0\n2\n0 0\n7 1234567890123\n# crc32c 5aca3772\n"
    );
    assert_eq!(read_epochs(&RealDisk, &path).unwrap(), entries);
}

#[test]
fn partition_metadata_is_written_as_kafka_reads_it() {
    let dir = TempDir::new().unwrap();
    let metadata = PartitionMetadata {
        topic_id: Uuid::from_u128(1),
    };
    metadata.write(&RealDisk, dir.path()).unwrap();
    let text = fs::read_to_string(dir.path().join("partition.metadata")).unwrap();
    assert_eq!(text, "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ\n");
    assert_eq!(
        PartitionMetadata::read(&RealDisk, dir.path()).unwrap(),
        Some(metadata)
    );
}

#[test]
fn meta_properties_read_as_kafka_writes_them() {
    let (_dir, path) = content(
        "meta.properties",
        "#\n#Sun Nov 22 07:00:00 UTC 2026\ncluster.id=4L6g3nShT-eMCtK--X86sw\n\
         directory.id=AAAAAAAAAAAAAAAAAAAAAQ\nnode.id=3\nversion=1\n",
    );
    let expected = DirIdentity {
        cluster_id: "4L6g3nShT-eMCtK--X86sw".to_owned(),
        node_id: BrokerId(3),
        directory_id: Uuid::from_u128(1),
    };
    assert_eq!(
        read_identity(&RealDisk, &path).unwrap(),
        Some(expected.clone())
    );
    write_identity(&RealDisk, &path, &expected).unwrap();
    assert_eq!(read_identity(&RealDisk, &path).unwrap(), Some(expected));
}

#[test]
fn meta_properties_read_as_editors_save_them() {
    let lines = [
        "\u{feff}version = 1",
        r"cluster.id=a\=b\\c",
        "  node.id: 3 ",
        "directory.id=AAAAAAAAAAAAAAAAAAAAAQ",
    ];
    let expected = Some(DirIdentity {
        cluster_id: r"a=b\c".to_owned(),
        node_id: BrokerId(3),
        directory_id: Uuid::from_u128(1),
    });
    for end in ["\n", "\r\n", "\r"] {
        let (_dir, path) = content("meta.properties", &lines.join(end));
        let found = read_identity(&RealDisk, &path).unwrap();
        assert_eq!(found, expected, "{end:?}");
        write_identity(&RealDisk, &path, &found.unwrap()).unwrap();
        assert_eq!(read_identity(&RealDisk, &path).unwrap(), expected);
    }
}

#[test]
fn damaged_meta_properties_are_an_error() {
    let whole = "version=1\ncluster.id=c\nnode.id=1\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ\n";
    for (from, to) in [
        ("version=1\n", ""),
        ("version=1", "version=0"),
        ("cluster.id=c\n", ""),
        ("node.id=1", "node.id=-1"),
        ("node.id=1", "node.id="),
        ("AQ", ""),
    ] {
        let (_dir, path) = content("meta.properties", &whole.replace(from, to));
        let error = read_identity(&RealDisk, &path).unwrap_err();
        assert!(
            matches!(error, CheckpointError::Malformed { .. }),
            "{from} -> {to}: {error}"
        );
    }
}

#[test]
fn with_a_checksum_no_flipped_bit_and_no_cut_gives_other_offsets() {
    let (_dir, path) = content("log-start", "");
    let offsets = Offsets::from([(TopicPartition::new("clicks", 3), 1250)]);
    write_offsets(&RealDisk, &path, &offsets).unwrap();
    let sound = fs::read(&path).unwrap();
    assert_eq!(read_offsets(&RealDisk, &path).unwrap(), offsets);
    let flipped = (0..sound.len() * 8).map(|bit| {
        let mut bytes = sound.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        bytes
    });
    for bytes in flipped.chain((0..sound.len()).map(|len| sound[..len].to_vec())) {
        fs::write(&path, &bytes).unwrap();
        let read = read_offsets(&RealDisk, &path).ok();
        assert!(read.is_none_or(|it| it == offsets), "{bytes:?}");
    }
}
