//! One broker with a folder as its bucket. `cluster::bucket` has three.
//!
//! - [`tiering`]: clients notice nothing of where records are
//! - [`deletion`]: retention, DeleteRecords, and the objects that they free
//! - [`losses`]: the bucket loses objects
//! - [`last_copy`]: the broker loses files
//! - [`restore`]: a new cluster from the bucket alone
//! - [`topic_restore`]: one topic comes back into the running cluster
//! - [`undo`]: such a restore is whole, or says what it lacks
//! - [`owners`]: two clusters and one prefix
//! - [`points`]: restore points, and the hold after a restore
//! - [`tool`](mod@tool): `odradek backup`

mod deletion;
mod last_copy;
mod losses;
mod owners;
mod points;
mod restore;
mod tiering;
mod tool;
mod topic_restore;
mod undo;

use std::{
    fs,
    path::{Path, PathBuf},
};

use odradek_harness::{
    broker::{Broker, Setup},
    http, wait,
};
use odradek_protocol::{
    ErrorCode,
    messages::list_offsets::{EARLIEST_LOCAL_TIMESTAMP, ListOffsetsPartitionResponse},
    records::BatchBuilder,
};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    librdkafka::client::topic_id,
    raw::{
        produce::{now_ms, produce},
        wire::Wire,
    },
    records::list_offsets::look_up_when_available,
    storage::retention::segments,
};

/// The configs of a topic whose records leave the disk as soon as they are uploaded.
pub(crate) const TIERED: &[(&str, &str)] = &[
    ("remote.storage.enable", "true"),
    ("local.retention.ms", "1"),
    ("retention.ms", "-1"),
];

/// The configs of a broker that does its work on the bucket without delay.
pub(crate) const QUICK: &[(&str, &str)] = &[
    ("tier.backup.interval.ms", "100"),
    ("tier.upload.pause.intervals", "0"),
    ("log.retention.check.interval.ms", "50"),
    ("log.segment.delete.delay.ms", "0"),
    ("offsets.topic.num.partitions", "2"),
    ("transaction.state.log.num.partitions", "1"),
];

/// With an authorizer, the admin port shows its documents only with this token.
const TOKEN: &str = "0123456789abcdef0123456789abcdef";

#[derive(Debug)]
pub(crate) struct Bucket(TempDir);

impl Bucket {
    pub(crate) fn new() -> Self {
        let folder = TempDir::new().unwrap();
        fs::write(folder.path().join("token"), TOKEN).unwrap();
        fs::create_dir(folder.path().join("share")).unwrap();
        Self(folder)
    }

    fn share(&self) -> PathBuf {
        self.0.path().join("share")
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.share().join("prefix")
    }

    pub(crate) fn url(&self) -> String {
        format!("file://{}", self.path().display())
    }

    pub(crate) fn token_file(&self) -> String {
        self.0.path().join("token").display().to_string()
    }

    pub(crate) fn setup(&self) -> Setup {
        self.add_to(Setup::default())
    }

    pub(crate) fn add_to(&self, setup: Setup) -> Setup {
        let setup = setup.set("admin.token.file", &self.token_file());
        let setup = setup.set("tier.url", &self.url());
        QUICK
            .iter()
            .fold(setup, |it, (key, value)| it.set(key, value))
    }

    /// A new broker for the backup of the cluster with this id.
    pub(crate) fn restoring(&self, cluster_id: &str) -> Setup {
        self.setup().set("tier.restore.cluster.id", cluster_id)
    }

    /// The objects whose names end with `suffix`, sorted.
    pub(crate) fn objects(&self, suffix: &str) -> Vec<PathBuf> {
        let mut found = files_in(&self.path());
        found.retain(|it| it.to_string_lossy().ends_with(suffix));
        found.sort();
        found
    }

    /// Hides all objects, until [`repair`](Self::repair). Writes succeed.
    fn unmount(&self) {
        fs::rename(self.share(), self.0.path().join("away")).unwrap();
    }

