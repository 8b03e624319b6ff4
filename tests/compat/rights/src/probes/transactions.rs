//! Requests about transactions. They have the wrong producer id, so none opens a transaction.

use odradek_protocol::messages::{
    add_offsets_to_txn::AddOffsetsToTxnRequest,
    add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
    describe_transactions::DescribeTransactionsRequest,
    end_txn::EndTxnRequest,
    init_producer_id::InitProducerIdRequest,
    list_transactions::ListTransactionsRequest,
    txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    },
    write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest},
};

use super::{CLUSTER, GROUP, TOPIC, TRANSACTION, probes, text};

const PRODUCER_ID: i64 = 1 << 40;

probes! {
    "InitProducerId", [TOPIC, CLUSTER], []: InitProducerIdRequest {
        transaction_timeout_ms: 1000,
        ..Default::default()
    };
    "InitProducerId of a transaction", [TRANSACTION], []: InitProducerIdRequest {
        transactional_id: Some(text("transaction")),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    "AddPartitionsToTxn", [TRANSACTION], [], up to 3: add_partition();
    "AddPartitionsToTxn with the id", [TOPIC], [TRANSACTION], up to 3: add_partition();
    "AddOffsetsToTxn", [TRANSACTION], []: add_offsets();
    "AddOffsetsToTxn with the id", [GROUP], [TRANSACTION]: add_offsets();
    "TxnOffsetCommit", [TRANSACTION], [], up to 5: commit();
    "TxnOffsetCommit with the id", [GROUP], [TRANSACTION], up to 5: commit();
    "TxnOffsetCommit with id and group", [TOPIC], [TRANSACTION, GROUP], up to 5: commit();
    "EndTxn", [TRANSACTION], []: EndTxnRequest {
        transactional_id: text("transaction"),
        producer_id: PRODUCER_ID,
        ..Default::default()
    };
    "WriteTxnMarkers", [CLUSTER], []: WriteTxnMarkersRequest {
        markers: vec![WritableTxnMarker {
            topics: vec![WritableTxnMarkerTopic {
                name: text("missing"),
                partition_indexes: vec![0],
            }],
            ..Default::default()
        }],
    };
    "DescribeTransactions", [TRANSACTION], []: DescribeTransactionsRequest {
        transactional_ids: vec![text("transaction")],
    };
    "ListTransactions", [TRANSACTION, CLUSTER], []: ListTransactionsRequest::default()
        => |it| it.transaction_states.len();
}

fn add_partition() -> AddPartitionsToTxnRequest {
    AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: text("transaction"),
        v3_and_below_producer_id: PRODUCER_ID,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: text("topic"),
            partitions: vec![0],
        }],
        ..Default::default()
    }
}

fn add_offsets() -> AddOffsetsToTxnRequest {
    AddOffsetsToTxnRequest {
        transactional_id: text("transaction"),
        producer_id: PRODUCER_ID,
        producer_epoch: 0,
        group_id: text("group"),
    }
}

fn commit() -> TxnOffsetCommitRequest {
    TxnOffsetCommitRequest {
        transactional_id: text("transaction"),
        group_id: text("group"),
        producer_id: PRODUCER_ID,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: text("topic"),
            partitions: vec![TxnOffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    }
}
