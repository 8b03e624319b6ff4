//! AlterReplicaLogDirs (KIP-113). A broker has one log directory, so no replica ever moves: the
//! response says whether each replica is in the wanted directory.
//!
//! Kafka's reassignment tool sends this request for each plan with paths, such as its own rollback.

use std::path::Path;

use odradek_protocol::{
    ErrorCode,
    messages::alter_replica_log_dirs::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse},
};

use super::describe_log_dirs::absolute;
use crate::api::{context::RequestContext, error_code};

pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let replicas = &ctx.services.replicas;
    let own = absolute(replicas.log_dir().path());
    let is_offline = replicas.log_dir().health().offline().is_some();
    request.answer(|path, topic, partition| {
        if Path::new(path) != Path::new(&own) {
            ErrorCode::LogDirNotFound
        } else if is_offline {
            ErrorCode::KafkaStorageError
        } else {
            let replica = replicas.replica(topic, partition);
            replica.map_or_else(error_code::of_log_dir_move, |_| ErrorCode::None)
        }
    })
}
