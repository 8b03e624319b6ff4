//! The keys that the broker obeys, in the order of a typical `server.properties`.
//!
//! If a default differs from Kafka's, the key's text says so.

mod audit;
mod console;
mod consumer_groups;
mod log;
mod mirror;
mod monitoring;
mod quotas;
mod relay;
mod replication;
mod schema_registry;
mod security;
mod share_groups;
mod tier;
mod topic_policy;
mod transactions;

use super::{Key, Kind};

const POSITIVE: Kind = Kind::Int(1, i32::MAX);
const COUNT: Kind = Kind::Int(0, i32::MAX);
const LONG: Kind = Kind::Long(i64::MIN, i64::MAX);
const DURATION_MS: Kind = Kind::Long(0, i64::MAX);
const PERIOD_MS: Kind = Kind::Long(1, i64::MAX);

/// The smallest segment Kafka 4 accepts (KIP-1030).
const SEGMENT_BYTES: Kind = Kind::Int(1024 * 1024, i32::MAX);

const fn key(
    name: &'static str,
    kind: Kind,
    default: Option<&'static str>,
    doc: &'static str,
) -> Key {
    Key::effective(name, kind, default, doc)
}

/// The keys under the headings of the documentation.
pub const SECTIONS: &[(&str, &[Key])] = &[
    ("Node identity", IDENTITY),
    ("Listeners", LISTENERS),
    ("TLS, SASL and ACLs", security::KEYS),
    ("The web console", console::KEYS),
    ("The schema registry", schema_registry::KEYS),
    ("Audit log", audit::KEYS),
    ("Monitoring", monitoring::KEYS),
    ("Sockets, threads and memory", RESOURCES),
    ("Heartbeats and leader balance", CLUSTER),
    ("Topics", TOPICS),
    ("Topic policies", topic_policy::KEYS),
    ("The log", log::KEYS),
    ("Tiered storage and the backup", tier::KEYS),
    ("Mirrors", mirror::KEYS),
    ("Producers and consumers", CLIENTS),
    ("Quotas", quotas::KEYS),
    ("Replicas", replication::KEYS),
    ("Replication through a bucket", relay::KEYS),
    ("Consumer groups", GROUPS),
    ("Groups with the consumer protocol", consumer_groups::KEYS),
    ("Share groups", share_groups::KEYS),
    ("Committed offsets", OFFSETS),
    ("Transactions", transactions::KEYS),
];

/// Whether a value outside the key's range is only a warning. Released brokers start with any
/// number for these keys, and an upgrade must not stop them.
pub(crate) fn has_lenient_range(name: &str) -> bool {
    let mut keys = consumer_groups::KEYS.iter().chain(share_groups::KEYS);
    keys.any(|key| key.name == name)
}

const IDENTITY: &[Key] = &[
    key(
        "node.id",
        COUNT,
        Some("1"),
        "The id of this node, for clients and other nodes. It is stored in the log directory, and \
         the broker refuses the directory of another node. Kafka has no default.",
    ),
    key(
        "broker.id",
        Kind::Int(-1, i32::MAX),
        Some("-1"),
        "The older name of `node.id`. If both are set, they must be equal. `-1` means unset.",
    ),
    key(
        "process.roles",
        Kind::ChoiceList(&["broker", "controller"]),
        Some("broker,controller"),
        "The roles of this process. A `controller` votes in the metadata quorum. A process that is \
         only a `broker` reads the metadata from the controllers. One that is only a \
         `controller` has no partitions and no clients. Kafka has no default.",
    ),
    key(
        "broker.rack",
        Kind::Text,
        None,
        "The rack or zone of this node. Clients get it in Metadata responses.",
    ),
];

