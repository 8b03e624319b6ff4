//! AlterReplicaLogDirs (KIP-113). A broker has one log directory, so no replica ever moves: the
//! response says whether each replica is in the wanted directory.
//!
//! Kafka's reassignment tool sends this request for each plan with paths, such as its own rollback.

use std::path::Path;

use odradek_protocol::{
    ErrorCode,
    messages::alter_replica_log_dirs::{
        AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
        AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
    },
};

use super::describe_log_dirs::absolute;
use crate::api::{authorize, context::RequestContext, error_code};

pub(in crate::api) fn handle(
    ctx: &RequestContext,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let is_allowed = authorize::may_alter_cluster(ctx);
    let replicas = &ctx.services.replicas;
    let own = absolute(replicas.log_dir().path());
    let is_offline = replicas.log_dir().health().offline().is_some();
    let mut response = AlterReplicaLogDirsResponse::default();
    for dir in request.dirs {
        let refusal = if !is_allowed {
            Some(ErrorCode::ClusterAuthorizationFailed)
        } else if Path::new(&dir.path) != Path::new(&own) {
            Some(ErrorCode::LogDirNotFound)
        } else {
            is_offline.then_some(ErrorCode::KafkaStorageError)
        };
        for topic in dir.topics {
            let partitions = topic.partitions.iter().map(|&partition_index| {
                let absence = || replicas.replica(&topic.name, partition_index).err();
                let error = refusal.or_else(|| absence().map(error_code::of_log_dir_move));
                AlterReplicaLogDirPartitionResult {
                    partition_index,
                    error_code: error.unwrap_or(ErrorCode::None),
                }
            });
            response.results.push(AlterReplicaLogDirTopicResult {
                partitions: partitions.collect(),
                topic_name: topic.name,
            });
        }
    }
    response
}
