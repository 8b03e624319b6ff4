//! Copies the committed offsets and the configs of groups from a mirror's source cluster, so that
//! consumers can move to this cluster and continue at the same records.
//!
//! Each group coordinator copies its own groups, so a group's offsets have one writer. The mirror's
//! coordinator only asks all of them for a sync *round*, and merges their reports.
//!
//! - [`round`]: copies all groups; [`report`]: the result.
//! - [`gate`]: delays a group that starts to consume here until its offsets are current.
//! - [`read`]: reads groups from the source; [`store`]: commits their offsets here.
//! - [`configs`]: copies group configs; [`ends`]: reads the high watermarks of both clusters.
//!
//! **Invariant:** a round or the gate holds the mirror's lock from its read to its write, so an
//! older offset never replaces a newer one.

mod configs;
mod ends;
mod gate;
mod read;
mod report;
mod round;
mod store;

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use odradek_config::Config;
use odradek_metadata::{
    MetadataImage, TopicImage,
    mirror::{MirrorRecord, MirrorTopicRecord},
};
use odradek_mirror::{Selection, commits::Commits};
use odradek_protocol::{BrokerId, Uuid, messages::peer_hello};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::source::{Source, Sources};
use crate::{
    coordinator::{Coordinator, share_state::ShareStates},
    machine::tasks::Tasks,
    metadata::MetadataHandle,
    peer::{brokers::BrokerConnections, dial::Dialler},
};

/// The timeout for another broker's round. It is generous: the round has its own timeouts, and a
/// watchdog notices if that broker is gone.
const ROUND_TIME_MAX: Duration = Duration::from_mins(5);

/// Mirror topics by name.
type Topics = BTreeMap<Arc<str>, Arc<TopicImage>>;

/// Copies the groups that this broker coordinates, for all mirrors.
#[derive(Debug)]
pub(crate) struct Groups {
    me: BrokerId,
    has_authorizer: bool,
    metadata: MetadataHandle,
    coordinator: Arc<Coordinator>,
    share_states: Arc<ShareStates>,
    sources: Arc<Sources>,
    peers: BrokerConnections<Lane>,
    mirrors: Mutex<BTreeMap<String, Mirror>>,
    /// For the checks of the gate, which outlive the requests of clients.
    tasks: OnceLock<(TaskTracker, CancellationToken)>,
}

/// Selects one of several connections to the same broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lane {
    /// For the mirror at this position, so that a source that hangs delays no other mirror.
    Rounds(usize),
    /// For ListOffsets.
    Ends,
}

/// By topic id and partition.
type StartOffsets = BTreeMap<(Uuid, i32), i64>;

/// This broker's in-memory state for the groups of one mirror. Clones share it.
#[derive(Debug, Clone)]
struct Mirror {
    record: Arc<MirrorRecord>,
    groups: Arc<Selection>,
    /// A round holds it alone. The gate's checks share it, because each is about another group.
    lock: Arc<tokio::sync::RwLock<()>>,
    /// The groups that the gate delays: the time of the last check, and the reason.
    held: Arc<Mutex<BTreeMap<String, (Instant, String)>>>,
    /// The running and the recent checks of the gate, by group.
    checks: Arc<Mutex<BTreeMap<String, gate::Check>>>,
    /// When a group has passed the gate for a topic.
    passed: Arc<Mutex<BTreeMap<(String, Uuid), Instant>>>,
    /// The start offsets of each share group, as far as they were copies in the last round.
    start_offsets: Arc<Mutex<BTreeMap<String, StartOffsets>>>,
    /// Detects new commits in the source.
    commits: Arc<Mutex<Commits>>,
    /// The groups that the source's own mirror copies from this cluster. Read only when needed.
    reverse_groups: Arc<Mutex<Selection>>,
}

impl Groups {
    pub(crate) fn new(
        config: &Config,
        metadata: &MetadataHandle,
        dialler: &Dialler,
        coordinator: &Arc<Coordinator>,
        share_states: &Arc<ShareStates>,
        sources: &Arc<Sources>,
    ) -> Arc<Self> {
        let listener = config.listeners.inter_broker.clone();
        let images = metadata.watch();
        let purpose = peer_hello::MIRRORS;
        let peers =
            BrokerConnections::new(dialler.clone(), listener, images, purpose, ROUND_TIME_MAX);
        Arc::new(Self {
            me: config.node_id,
            has_authorizer: config.authorization.is_some(),
            metadata: metadata.clone(),
            coordinator: Arc::clone(coordinator),
            share_states: Arc::clone(share_states),
            sources: Arc::clone(sources),
            peers,
            mirrors: Mutex::default(),
            tasks: OnceLock::new(),
        })
    }

    pub(crate) fn start(&self, Tasks { tracker, stop }: &Tasks) {
        self.tasks.get_or_init(|| (tracker.clone(), stop.clone()));
    }

    fn mirror(&self, name: &str) -> Result<Mirror, String> {
        let mut mirrors = self.mirrors.lock();
        let image = self.metadata.image();
        mirrors.retain(|name, _| image.mirrors.get(name).is_some());
        let record = image.mirrors.get(name).ok_or("the mirror is unknown")?;
        let known = mirrors.get(name);
        if let Some(known) = known.filter(|it| Arc::ptr_eq(&it.record, record)) {
            return Ok(known.clone());
        }
        let groups = Selection::new(&record.settings.groups, &[]).map_err(|it| it.to_string())?;
        let mirror = Mirror {
            record: Arc::clone(record),
            groups: Arc::new(groups),
            lock: known.map_or_else(Arc::default, |it| Arc::clone(&it.lock)),
            held: Arc::default(),
            checks: Arc::default(),
            passed: Arc::default(),
            // A group that the mirror selects only now is not new in the source.
            commits: known
                .filter(|it| it.record.settings == record.settings)
                .map_or_else(Arc::default, |it| Arc::clone(&it.commits)),
            start_offsets: known.map_or_else(Arc::default, |it| Arc::clone(&it.start_offsets)),
            reverse_groups: Arc::default(),
        };
        mirrors.insert(name.to_owned(), mirror.clone());
        Ok(mirror)
    }

    fn source(&self, Mirror { record, .. }: &Mirror) -> Arc<Source> {
        let address = &record.settings.bootstrap_servers;
        let cluster_id = &record.source_cluster_id;
        self.sources.get(&record.name, address, Some(cluster_id))
    }
}

/// The topics that a mirror still writes to.
fn copies(image: &MetadataImage, mirror: &str) -> Topics {
    topics_where(image, mirror, |it| it.state.is_mirrored())
}

/// The topics whose committed offsets are synced: the copies, and the topics after a planned
/// promotion, whose groups may still commit in the source before they move here.
fn followed(image: &MetadataImage, mirror: &str) -> Topics {
    topics_where(image, mirror, is_followed)
}

/// After a forced promotion, the source's offsets may mean other records.
fn is_followed(topic: &MirrorTopicRecord) -> bool {
    topic.state.is_mirrored() || topic.is_promoted() && !topic.is_forced()
}

fn topics_where(
    image: &MetadataImage,
    mirror: &str,
    is_wanted: fn(&MirrorTopicRecord) -> bool,
) -> Topics {
    let wanted = image.mirrors.topics_of(mirror).filter(|it| is_wanted(it));
    let wanted = wanted.filter_map(|it| image.topic_by_id(it.topic_id));
    wanted
        .map(|it| (Arc::clone(&it.name), Arc::clone(it)))
        .collect()
}