const LISTENERS: &[Key] = &[
    key(
        "listeners",
        Kind::List,
        Some("PLAINTEXT://127.0.0.1:9092"),
        "The addresses the broker listens on, as `NAME://host:port`. An empty host or `0.0.0.0` \
         means every interface, and `0.0.0.0` needs `advertised.listeners`. Port `0` takes any \
         free port. Kafka's default is every interface.",
    )
    .while_running(),
    key(
        "advertised.listeners",
        Kind::List,
        None,
        "The addresses that clients are told to connect to, as `NAME://host:port`. Each belongs to \
         the listener with the same name. If unset, the addresses of `listeners` are used. A \
         listener on port `0` then advertises its actual port. An empty host stands for the name \
         of this machine, or for the address of a listener on loopback.",
    )
    .while_running(),
    key(
        "listener.security.protocol.map",
        Kind::Text,
        Some(
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
        ),
        "The security protocol of each listener name, as `NAME:PROTOCOL`: `PLAINTEXT`, `SSL`, \
         `SASL_PLAINTEXT` or `SASL_SSL`.",
    )
    .while_running(),
    key(
        "inter.broker.listener.name",
        Kind::Text,
        None,
        "The listener for connections between brokers. If unset, brokers use the first listener \
         whose protocol is `security.inter.broker.protocol`. With `KAFKA_LISTENERS` they prefer \
         the listener that has the name of this protocol, as Apache Kafka does.",
    ),
    key(
        "security.inter.broker.protocol",
        Kind::Choice(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),
        Some("PLAINTEXT"),
        "Selects the inter-broker listener by its security protocol. Do not set it together with \
         `inter.broker.listener.name`.",
    ),
    key(
        "controller.listener.names",
        Kind::List,
        Some("CONTROLLER"),
        "The listeners reserved for the metadata quorum. The first of them in `listeners` is used. \
         Kafka has no default.",
    ),
    key(
        "controller.quorum.bootstrap.servers",
        Kind::List,
        Some(""),
        "The nodes of the metadata quorum, as `host:port` of their controller listeners. With \
         several nodes, format the log directory before the first start (`kafka-storage.sh \
         format`). Formatting sets the voters. A broker that does not vote finds the controllers \
         at these addresses, and at least one must answer.",
    ),
    key(
        "controller.quorum.voters",
        Kind::List,
        Some(""),
        "The voters of a static quorum, as `id@host:port`. Their log directories are formatted \
         with only the cluster id. The addresses also serve as \
         `controller.quorum.bootstrap.servers`.",
    ),
    key(
        "admin.listener",
        Kind::Text,
        Some("127.0.0.1:9644"),
        "Odradek only: `host:port` of the HTTP admin port (`/livez`, `/readyz`, `/metrics`, \
         `/v1/broker`, `/v1/brokers/{id}`, `/v1/cluster`, `/v1/restart-safety`, \
         `/v1/groups/{id}`). Port `0` takes any free port. An empty value disables the admin port. \
         A controller-only node has the default port `9643`.",
    ),
    key(
        "admin.token.file",
        Kind::Text,
        None,
        "Odradek only: a file with the secret of the admin port. Requests that change something \
         must send it as `Authorization: Bearer SECRET`. Without this file, only programs on the \
         same machine can make changes, and only if the port listens on loopback. If clients \
         must log in, or with an authorizer, every path except `/livez`, `/readyz` and `/metrics` \
         needs the secret, also for reading.",
    ),
    key(
        "admin.anonymous",
        Kind::Boolean,
        Some("false"),
        "Odradek only: whether anybody who reaches the admin port may read it under any host name, \
         although clients must log in or there is an authorizer. Without `admin.token.file`, each \
         account of this machine can then also make changes.",
    ),
    key(
        "admin.ssl.enable",
        Kind::Boolean,
        Some("false"),
        "Odradek only: whether the admin port uses HTTPS. It uses the `ssl.*` keys, with or \
         without the prefix `listener.name.admin.`. Plain HTTP then serves only `/livez`, \
         `/readyz` and `/metrics`.",
    ),
    key(
        "admin.bootstrap",
        Kind::Boolean,
        Some("false"),
        "Odradek only: whether a node without a formatted log directory waits for `POST \
         /v1/bootstrap` on the admin port. This request tells the node which cluster it belongs \
         to. The Kubernetes operator sends it.",
    ),
];

