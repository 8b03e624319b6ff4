//! The interface to the broker that runs the console.
//!
//! The broker supplies only what Kafka's protocol cannot. It does not check rights for these
//! calls: the console asks [`Broker::allows`] first.

use std::{pin::Pin, sync::Arc};

use odradek_admin_api::lost_records::LossReport;
use odradek_client::{ChangeOutcome, Mechanism, Uuid};
use odradek_connection::schema_registry::RegistrySettings;
use odradek_protocol::acl::{Operation, ResourceType};
use serde::{Deserialize, Serialize};

/// A boxed future. It runs on the console's thread, and may be dropped at any `.await`.
pub type Soon<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The broker, as the console sees it. No function may block.
pub trait Broker: Send + Sync + 'static {
    /// A document of the admin port, from the broker that has it. `None` if there is no such broker
    /// or group. The error is a sentence for people.
    fn document(&self, document: Document) -> Soon<Result<Option<serde_json::Value>, String>>;

    /// The samples of the last 15 minutes of any broker of the cluster, the oldest first.
    fn samples(&self, broker: i32) -> Soon<Result<Vec<Sample>, String>>;

    /// The authorizer's decision for a principal such as `User:alice` and its sorted groups. Always
    /// true without an authorizer. The question is neither logged nor counted as a denial.
    fn allows(
        &self,
        principal: &str,
        groups: &[String],
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> bool;

    /// Whether there is a topic, other than an internal one, that the principal may not describe.
    fn hides_topics(&self, principal: &str, groups: &[String]) -> bool;

    /// The topic with this name in the metadata of this broker.
    fn topic(&self, name: &str) -> Option<TopicRules>;

    /// The size of the ISR that `acks=all` needs in a partition with this many replicas.
    fn isr_needed(&self, topic: &str, replicas: usize) -> usize;

    /// Whether this broker reaches no controller, so that its metadata may be out of date.
    fn lacks_quorum(&self) -> bool;

    /// Whether some groups have no coordinator, so that no broker lists them.
    fn lacks_coordinators(&self) -> bool;

    /// The same for transactional ids.
    fn lacks_transaction_coordinators(&self) -> bool;

    /// The reports of lost records that nobody has dismissed, for all topics.
    fn loss_reports(&self) -> Vec<LossReport>;

    /// Whether the metadata of this broker has a mirror.
    fn has_mirrors(&self) -> bool;

    /// Whether the topic has `errors.deadletterqueue.group.enable=true`.
    fn takes_dead_letters(&self, topic: &str) -> bool;

    /// Whether an ACL with a host other than `*` applies to the principal or one of its groups.
    /// Asked for each request.
    fn has_host_rule(&self, principal: &str, groups: &[String]) -> bool;

    /// Whether the user has a SCRAM credential for the mechanism with this number.
    fn has_credential(&self, user: &str, mechanism: i8) -> bool;

    /// Whether any listener of this broker offers the mechanism.
    fn offers(&self, mechanism: Mechanism) -> bool;

    /// Whether this broker logs in to other nodes as this SCRAM user.
    fn logs_in_as(&self, user: &str) -> bool;

    /// The principal and the sorted groups that the Kafka listener gives to an OAUTHBEARER token.
    /// `None` if the listener refuses the token.
    fn principal_of_token(&self, token: &str) -> Option<(String, Vec<String>)>;

    /// Changes the state of a broker. The change continues if the future is dropped. The error has
    /// a sentence for people.
    fn change_duty(
        &self,
        by: Visitor<'_>,
        broker: i32,
        change: DutyChange,
    ) -> Soon<Result<(), (ChangeOutcome, String)>>;

    /// Records a login in the audit log.
    fn record_login(&self, by: Visitor<'_>, failure: Option<&str>);

    /// Records a request that the console has refused without asking a Kafka listener.
    fn record_denial(&self, by: Visitor<'_>, missing: &Right);

    /// The current certificate of the console's port. `None`, always, for plain HTTP.
    fn server_tls(&self) -> Option<Arc<rustls::ServerConfig>>;

    /// The trusted certificates for the Kafka listener, without a client certificate. `None` if
    /// that listener has no TLS.
    fn kafka_tls(&self) -> Option<Arc<rustls::ClientConfig>>;

    /// `console.schema.registry.*`. Asked once.
    fn schema_registry(&self) -> Option<RegistrySettings>;
}

/// A person, for the audit log.
#[derive(Debug, Clone, Copy)]
pub struct Visitor<'a> {
    /// Such as `User:alice`.
    pub principal: &'a str,
    /// Such as `Group:ops`.
    pub groups: &'a [String],
    /// The address of the browser, or of a proxy.
    pub address: std::net::IpAddr,
}

/// The identity of a topic, and the records that it takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicRules {
    /// A topic that is created again has another id.
    pub id: Uuid,
    /// `max.message.bytes`.
    pub batch_bytes_max: usize,
    /// Whether each record needs a key.
    pub is_compacted: bool,
}

/// An operation on a resource.
pub type Right = (Operation, ResourceType, String);

/// A document of the admin port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Document {
    /// `/v1/cluster`.
    Cluster,
    /// `/v1/broker` of this broker.
    Status(i32),
    /// The busiest topics and clients of this broker. The admin port has them as metrics.
    Traffic(i32),
    /// `/v1/zones` of this broker.
    Zones(i32),
    /// `/v1/brokers/{id}`.
    Duty(i32),
    /// `/v1/brokers/{id}/recovery`.
    Recovery(i32),
    /// `/v1/restart-safety?broker={id}`.
    RestartSafety(i32),
    /// `/v1/groups/{id}` of the group's coordinator.
    Group(String),
    /// `/v1/why-denied` with this query string. The error says how to write the query.
    WhyDenied(String),
}

/// The changes of a broker's state that the console offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DutyChange {
    /// The broker gets no new replicas.
    Cordon,
    /// Other brokers also lead its partitions.
    Drain,
    /// The broker returns to normal service.
    Undrain,
}

/// The load of one broker since its previous sample. Samples are about ten seconds apart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sample {
    /// The end of the interval, in milliseconds since 1970.
    pub at_ms: i64,
    /// Bytes from producers.
    pub bytes_in_per_second: f64,
    /// Bytes to consumers.
    pub bytes_out_per_second: f64,
    /// The median duration of produce requests. `None` if there was no request.
    pub produce_p50_ms: Option<f64>,
    /// The 99th percentile of the same durations.
    pub produce_p99_ms: Option<f64>,
    /// The total lag of the groups that this broker coordinates. `None` unless all is known.
    pub lag: Option<f64>,
    /// The part of that lag that is known.
    pub lag_at_least: Option<f64>,
}