    /// Makes every request fail, until [`repair`](Self::repair).
    pub(crate) fn fail(&self) {
        self.unmount();
        // A write in this moment makes the folder again.
        wait::until("the folder is a file", || {
            let _ = fs::remove_dir_all(self.share());
            fs::write(self.share(), "").ok()
        });
    }

    pub(crate) fn repair(&self) {
        wait::until("the folder is back", || {
            let _ = fs::remove_file(self.share()).or_else(|_| fs::remove_dir_all(self.share()));
            fs::rename(self.0.path().join("away"), self.share()).ok()
        });
    }
}

pub(crate) fn files_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let below = |path: PathBuf| {
        if path.is_dir() {
            files_in(&path)
        } else {
            vec![path]
        }
    };
    entries.flat_map(|entry| below(entry.path())).collect()
}

fn status(broker: &Broker) -> Value {
    let (_, body) = http::get_with_token(broker.admin_port(), "/v1/broker", TOKEN).unwrap();
    serde_json::from_str(&body).unwrap()
}

pub(crate) fn cluster_id(broker: &Broker) -> String {
    status(broker)["cluster_id"].as_str().unwrap().to_owned()
}

/// Waits until the field `tier` of `/v1/broker` is as wanted, and returns it.
pub(crate) fn tier_when(broker: &Broker, what: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait::until(what, || {
        Some(status(broker)["tier"].take()).filter(&is_wanted)
    })
}

/// Waits until the broker reports this problem. Returns its message.
fn problem(broker: &Broker, reason: &str) -> String {
    let tier = tier_when(broker, reason, |it| it["problem"]["reason"] == reason);
    tier["problem"]["message"].as_str().unwrap().to_owned()
}

/// Waits until the broker says that the backup has everything from before this call.
pub(crate) fn wait_for_backup(broker: &Broker) {
    let began = std::time::Instant::now();
    wait::until("the backup is current", || {
        let waited_ms = began.elapsed().as_millis() as u64;
        let age_ms = status(broker)["tier"]["backup_age_ms"].as_u64()?;
        (age_ms < waited_ms).then_some(())
    });
}

/// Appends one batch to partition 0 for each of the numbers. The value of its record is the number.
pub(crate) fn append(broker: &Broker, topic: &str, numbers: std::ops::Range<i64>) {
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, topic);
    for number in numbers {
        let batch = BatchBuilder::new().record(now_ms(), None, Some(number.to_string().as_bytes()));
        produce(&mut wire, id, 0, batch.build().to_bytes()).unwrap();
    }
}

/// The values that [`append`] writes.
pub(crate) fn numbers(numbers: std::ops::Range<i64>) -> Vec<String> {
    numbers.map(|it| it.to_string()).collect()
}

pub(crate) fn offset_of(
    broker: &Broker,
    topic: &str,
    timestamp: i64,
) -> ListOffsetsPartitionResponse {
    look_up_when_available(&mut Wire::connect(broker), topic, timestamp)
}

/// Waits until only the bucket has the records of partition 0 below `offset`.
pub(crate) fn wait_until_tiered(leader: &Broker, topic: &str, offset: i64) {
    wait::until("the records have left the disk", || {
        let found = offset_of(leader, topic, EARLIEST_LOCAL_TIMESTAMP);
        (found.error_code == ErrorCode::None && offset <= found.offset).then_some(())
    });
    let directory = leader.log_dir().join(format!("{topic}-0"));
    wait::until("their segment files are gone", || {
        let second = segments(&directory).get(1).copied();
        second.is_none_or(|(base, _)| offset < base).then_some(())
    });
}

/// Runs a tool that must succeed, and returns its output.
fn tool(broker: &Broker, arguments: &str) -> String {
    let (code, out, error) = crate::cli::said(broker, arguments, "");
    assert_eq!(code, 0, "{arguments}: {out}{error}");
    out
}

fn configure(broker: &Broker, topic: &str, keys: &str) {
    tool(
        broker,
        &format!("configs --alter --topic {topic} --add-config {keys}"),
    );
}
