//! JoinGroup: join a group, or rejoin it, and wait for the next generation.
//!
//! The broker responds when all members have joined or the rebalance timeout has expired. The group
//! leader gets the metadata of all members and assigns the partitions; see
//! [`crate::messages::sync_group`].

use crate::ErrorCode;
use crate::message::message;
use bytes::Bytes;

message! {
    /// A member that wants to be in the next generation.
    pub struct JoinGroupRequest for JoinGroup, versions 0..=9, flexible 6.. {
        /// The group.
        pub group_id: String;
        /// The member counts as dead after this time without a heartbeat, in milliseconds.
        pub session_timeout_ms: i32;
        /// How long the member may take to rejoin in a rebalance, in milliseconds. -1 means the
        /// session timeout, as in version 0.
        pub rebalance_timeout_ms: i32 = -1, in 1..;
        /// The member id from the coordinator, or empty in the first request. From version 4, the
        /// first request gets `MemberIdRequired` and an id to use in the retry (KIP-394).
        pub member_id: String;
        /// The `group.instance.id` that makes this a static member, or null (KIP-345).
        pub group_instance_id: Option<String>, in 5..;
        /// The kind of group: `consumer` for consumers, `connect` for Kafka Connect.
        pub protocol_type: String;
        /// The assignment protocols the member knows, the preferred one first.
        pub protocols: Vec<JoinGroupRequestProtocol>;
        /// Why the member joins, for the broker's log, or null (KIP-800).
        pub reason: Option<String>, in 8..;
    }

    /// An assignment protocol a member knows.
    pub struct JoinGroupRequestProtocol {
        /// The protocol's name, such as `range`.
        pub name: String;
        /// The member's metadata in that protocol, such as its subscription. Opaque to the broker.
        pub metadata: Bytes;
    }

    /// The next generation.
    pub struct JoinGroupResponse for JoinGroup, versions 0..=9, flexible 6.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32, in 2..;
        /// Whether the member is in the generation.
        pub error_code: ErrorCode;
        /// The generation, or -1 after an error.
        pub generation_id: i32 = -1;
        /// The kind of group, or null after an error.
        pub protocol_type: Option<String>, in 7..;
        /// The chosen assignment protocol. After an error it is null, or empty before version 7.
        pub protocol_name: Option<String>, null in 7..;
        /// The member id of the leader.
        pub leader: String;
        /// Whether the leader must skip the assignment, because the current one stays valid
        /// (KIP-814).
        pub skip_assignment: bool, in 9..;
        /// The id of the member that gets this response.
        pub member_id: String;
        /// All members, for the leader; empty for the others.
        pub members: Vec<JoinGroupResponseMember>;
    }

    /// A member of the generation.
    pub struct JoinGroupResponseMember {
        /// The member id.
        pub member_id: String;
        /// The `group.instance.id` of a static member, or null (KIP-345).
        pub group_instance_id: Option<String>, in 5..;
        /// The member's metadata for the chosen protocol.
        pub metadata: Bytes;
    }
}
