//! A Kafka client in Rust, for this broker and for Apache Kafka.
//!
//! - [`producer`]: sends records in batches, and retries until they are acknowledged
//! - [`consumer`]: reads assigned partitions, or shares them in a group; seeks and commits offsets
//! - [`share`]: reads topics as a queue, and acknowledges each record
//! - [`redrive`]: sends dead letters back to their source topic
//! - [`assignors`]: assign partitions to the members of a group
//! - [`admin`]: manages topics and offsets, with typed requests and results
//! - [`cluster`]: the cluster's metadata, and connections to its brokers
//! - [`config`], [`properties`]: configuration with Kafka's key names; unknown keys are refused
//! - `security`: the keys for encryption and login, the same as in Java's client
//! - [`error`]: the errors, and whether a retry helps
//!
//! Everything is asynchronous and runs on the caller's tokio runtime; there is no C library.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use odradek_client::{Admin, ClientConfig, admin::topics::NewTopic};
//!
//! let config = ClientConfig::new(vec!["127.0.0.1:9092".parse()?]);
//! let admin = Admin::new(config);
//! for (name, created) in admin.create_topics(vec![NewTopic::new("orders").partitions(6)]).await? {
//!     println!("{name}: {:?}", created?.id);
//! }
//! # Ok(())
//! # }
//! ```

pub mod admin;
pub mod assignors;
mod by_topic;
mod clock;
pub mod cluster;
pub mod config;
pub mod consumer;
pub mod error;
pub mod producer;
pub mod properties;
pub mod redrive;
mod security;
pub mod share;

pub use admin::Admin;
pub use config::ClientConfig;
pub use consumer::Consumer;
pub use error::Error;
pub use odradek_connection::{Address, CallError, ConnectError, Security};
pub use odradek_protocol::{
    ChangeOutcome, ErrorCode, LeaderEpoch, TopicPartition, Uuid, VersionRange,
    uuid_text::decode as parse_uuid, uuid_text::encode as uuid_text,
};
pub use odradek_security::{mechanism::Mechanism, scram::Hash as ScramHash, secret::Secret};
pub use producer::Producer;
pub use properties::Properties;
pub use share::ShareConsumer;
