//! AlterReplicaLogDirs, byte by byte, because no client of the tests has this API.

use std::io::Write;

use odradek_harness::broker::{Broker, Setup};
use odradek_protocol::ErrorCode;

use crate::{cli::said, raw::wire::Wire};

/// Asks in both versions to move a partition of the topic `t`.
#[track_caller]
fn check(broker: &Broker, path: &str, partition: u8, expected: ErrorCode) {
    let len = u8::try_from(path.len()).unwrap();
    let path = path.as_bytes();
    let compact_len = if len < 127 {
        vec![len + 1]
    } else {
        vec![len + 1, 1]
    };
    let code = &expected.number().to_be_bytes()[..];
    let classic = &[0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1, 0, 0, 0, partition][..];
    let compact = &[2, 2, b't', 2, 0, 0, 0, partition][..];
    let id = &[0, 0, 0, 7][..];
    let throttle = &[0; 4][..];
    let tags = &[0; 3][..];
    let mut wire = Wire::connect(broker);
    for (version, body, response) in [
        (
            1,
            [&[0, 0, 0, 1, 0, len], path, classic].concat(),
            [id, throttle, classic, code].concat(),
        ),
        (
            2,
            [&[0, 2], &compact_len[..], path, compact, tags].concat(),
            [id, &[0], throttle, compact, code, tags].concat(),
        ),
    ] {
        let request = [&[0, 34, 0, version], id, &[255, 255], &body].concat();
        let prefix = u32::try_from(request.len()).unwrap().to_be_bytes();
        wire.stream
            .write_all(&[&prefix[..], &request].concat())
            .unwrap();
        assert_eq!(wire.receive_frame().unwrap(), response, "version {version}");
    }
}

#[test]
fn only_a_move_of_a_replica_into_its_own_directory_succeeds() {
    let broker = Broker::start();
    assert_eq!(said(&broker, "console-producer --topic t", "one\n").0, 0);
    let own = broker.log_dir().display().to_string();
    check(&broker, &own, 0, ErrorCode::None);
    check(&broker, &format!("{own}/"), 0, ErrorCode::None);
    check(&broker, "/other", 0, ErrorCode::LogDirNotFound);
    check(&broker, &own, 9, ErrorCode::UnknownTopicOrPartition);
}

#[test]
fn a_move_needs_an_acl_also_with_the_old_name_of_the_authorizer() {
    let class = "kafka.security.authorizer.AclAuthorizer";
    let broker = Setup::default().set("authorizer.class.name", class).start();
    broker.wait_for_line("ACLs are not taken over");
    check(&broker, "/other", 0, ErrorCode::ClusterAuthorizationFailed);
}
