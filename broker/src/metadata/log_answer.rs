//! The controller's responses to brokers that read its metadata log. `log_copy` is the other side.

use std::time::Duration;

use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::metadata_log::{MetadataLogRequest, MetadataLogResponse},
};
use odradek_quorum::{Committed, Quorum};
use tokio::time::timeout;

use crate::peer::quorum_messages::{decode_id, encode_chunk, encode_entry};

/// If a voter has had no leader for this time, it sends its readers to other controllers. An
/// election takes less than half a second.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Answers with entries, or with a part of the newest snapshot if the log no longer has the
/// entries. `voter` is `None` if this broker does not vote. `witness` is the reader, if its
/// position can prove that this voter was restored. Cancellation safe.
pub(crate) async fn answer(
    voter: Option<&Quorum>,
    witness: Option<BrokerId>,
    request: &MetadataLogRequest,
) -> MetadataLogResponse {
    let Some(voter) = voter else {
        return refused(ErrorCode::NotLeaderOrFollower);
    };
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0);
    if let Some(last) = decode_id(&request.snapshot) {
        let position = request.snapshot_position.max(0).cast_unsigned();
        let chunk = voter
            .committed()
            .read_snapshot(Some(last), position, bytes_max);
        return match chunk {
            Some(chunk) => MetadataLogResponse {
                snapshot: encode_chunk(chunk),
                ..known(voter)
            },
            None => refused(ErrorCode::SnapshotNotFound),
        };
    }
    let from = request.start_index.max(0).cast_unsigned();
    if let Some(reader) = witness {
        voter.check_witness(reader.0, from).await;
    }
    let wait = Duration::from_millis(request.max_wait_ms.max(0).unsigned_abs().into());
    match timeout(wait, voter.committed().read(from, bytes_max)).await {
        Ok(Ok(Committed::Entries { entries, .. })) => MetadataLogResponse {
            entries: entries.into_iter().map(encode_entry).collect(),
            ..known(voter)
        },
        Ok(Ok(Committed::Snapshot(_))) => match voter.committed().read_snapshot(None, 0, bytes_max)
        {
            Some(chunk) => MetadataLogResponse {
                snapshot: encode_chunk(chunk),
                ..known(voter)
            },
            None => refused(ErrorCode::SnapshotNotFound),
        },
        // Other controllers may have newer entries, so the reader must not wait here.
        Err(_)
            if !voter.view().is_in_touch(SILENCE_MAX)
                || voter.view().is_out_of_space()
                || voter.committed().end() < from =>
        {
            refused(ErrorCode::NotLeaderOrFollower)
        }
        Err(_) => known(voter),
        Ok(Err(_)) => refused(ErrorCode::NotLeaderOrFollower),
    }
}

/// An answer without entries: the leader, its epoch and the end of the log.
fn known(voter: &Quorum) -> MetadataLogResponse {
    let status = voter.view().status();
    MetadataLogResponse {
        controller_id: status.leader.map_or(-1, |leader| leader.node_id),
        controller_epoch: status.epoch.cast_signed(),
        high_watermark: status.high_watermark.cast_signed(),
        ..Default::default()
    }
}

/// An answer with nothing but this error.
pub(crate) fn refused(error_code: ErrorCode) -> MetadataLogResponse {
    MetadataLogResponse {
        error_code,
        ..Default::default()
    }
}
