//! The records and the offsets of share groups.
//!
//! Beside the handlers:
//! - [`share_request`]: the common parts of ShareFetch and ShareAcknowledge.

pub(super) mod share_acknowledge;
pub(super) mod share_fetch;
pub(super) mod share_group_offsets;
pub(super) mod share_group_state;
pub(super) mod share_request;
