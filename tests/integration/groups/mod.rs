//! The group coordinator of one broker: both group protocols, and committed offsets. `queues` has
//! share groups.

mod classic_protocol;
mod consumer_protocol;
mod librdkafka;
pub(crate) mod offsets;
mod offsets_scale;
