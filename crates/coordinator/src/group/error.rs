//! Errors of group requests.

/// See the module's documentation. `api/error_code.rs` maps them to Kafka's error codes.
#[derive(Debug, Clone, thiserror::Error)]
pub enum GroupError {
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
    /// The members of this coordinator's groups have used up their share of the memory budget.
    #[error("the coordinator has no memory for more members or topics: see memory.budget.bytes")]
    NoMemory,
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
    /// The cluster does not serve this kind of group.
    #[error("{0}")]
    Disabled(&'static str),
    /// The request breaks a rule of the protocol, or a limit.
    #[error("{0}")]
    InvalidRequest(&'static str),
    /// A group id has one kind. The field is that kind.
    #[error("the group is a {0} group")]
    OtherKind(&'static str),
    /// A member of the consumer protocol cannot join this classic group.
    #[error("the classic group cannot become a consumer group while it has members: {0}")]
    NotConvertible(&'static str),
    /// The client must try again.
    #[error("the group is in the middle of another change")]
    Busy,
    /// The member must give up its partitions, and join again.
    #[error("the member epoch is not the epoch that the coordinator gave to the member")]
    FencedEpoch,
    /// The member must try again with the epoch from its next heartbeat.
    #[error("the member epoch is outdated")]
    StaleEpoch,
    /// The member with this instance id has not left.
    #[error("another member still uses the instance id")]
    UnreleasedInstance,
    /// The field lists the assignors of `group.consumer.assignors`.
    #[error("the assignor is not one of: {0}")]
    UnknownAssignor(String),
    /// The field has the pattern and the cause.
    #[error("invalid regular expression {0}")]
    InvalidPattern(String),
    /// The group's state could not be written.
    #[error("store the group")]
    NotStored(#[from] WriteFailure),
}

/// Why a coordinator could not write to its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WriteFailure {
    /// A retry would fail too, on this broker and on any other.
    #[error("the records do not fit into one batch")]
    TooLarge,
    /// The client must look for the coordinator again.
    #[error("this broker cannot write the log any more")]
    Deposed,
    /// The write may still succeed. The client retries on this broker.
    #[error("the log cannot commit records at the moment")]
    Unavailable,
}
