//! Errors of group requests, in the terms of the classic group protocol.

use crate::coordinator::state_log::StateLogError;

/// See the module's documentation. `api/error_code.rs` maps them to Kafka's error codes.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum GroupError {
    /// This broker does not lead the group's partition of `__consumer_offsets`.
    #[error("another broker coordinates the group")]
    NotCoordinator,
    /// That partition is still being replayed.
    #[error("the group is still being loaded")]
    Loading,
    /// The group id is empty, and the request needs one.
    #[error("the group id is empty")]
    InvalidGroupId,
    /// Outside `group.min.session.timeout.ms` to `group.max.session.timeout.ms`.
    #[error("the session timeout is not allowed")]
    InvalidSessionTimeout,
    /// There is no such group.
    #[error("the group does not exist")]
    NotFound,
    /// Only a group without members can be deleted.
    #[error("the group has members")]
    NotEmpty,
    /// The group already has `group.max.size` members.
    #[error("the group is full")]
    Full,
    /// The member has got its id, and must join again with it (KIP-394).
    #[error("the member must join again with the id that it got")]
    MemberIdRequired,
    /// The group has no member with this member id or instance id.
    #[error("the member is not in the group")]
    UnknownMember,
    /// Another member has taken over the instance id (KIP-345).
    #[error("another member has taken over the instance id")]
    FencedInstance,
    /// The member is in another generation.
    #[error("the generation is not the current generation of the group")]
    IllegalGeneration,
    /// The member must join again.
    #[error("the group is rebalancing")]
    RebalanceInProgress,
    /// The member has another protocol type, or no protocol that all other members support.
    #[error("the member's protocols do not match those of the group")]
    InconsistentProtocol,
    /// The group's state could not be written.
    #[error("store the group")]
    NotStored(#[from] StateLogError),
}
