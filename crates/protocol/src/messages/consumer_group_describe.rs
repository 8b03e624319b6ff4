//! ConsumerGroupDescribe: state and members of groups in which the coordinator assigns the
//! partitions (KIP-848).

use crate::ErrorCode;
use crate::message::message;
use uuid::Uuid;

message! {
    /// The groups to describe.
    pub struct ConsumerGroupDescribeRequest for ConsumerGroupDescribe,
        versions 0..=1, flexible 0..
    {
        /// The groups.
        pub group_ids: Vec<String>;
        /// Whether to return the client's authorized operations for each group (KIP-430).
        pub include_authorized_operations: bool;
    }

    /// The groups.
    pub struct ConsumerGroupDescribeResponse for ConsumerGroupDescribe,
        versions 0..=1, flexible 0..
    {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// One entry for each group of the request.
        pub groups: Vec<DescribedGroup>;
    }

    /// One group.
    pub struct DescribedGroup {
        /// The error code. A group of another type also gives `GroupIdNotFound`.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The group.
        pub group_id: String;
        /// `Empty`, `Assigning`, `Reconciling`, `Stable` or `Dead`.
        pub group_state: String;
        /// Counts changes of the members and their subscriptions.
        pub group_epoch: i32;
        /// The group epoch for which the target assignment was made.
        pub assignment_epoch: i32;
        /// The assignor chosen.
        pub assignor_name: String;
        /// The members.
        pub members: Vec<Member>;
        /// The client's authorized operations on the group, one bit for each; `i32::MIN` if they
        /// were not requested.
        pub authorized_operations: i32 = i32::MIN;
    }

    /// One member.
    pub struct Member {
        /// The member id.
        pub member_id: String;
        /// The `group.instance.id` of a static member, or null (KIP-345).
        pub instance_id: Option<String>;
        /// The member's rack, or null (KIP-881).
        pub rack_id: Option<String>;
        /// The assignment epoch that it has reached.
        pub member_epoch: i32;
        /// The client id.
        pub client_id: String;
        /// The member's address, with a leading slash.
        pub client_host: String;
        /// The topics that it subscribes to by name.
        pub subscribed_topic_names: Vec<String>;
        /// The pattern that it subscribes to, or null.
        pub subscribed_topic_regex: Option<String>;
        /// The current assignment.
        pub assignment: Assignment;
        /// The target assignment.
        pub target_assignment: Assignment;
        /// 1 if the member uses this protocol, 0 if it uses the classic protocol, -1 if unknown.
        pub member_type: i8 = -1, in 1..;
    }

    /// The partitions of a member.
    pub struct Assignment {
        /// The partitions, by topic.
        pub topic_partitions: Vec<TopicPartitions>;
    }

    /// Partitions of one topic.
    pub struct TopicPartitions {
        /// The topic's id.
        pub topic_id: Uuid;
        /// The topic's name.
        pub topic_name: String;
        /// The partitions.
        pub partitions: Vec<i32>;
    }
}
