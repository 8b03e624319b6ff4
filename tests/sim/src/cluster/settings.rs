//! The configuration of the brokers of a cluster, with times that fit into a short run.

use odradek_broker::voters::InitialVoters;
use odradek_storage::uuid_text;
use uuid::Uuid;

use super::MIN_IN_SYNC;
use crate::{budgets::Budgets, clients::switcher::RACKS, network::CLIENT_PORT};

/// Lines that all brokers of all seeds have.
const COMMON: &[&str] = &[
    "group.initial.rebalance.delay.ms=0",
    "group.consumer.heartbeat.interval.ms=200",
    "group.consumer.min.heartbeat.interval.ms=200",
    "group.consumer.session.timeout.ms=2500",
    "group.consumer.min.session.timeout.ms=2500",
    "group.consumer.assignment.interval.ms=100",
    "group.share.assignment.interval.ms=100",
    "group.share.record.lock.duration.ms=1000",
    "group.share.min.record.lock.duration.ms=1000",
    "share.coordinator.state.topic.num.partitions=1",
    "share.coordinator.state.topic.prune.interval.ms=2000",
    "share.coordinator.snapshot.update.records.per.snapshot=20",
    "transaction.state.log.num.partitions=2",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
    "transaction.remove.expired.transaction.cleanup.interval.ms=1000",
    "offsets.retention.check.interval.ms=1000",
    "leader.imbalance.check.interval.seconds=3",
    "log.retention.check.interval.ms=1000",
    "log.cleaner.backoff.ms=400",
    "log.cleaner.min.cleanable.ratio=0.1",
    "log.cleaner.delete.retention.ms=300",
    "mirror.sync.interval.ms=300",
];

/// `replica.lag.time.max.ms`.
const LAG_MS_MAX: u64 = 1500;

/// `tier.backup.interval.ms`.
pub(super) const BACKUP_INTERVAL_MS: u64 = 200;

/// Lines for brokers with a bucket.
pub(super) const BUCKET: &[&str] = &[
    "tier.url=file:///simulated",
    "tier.backup.interval.ms=200",
    "tier.backup.fold.ms=1500",
    "tier.delete.delay.ms=1000",
    "tier.upload.pause.intervals=2",
];

/// The choices that a seed makes for all its brokers.
#[derive(Debug, Clone, Copy)]
#[allow(clippy::struct_excessive_bools)]
pub(super) struct Settings {
    /// The brokers have the default, and sync records before they are acknowledged. So the power
    /// may fail on all machines at once.
    pub(super) is_synced: bool,
    /// All topics start new segments often. So the internal topics are compacted, too.
    rolls_often: bool,
    has_bucket: bool,
    pub(super) budgets: Budgets,
    fetchers: u32,
    /// `replica.lag.time.max.ms`, without a relay.
    lag_ms_max: u64,
    /// Without a scrub, readers find the corruption.
    scrub_interval_ms: Option<u32>,
    /// Unless this is 0, earlier hosts are only brokers, and the others only controllers.
    first_voter: usize,
    /// Whether such controllers know the inter-broker listener.
    can_probe: bool,
    pub(super) relay: Option<RelaySettings>,
}

/// The choices of a seed that replicates through the bucket.
#[derive(Debug, Clone, Copy)]
pub(super) struct RelaySettings {
    /// The brokers take turns among this many racks.
    racks: usize,
    default_path: &'static str,
    interval_ms: u64,
    wait_ms: u64,
    bytes_min: u64,
    lag_ms_max: u64,
}

impl RelaySettings {
    /// Relays every record, with the times of a real cluster.
    pub(super) const DEFAULT_TIMES: Self = Self {
        racks: RACKS.len(),
        default_path: "bucket",
        interval_ms: 250,
        wait_ms: 1000,
        bytes_min: 0,
        lag_ms_max: 30_000,
    };

    pub(super) fn draw(random: &mut fastrand::Rng) -> Self {
        // The brokers must shorten the last pair, to fit the lag.
        let times: [(u64, u64); 4] = [(10, 100), (20, 100), (50, 150), (250, 1000)];
        let (interval_ms, wait_ms) = times[random.usize(..times.len())];
        // The traffic of a broker is sometimes above this, and sometimes below.
        let usual_bytes = 15 * interval_ms;
        Self {
            racks: RACKS.len() - usize::from(random.u32(..3) == 0),
            default_path: if random.bool() { "bucket" } else { "direct" },
            interval_ms,
            wait_ms,
            bytes_min: if random.u32(..6) == 0 { usual_bytes } else { 0 },
            lag_ms_max: LAG_MS_MAX,
        }
    }

    pub(super) fn effective_wait_ms(self) -> u64 {
        self.wait_ms.min(self.lag_ms_max / 6)
    }
}

