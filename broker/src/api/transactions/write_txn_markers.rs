//! WriteTxnMarkers: tells partition leaders how transactions ended. The sender is a transaction
//! coordinator, or an administrator who ends a hanging transaction.

use std::sync::Arc;

use odradek_coordinator::{
    connection_order::OldConnection,
    transaction::{ProducerIdentity, TransactionVersion},
};
use odradek_protocol::{
    ErrorCode, TopicPartition,
    messages::write_txn_markers::{
        WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
        WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
    },
    records::control::TransactionOutcome,
};

use crate::{
    api::{context::RequestContext, error_code},
    coordinator::transaction::leader::EndOfTransaction,
    diagnostics::error_chain::ErrorChain,
};

/// Writes markers, and answers when every in-sync replica has them.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: WriteTxnMarkersRequest,
) -> Result<WriteTxnMarkersResponse, OldConnection> {
    let writer = ctx.services.transactions.marker_writer();
    // Only a coordinator is sure to send its marker again after a closed connection.
    let sender = ctx.connection.broker.get().map(|_| ctx.connection.order());
    // Start all writes before waiting for the first one.
    let started = request.markers.into_iter().map(|marker| {
        let end = end_of(&marker);
        let topics = marker.topics.into_iter().map(|topic| {
            let name: Arc<str> = topic.name.into();
            let partitions = topic.partition_indexes.into_iter().map(|index| {
                let partition = TopicPartition::new(Arc::clone(&name), index);
                Ok((writer.write_from(sender, &partition, &end)?, partition))
            });
            let partitions: Result<Vec<_>, OldConnection> = partitions.collect();
            Ok((name.to_string(), partitions?))
        });
        let topics: Result<Vec<_>, OldConnection> = topics.collect();
        Ok((marker.producer_id, topics?))
    });
    let started = started.collect::<Result<Vec<_>, OldConnection>>()?;
    let mut markers = Vec::with_capacity(started.len());
    for (producer_id, topics) in started {
        let mut result = WritableTxnMarkerResult {
            producer_id,
            topics: Vec::with_capacity(topics.len()),
        };
        for (name, writing) in topics {
            let mut partitions = Vec::with_capacity(writing.len());
            for (written, partition) in writing {
                let error_code = match written.await {
                    Ok(()) => ErrorCode::None,
                    Err(error) => {
                        tracing::debug!(
                            %partition,
                            error = %ErrorChain(&error),
                            "marker not written"
                        );
                        error_code::of_marker(&error)
                    }
                };
                partitions.push(WritableTxnMarkerPartitionResult {
                    partition_index: partition.partition,
                    error_code,
                });
            }
            result
                .topics
                .push(WritableTxnMarkerTopicResult { name, partitions });
        }
        markers.push(result);
    }
    Ok(WriteTxnMarkersResponse { markers })
}

fn end_of(marker: &WritableTxnMarker) -> EndOfTransaction {
    EndOfTransaction {
        producer: ProducerIdentity {
            id: marker.producer_id,
            epoch: marker.producer_epoch,
        },
        outcome: if marker.transaction_result {
            TransactionOutcome::Commit
        } else {
            TransactionOutcome::Abort
        },
        participants: marker.participants.clone(),
        coordinator_epoch: marker.coordinator_epoch,
        version: if 2 <= marker.transaction_version {
            TransactionVersion::Newer
        } else {
            TransactionVersion::Older
        },
    }
}
