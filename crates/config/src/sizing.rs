//! Derives thread counts from the cores, and the size of every buffer and cache from one memory
//! budget.
//!
//! **Invariant:** the shares are fixed, so no user of memory can take what another one needs.
//! Together they leave a quarter of the budget for connections, partitions and the program.

use crate::{machine_size::MachineSize, settings::Settings};

const MIB: usize = 1 << 20;

const BUDGET_KEY: &str = "memory.budget.bytes";

/// A lower limit or request does not shrink the shares any further.
const BUDGET_MIN: usize = 64 * MIB;

/// A busy thread needs its stack, its heap, and room to decompress.
const BYTES_PER_CORE: usize = 32 * MIB;

/// The cost of a busy TLS connection: its session, one record in each direction, and its task.
const BYTES_PER_TLS_CONNECTION: u64 = 64 << 10;

/// A part of the budget in 64ths, and the size in MiB beyond which more memory gains nothing.
#[derive(Debug, Clone, Copy)]
struct Share(usize, usize);

const PRODUCE_REQUESTS: Share = Share(6, 256);
const OTHER_REQUESTS: Share = Share(4, 1024);
const RESPONSES: Share = Share(2, 512);
const READ_AHEAD: Share = Share(2, 256);
const SEND_BUFFERS: Share = Share(2, 64);
const IDLE_BUFFERS: Share = Share(2, 64);
const BROKER_REQUESTS: Share = Share(2, 256);
const REPLICA_FETCHERS: Share = Share(6, 256);
const FETCH_SESSIONS: Share = Share(3, 1024);
const PRODUCER_STATE: Share = Share(3, 2048);
const BATCH_POSITIONS: Share = Share(1, 64);
const COMPACTION: Share = Share(3, 128);
const TIER_CACHE: Share = Share(4, 128);
const TIER_TRANSFERS: Share = Share(8, 128);

impl Share {
    fn of(self, budget: usize) -> usize {
        (budget / 64 * self.0).min(self.1 * MIB)
    }
}

/// The shares of the memory budget that have no key of their own, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Memory {
    /// `memory.budget.bytes`.
    pub budget: usize,
    /// Large requests of clients other than Produce, with their decoded form.
    pub other_requests: usize,
    /// Large responses that clients have not read yet.
    pub responses: usize,
    /// Requests that are read or started before the earlier ones of their connection are answered.
    pub read_ahead: usize,
    /// Records that are copied or encrypted on their way to a client.
    pub send_buffers: usize,
    /// Buffers that are kept for reuse.
    pub idle_buffers: usize,
    /// Requests of other brokers, and their responses.
    pub broker_requests: usize,
    /// Responses of leaders that are not appended yet.
    pub replica_fetchers: usize,
    /// The partitions of clients' fetch sessions.
    pub fetch_sessions: usize,
    /// The last sequence numbers of idempotent producers.
    pub producer_state: usize,
    /// The file positions of recent batches.
    pub batch_positions: usize,
    /// Uploads to the bucket and restores from it. A sixteenth caches manifests and indexes.
    pub tier_transfers: usize,
    /// More TLS clients would get the process killed. A request is no limit, so it refuses nobody.
    pub tls_connections_max: usize,
}

impl Memory {
    pub(super) fn new(settings: &Settings) -> Self {
        let budget = settings.number(BUDGET_KEY);
        Self {
            budget,
            other_requests: OTHER_REQUESTS.of(budget),
            responses: RESPONSES.of(budget),
            read_ahead: READ_AHEAD.of(budget),
            send_buffers: SEND_BUFFERS.of(budget),
            idle_buffers: IDLE_BUFFERS.of(budget),
            broker_requests: BROKER_REQUESTS.of(budget),
            replica_fetchers: REPLICA_FETCHERS.of(budget),
            fetch_sessions: FETCH_SESSIONS.of(budget),
            producer_state: PRODUCER_STATE.of(budget),
            batch_positions: BATCH_POSITIONS.of(budget),
            tier_transfers: TIER_TRANSFERS.of(budget),
            tls_connections_max: (hard_limit(settings) / BYTES_PER_TLS_CONNECTION) as usize,
        }
    }
}

/// The memory beyond which the process is killed.
fn hard_limit(settings: &Settings) -> u64 {
    let machine = settings.machine;
    machine.limit_bytes.unwrap_or(machine.ram_bytes)
}

/// The largest batch that may be decompressed in one piece. To rewrite it takes up to four times
/// as much memory.
pub(super) fn decompressed_bytes_max(settings: &Settings) -> u64 {
    (hard_limit(settings) / 16).max(4 * MIB as u64)
}

