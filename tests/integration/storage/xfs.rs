//! Power losses on a real XFS, which is shut down without a flush. That loses the page cache and
//! the file system's unwritten log, and so also the names that no sync has covered.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use odradek_harness::{broker::Setup, skip};
use tempfile::TempDir;

use crate::{
    librdkafka::client::{create_topic, topic_id, watermarks},
    raw::{
        produce::{batch_of, produce},
        wire::Wire,
    },
};

/// `mkfs.xfs` makes no smaller file system than 300 MB. The image is sparse.
const IMAGE_BYTES: u64 = 2 << 30;

const PARTITIONS: i32 = 8;

/// A mounted XFS on a loop device.
struct Xfs(TempDir);

fn succeeds(program: &str, words: &[&str], paths: &[&Path]) -> bool {
    let output = Command::new(program).args(words).args(paths).output();
    output.is_ok_and(|it| it.status.success())
}

impl Xfs {
    fn make() -> Option<Self> {
        let xfs = Self(TempDir::new().unwrap());
        let image = fs::File::create(xfs.image()).unwrap();
        image.set_len(IMAGE_BYTES).unwrap();
        fs::create_dir(xfs.root()).unwrap();
        (succeeds("mkfs.xfs", &["-q"], &[&xfs.image()]) && xfs.mount()).then_some(xfs)
    }

    fn image(&self) -> PathBuf {
        self.0.path().join("image")
    }

    fn root(&self) -> PathBuf {
        self.0.path().join("root")
    }

    fn mount(&self) -> bool {
        succeeds("mount", &["-o", "loop"], &[&self.image(), &self.root()])
    }

    fn lose_power(&self) {
        assert!(succeeds(
            "xfs_io",
            &["-x", "-c", "shutdown"],
            &[&self.root()]
        ));
        assert!(succeeds("umount", &[], &[&self.root()]) && self.mount());
    }
}

impl Drop for Xfs {
    fn drop(&mut self) {
        succeeds("umount", &["--lazy"], &[&self.root()]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_power_loss_takes_no_acknowledged_record_unless_the_topic_has_write_caching() {
    let Some(xfs) = Xfs::make() else {
        return skip("a loop device with XFS needs root and xfsprogs");
    };
    let mut broker = Setup::default().on_disk(&xfs.root()).start();
    create_topic(&broker, "cached", 1, &[("write.caching", "true")]).await;
    let mut topics = Vec::new();
    for round in 1..=3 {
        // The logs of each round's topic have never been flushed.
        topics.push(format!("synced-{round}"));
        create_topic(&broker, &topics[round - 1], PARTITIONS, &[]).await;
        let mut wire = Wire::connect(&broker);
        for topic in &topics {
            let id = topic_id(&mut wire, topic);
            // The large batch syncs its own segment, and the others go to the journal.
            for (index, size) in
                (0..PARTITIONS).flat_map(|it| [100, 300_000, 100].map(|size| (it, size)))
            {
                produce(&mut wire, id, index, batch_of(1, size)).unwrap();
            }
        }
        let cached = topic_id(&mut wire, "cached");
        let cached_end = watermarks(&broker, "cached", 0).1;
        produce(&mut wire, cached, 0, batch_of(1, 100)).unwrap();
        broker.kill();
        xfs.lose_power();
        // The kernel is the same, so the broker may not know that its page cache is gone.
        fs::write(broker.log_dir().join(".boot-identity"), "").unwrap();
        broker.start_again();
        for (earlier, topic) in topics.iter().enumerate() {
            let end = 3 * (round - earlier) as i64;
            for index in 0..PARTITIONS {
                assert_eq!(
                    watermarks(&broker, topic, index),
                    (0, end),
                    "{topic}-{index}"
                );
            }
        }
        assert_eq!(watermarks(&broker, "cached", 0).1, cached_end);
    }
}