const RESOURCES: &[Key] = &[
    key(
        "memory.budget.bytes",
        Kind::Long(64 << 20, i64::MAX),
        None,
        "Odradek only: the memory from which the broker sizes all its buffers and caches. By \
         default the container's memory limit, or else its request (`ODRADEK_MEMORY_REQUEST`), or \
         else a quarter of the machine's RAM.",
    ),
    key(
        "num.network.threads",
        Kind::Int(1, 256),
        None,
        "The number of threads that handle connections and requests. They never block on a disk. \
         Half as many more serve other brokers. By default three quarters of the cores, from 2 to \
         64. On one or two cores, `1` needs less CPU. Kafka's default is `3`.",
    ),
    key(
        "num.io.threads",
        Kind::Int(1, 256),
        None,
        "The number of threads that may block on the disk: for appends, flushes and reads outside \
         the page cache. At most as many more threads copy other brokers. Kafka's default is `8`. \
         Here it is one for each core, from 4 to 64.",
    ),
    key(
        "socket.request.max.bytes",
        POSITIVE,
        Some("104857600"),
        "The maximum size of a request in bytes. The broker does not read a larger request, and \
         closes the connection.",
    ),
    key(
        "queued.max.request.bytes",
        Kind::Long(-1, i64::MAX),
        None,
        "The memory for the Produce requests of all clients, in bytes. At the limit, requests \
         wait in their sockets. A larger request is served too, one at a time. Other requests and \
         other brokers have memory of their own. By default 3/32 of `memory.budget.bytes`, at \
         most 256 MiB. `-1`, which is Kafka's default, removes the limits on all requests of \
         clients.",
    ),
    key(
        "socket.send.buffer.bytes",
        Kind::Int(-1, i32::MAX),
        Some("-1"),
        "The send buffer of a connection in bytes. With `-1`, the operating system chooses the \
         size. Kafka's default is `102400`, which also disables the kernel's automatic tuning.",
    ),
    key(
        "socket.receive.buffer.bytes",
        Kind::Int(-1, i32::MAX),
        Some("-1"),
        "The receive buffer of a connection in bytes. With `-1`, the operating system chooses the \
         size. Kafka's default is `102400`.",
    ),
    key(
        "socket.listen.backlog.size",
        POSITIVE,
        Some("1024"),
        "The maximum number of connections that wait in the kernel until the broker accepts them. \
         Kafka's default is `50`.",
    ),
    key(
        "max.connections",
        POSITIVE,
        Some("2147483647"),
        "The maximum number of open connections of clients on all listeners together. Further \
         connections are closed. Other brokers do not count. In a cluster, the inter-broker \
         listener is exempt if clients have another one. Unlike in Kafka, `0` is not allowed, \
         because nobody could then connect to change it back.",
    )
    .while_running(),
    key(
        "max.connections.per.ip",
        POSITIVE,
        Some("2147483647"),
        "The maximum number of open connections from one IP address. Further connections are \
         closed at once.",
    )
    .while_running(),
    key(
        "max.connection.creation.rate",
        POSITIVE,
        Some("2147483647"),
        "The maximum number of new connections per second on all listeners together. Further \
         connections wait. The limit does not apply to the controller listener. It does not apply \
         to the inter-broker listener if clients have another listener.",
    )
    .while_running(),
    key(
        "connections.max.idle.ms",
        LONG,
        Some("600000"),
        "The broker closes a connection after this many milliseconds without a request. `-1` or \
         less means never.",
    ),
    key(
        "socket.stall.timeout.ms",
        PERIOD_MS,
        Some("30000"),
        "Odradek only: the broker closes a connection if a partly received request or a partly \
         sent response makes no progress for this many milliseconds.",
    ),
];

const CLUSTER: &[Key] = &[
    key(
        "broker.heartbeat.interval.ms",
        POSITIVE,
        Some("250"),
        "How often this broker sends a heartbeat to the active controller. Kafka's default is \
         `2000`.",
    ),
    key(
        "broker.session.timeout.ms",
        POSITIVE,
        Some("3000"),
        "How long a broker may send no heartbeat before other brokers become the leaders of its \
         partitions. If its process has ended, they take over at once. Kafka's default is `9000`.",
    ),
    key(
        "auto.leader.rebalance.enable",
        Kind::Boolean,
        Some("true"),
        "Whether the preferred replica of a partition (the first in its list) becomes the leader \
         again when it is back in sync. The leaders of topics with `leader.racks` always return.",
    ),
    key(
        "leader.imbalance.check.interval.seconds",
        Kind::Long(1, i64::MAX),
        Some("10"),
        "How often the active controller looks for partitions whose preferred replica can lead \
         again. The broker of that replica must have been serving since the previous check. \
         That time doubles with each further failure of the broker, up to 5 minutes. \
         Kafka's default is `300`, and Kafka ignores small imbalances.",
    ),
];

const TOPICS: &[Key] = &[
    key(
        "auto.create.topics.enable",
        Kind::Boolean,
        Some("true"),
        "Whether the broker creates a missing topic when a client asks for it by name.",
    ),
    key(
        "delete.topic.enable",
        Kind::Boolean,
        Some("true"),
        "Whether clients may delete topics.",
    ),
    key(
        "max.request.partition.size.limit",
        POSITIVE,
        Some("2000"),
        "The maximum number of partitions in one DescribeTopicPartitions response. Clients ask \
         again for the next page.",
    ),
    key(
        "num.partitions",
        POSITIVE,
        Some("1"),
        "The default number of partitions for new topics.",
    ),
    key(
        "default.replication.factor",
        POSITIVE,
        None,
        "The default replication factor for new topics. Unset, it is 3, or the number of brokers \
         in a smaller cluster.",
    ),
    key(
        "min.insync.replicas",
        POSITIVE,
        None,
        "The minimum number of in-sync replicas for a produce request with acks=all, or with \
         acks=1 unless the topic has write caching. With fewer, the request is refused. Unset, it \
         is 2 for a partition with three or more replicas, and otherwise 1. Topic key: \
         `min.insync.replicas`.",
    )
    .while_running(),
    key(
        "unclean.leader.election.enable",
        Kind::Boolean,
        Some("false"),
        "Whether a replica that lacks committed records may become the leader when no other \
         replica is available. These records are then lost. The active controller uses the value \
         for all brokers, or else the one from its own file. Topic key: \
         `unclean.leader.election.enable`.",
    )
    .while_running(),
    key(
        "message.max.bytes",
        COUNT,
        Some("1048588"),
        "The maximum size of a record batch in bytes, as the producer sends it (after \
         compression). Topic key: `max.message.bytes`.",
    )
    .while_running(),
];