/// Computes a default from the cores and the memory budget.
type Rule = fn(usize, usize) -> usize;

const DERIVED: [(&str, Rule); 6] = [
    ("num.network.threads", |cores, _| {
        (cores * 3 / 4).clamp(2, 64)
    }),
    ("num.io.threads", |cores, _| cores.clamp(4, 64)),
    ("num.recovery.threads.per.data.dir", |cores, _| {
        cores.clamp(2, 32)
    }),
    ("queued.max.request.bytes", |_, budget| {
        PRODUCE_REQUESTS.of(budget)
    }),
    ("log.cleaner.dedupe.buffer.size", |_, budget| {
        COMPACTION.of(budget)
    }),
    // The cache must hold two blocks.
    ("tier.cache.bytes", |_, budget| {
        TIER_CACHE.of(budget).max(8 * MIB)
    }),
];

/// Whether the default of this key depends on the machine.
pub(super) fn is_derived(key: &str) -> bool {
    key == BUDGET_KEY || DERIVED.iter().any(|(name, _)| *name == key)
}

/// Sets the defaults that depend on the machine. Explicit values stay.
pub(super) fn derive_defaults(settings: &mut Settings, machine: MachineSize) {
    settings.machine = machine;
    // Outside a container, most of the RAM is for the page cache.
    let granted = machine.limit_bytes.or(machine.request_bytes);
    let budget = granted.unwrap_or(machine.ram_bytes / 4) as usize;
    settings.set_default(BUDGET_KEY, budget.max(BUDGET_MIN));
    let budget: usize = settings.number(BUDGET_KEY);
    let cores = machine.cores.min(budget / BYTES_PER_CORE);
    for (key, rule) in DERIVED {
        settings.set_default(key, rule(cores, budget));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Surroundings, load};

    const LARGE: MachineSize = MachineSize {
        cores: 64,
        ram_bytes: 256 << 30,
        limit_bytes: None,
        request_bytes: None,
    };

    fn config(machine: MachineSize, settings: &[&str]) -> Config {
        let settings = settings.iter().chain(&["log.dirs=/data"]);
        let settings: Vec<_> = settings.map(ToString::to_string).collect();
        let surroundings = Surroundings {
            machine,
            ..Surroundings::default()
        };
        load(None, &settings, &surroundings).unwrap().config
    }

    #[test]
    fn threads_follow_the_cores_as_far_as_the_memory_carries_them() {
        let small_pod = MachineSize {
            limit_bytes: Some(256 << 20),
            ..LARGE
        };
        for (machine, threads) in [
            (MachineSize::default(), (2, 4)),
            (LARGE, (48, 64)),
            (small_pod, (6, 8)),
        ] {
            let network = config(machine, &[]).network;
            assert_eq!((network.worker_threads, network.disk_threads), threads);
        }
    }

    #[test]
    fn the_budget_is_the_limit_or_the_request_or_a_part_of_the_machine() {
        for (limit_bytes, request_bytes, budget) in [
            (Some(2 << 30), Some(1 << 30), 2 << 30),
            (None, Some(1 << 30), 1 << 30),
            (None, Some(1), BUDGET_MIN),
            (None, None, 64 << 30),
        ] {
            let machine = MachineSize {
                limit_bytes,
                request_bytes,
                ..LARGE
            };
            assert_eq!(config(machine, &[]).memory.budget, budget);
        }
    }

    #[test]
    fn explicit_values_win() {
        let settings = ["num.network.threads=3", "queued.max.request.bytes=1000"];
        let network = config(LARGE, &settings).network;
        assert_eq!(
            (network.worker_threads, network.request_bytes_budget),
            (3, Some(1000))
        );
    }

    #[test]
    fn all_shares_leave_a_quarter_of_the_budget() {
        let config = config(LARGE, &["memory.budget.bytes=268435456"]);
        let Memory {
            budget,
            other_requests,
            responses,
            read_ahead,
            send_buffers,
            idle_buffers,
            broker_requests,
            replica_fetchers,
            fetch_sessions,
            producer_state,
            batch_positions,
            tier_transfers,
            tls_connections_max: _,
        } = config.memory;
        let with_keys = DERIVED[3..]
            .iter()
            .map(|(key, _)| config.settings.number::<usize>(key));
        let others = [
            other_requests,
            responses,
            read_ahead,
            send_buffers,
            idle_buffers,
            broker_requests,
            replica_fetchers,
            fetch_sessions,
            producer_state,
            batch_positions,
            tier_transfers,
        ];
        assert_eq!(with_keys.chain(others).sum::<usize>(), budget / 4 * 3);
    }
}