impl Settings {
    pub(super) fn draw(random: &mut fastrand::Rng, has_bucket: bool, first_voter: usize) -> Self {
        Self {
            is_synced: random.u32(..4) != 0,
            rolls_often: random.u32(..3) == 0,
            has_bucket,
            budgets: Budgets::draw(random),
            fetchers: if random.u32(..4) == 0 { 2 } else { 1 },
            lag_ms_max: LAG_MS_MAX,
            scrub_interval_ms: (random.u32(..3) == 0).then_some(3000),
            first_voter,
            can_probe: 0 < first_voter && random.bool(),
            relay: None,
        }
    }

    /// Drops the choices that slow a broker down, or whose cost grows with the length of the logs.
    pub(super) fn for_long_run(self) -> Self {
        Self {
            rolls_often: false,
            budgets: Budgets::default(),
            scrub_interval_ms: None,
            ..self
        }
    }

    /// The same, with the lag time of a real cluster.
    pub(super) fn for_slow_disk(self, is_synced: bool) -> Self {
        Self {
            is_synced,
            lag_ms_max: 30_000,
            ..self.for_long_run()
        }
    }

    /// The same, with controllers that can tell the brokers of an election.
    pub(super) fn for_elections(self, is_synced: bool) -> Self {
        Self {
            can_probe: true,
            ..self.for_slow_disk(is_synced)
        }
    }

    /// The lines for the broker of `host`, on a machine called `name`. `controllers` are the names
    /// of the machines with voters.
    pub(super) fn lines(self, host: usize, name: &str, controllers: &[String]) -> Vec<String> {
        let controllers: Vec<_> = controllers.iter().map(|name| controller(name)).collect();
        let controllers = controllers.join(",");
        let lag_ms_max = self.relay.map_or(self.lag_ms_max, |it| it.lag_ms_max);
        let mut lines = vec![
            format!("node.id={}", host + 1),
            format!("controller.quorum.bootstrap.servers={controllers}"),
            format!("min.insync.replicas={MIN_IN_SYNC}"),
            format!("num.replica.fetchers={}", self.fetchers),
            format!("replica.lag.time.max.ms={lag_ms_max}"),
        ];
        lines.extend(self.role_lines(host, name));
        lines.extend(self.relay_lines(host));
        lines.extend(self.budgets.lines());
        lines.extend(COMMON.iter().map(|&line| line.to_owned()));
        lines.extend(
            BUCKET
                .iter()
                .filter(|_| self.has_bucket)
                .map(|&it| it.to_owned()),
        );
        lines.extend(
            self.scrub_interval_ms
                .map(|it| format!("log.scrub.interval.ms={it}")),
        );
        if self.has_bucket {
            lines.push("tier.restore.hold.ms=1000".to_owned());
        }
        if !self.is_synced {
            lines.push("log.write.caching=true".to_owned());
        }
        if self.rolls_often {
            lines.push("log.roll.ms=1000".to_owned());
        }
        lines
    }

    fn relay_lines(self, host: usize) -> Vec<String> {
        let Some(relay) = self.relay else {
            return Vec::new();
        };
        let mut lines = vec![
            format!("default.replication.path={}", relay.default_path),
            format!("replication.bucket.interval.ms={}", relay.interval_ms),
            format!("replication.bucket.wait.ms={}", relay.wait_ms),
            format!("replication.bucket.min.bytes={}", relay.bytes_min),
            // The simulated producers are all saturated, so most brokers must ignore that.
            format!("replication.bucket.backlog.ms={}", u8::from(host == 0)),
        ];
        if self.first_voter == 0 || host < self.first_voter {
            lines.push(format!("broker.rack={}", RACKS[host % relay.racks]));
        }
        if !self.has_bucket {
            lines.push("tier.relay.url=file:///simulated".to_owned());
        }
        lines
    }

    fn role_lines(self, host: usize, name: &str) -> Vec<String> {
        let of_broker = format!("PLAINTEXT://{name}:{CLIENT_PORT}");
        let of_controller = format!("CONTROLLER://{}", controller(name));
        let (roles, listeners) = match self.first_voter {
            0 => ("broker,controller", format!("{of_broker},{of_controller}")),
            first if host < first => ("broker", of_broker),
            _ => ("controller", of_controller),
        };
        let mut lines = vec![
            format!("process.roles={roles}"),
            format!("listeners={listeners}"),
        ];
        lines.extend(
            self.can_probe
                .then(|| "inter.broker.listener.name=PLAINTEXT".to_owned()),
        );
        lines
    }
}

/// The address of the controller listener on the machine called `name`.
fn controller(name: &str) -> String {
    format!("{name}:{}", CLIENT_PORT + 1)
}

/// The nodes from the host `first` on as the first voters.
pub(super) fn voters(first: usize, names: &[String]) -> InitialVoters {
    let voter = |host: usize| {
        let directory = uuid_text::encode(Uuid::from_u128(host as u128 + 1));
        let address = controller(&names[host]);
        format!("{}@{address}:{directory}", host + 1)
    };
    let voters: Vec<_> = (first..names.len()).map(voter).collect();
    let voters = voters.join(",").parse();
    voters.expect("the list is written as it is read")
}