const CLIENTS: &[Key] = &[
    key(
        "producer.id.expiration.ms",
        Kind::Int(1, i32::MAX),
        Some("86400000"),
        "How long a partition remembers an idempotent producer after its last batch, in \
         milliseconds.",
    ),
    key(
        "fetch.max.bytes",
        Kind::Int(1024, i32::MAX),
        Some("57671680"),
        "The maximum number of bytes in one fetch response, even if the client asks for more.",
    ),
    key(
        "max.incremental.fetch.session.cache.slots",
        COUNT,
        Some("1000"),
        "The maximum number of fetch sessions that the broker keeps. A client without a session \
         sends its whole list of partitions in each fetch.",
    ),
];

const GROUPS: &[Key] = &[
    key(
        "group.min.session.timeout.ms",
        POSITIVE,
        Some("6000"),
        "The shortest session timeout that a group member may ask for, in milliseconds.",
    ),
    key(
        "group.max.session.timeout.ms",
        POSITIVE,
        Some("1800000"),
        "The longest session timeout that a group member may ask for, in milliseconds. If a member \
         dies, the group waits for it until its session timeout ends.",
    ),
    key(
        "group.initial.rebalance.delay.ms",
        COUNT,
        Some("3000"),
        "How long the first rebalance of an empty group waits for more members, in milliseconds. \
         Each new member extends the wait, up to the members' rebalance timeout. `0` is good for \
         development, but then each new member causes a rebalance.",
    ),
    key(
        "group.max.size",
        POSITIVE,
        Some("2147483647"),
        "The maximum number of members in a group.",
    ),
];

const OFFSETS: &[Key] = &[
    key(
        "offsets.topic.num.partitions",
        POSITIVE,
        Some("50"),
        "The number of partitions of `__consumer_offsets`. The topic is created when the first \
         group appears. The number decides which partition stores a group, so the key has no \
         effect once the topic exists.",
    ),
    key(
        "offsets.topic.replication.factor",
        Kind::Short(1, i16::MAX),
        Some("3"),
        "The replication factor of `__consumer_offsets`. If the cluster has fewer brokers when the \
         topic is created, each broker gets one replica. Each new broker then gets one too, until \
         there are enough.",
    ),
    key(
        "offsets.topic.segment.bytes",
        SEGMENT_BYTES,
        Some("104857600"),
        "The segment size of `__consumer_offsets`. Small segments are compacted sooner, so the \
         topic loads faster.",
    ),
    key(
        "offsets.topic.compression.codec",
        Kind::Int(0, 4),
        Some("0"),
        "The compression of the broker's writes to `__consumer_offsets`: 0 none, 1 gzip, 2 snappy, \
         3 lz4, 4 zstd.",
    ),
    key(
        "offset.metadata.max.bytes",
        COUNT,
        Some("4096"),
        "The maximum length of the metadata that a client stores with a committed offset. It is \
         counted in characters, as in Kafka.",
    ),
    key(
        "offsets.commit.timeout.ms",
        POSITIVE,
        Some("5000"),
        "How long an offset commit waits for its write to the log, in milliseconds.",
    ),
    key(
        "offsets.load.buffer.size",
        POSITIVE,
        Some("5242880"),
        "How many bytes the broker reads at a time when it loads committed offsets.",
    ),
    key(
        "offsets.retention.minutes",
        POSITIVE,
        Some("10080"),
        "How long committed offsets are kept at least, after their group lost its last member. If \
         a consumer assigns partitions to itself, the time counts from the commit. After that, an \
         offset stays while the topic has its record: see `offsets.retention.groups.max`.",
    ),
    key(
        "offsets.retention.groups.max",
        COUNT,
        Some("10000"),
        "Odradek only: how many groups of the cluster keep their offsets beyond \
         `offsets.retention.minutes`, because the records are still there. Each partition of \
         `__consumer_offsets` has an equal share, and drops the groups that were idle longest. \
         With 0, offsets expire by time alone, as on Kafka.",
    ),
    key(
        "offsets.retention.check.interval.ms",
        PERIOD_MS,
        Some("600000"),
        "How often the broker looks for committed offsets that have expired, in milliseconds.",
    ),
];
