//! The Metadata request with which a tool asks whether a broker's answers may be out of date.
//!
//! Brokers of c5e893fb look for the tag only in version 9, so both messages have a type with that
//! version alone. Kafka ignores the tag.

use crate::message::message;
use crate::messages::metadata::{
    MetadataRequestTopic, MetadataResponseBroker, MetadataResponseTopic,
};

message! {
    /// A Metadata request for no topic.
    pub struct OutagesRequest for Metadata, versions 9..=9, flexible 9.. {
        /// Empty.
        pub topics: Vec<MetadataRequestTopic>;
        /// As in a usual request.
        pub allow_auto_topic_creation: bool;
        /// As in a usual request.
        pub include_cluster_authorized_operations: bool;
        /// As in a usual request.
        pub include_topic_authorized_operations: bool;
        /// Asks for the tagged fields of the response, in place of the others.
        pub with_outages: bool, tag 20001 in 9..;
    }

    /// Only Kafka fills in the fields without a tag.
    pub struct OutagesResponse for Metadata, versions 9..=9, flexible 9.. {
        /// As in a usual response.
        pub throttle_time_ms: i32;
        /// As in a usual response.
        pub brokers: Vec<MetadataResponseBroker>;
        /// As in a usual response.
        pub cluster_id: Option<String>;
        /// As in a usual response.
        pub controller_id: i32 = -1;
        /// As in a usual response.
        pub topics: Vec<MetadataResponseTopic>;
        /// As in a usual response.
        pub cluster_authorized_operations: i32 = i32::MIN;
        /// The broker reaches no controller, so its metadata may be out of date.
        pub lacks_quorum: bool, tag 20001 in 9..;
        /// Some groups have no coordinator, so no broker lists them.
        pub lacks_coordinators: bool, tag 20002 in 9..;
    }
}
