//! The requests that only other brokers send.

pub(super) mod allocate_producer_ids;
pub(super) mod alter_partition;
pub(super) mod alter_tier;
pub(super) mod broker_document;
pub(super) mod broker_heartbeat;
pub(super) mod broker_registration;
pub(super) mod envelope;
pub(super) mod metadata_log;
pub(super) mod peer_hello;
pub(super) mod quorum_message;
