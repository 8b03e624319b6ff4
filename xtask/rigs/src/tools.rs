//! Apache Kafka's command-line tools and ours, under the same names.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;

use crate::{peer::Peer, workspace};

/// Apache Kafka's tools by the names of its scripts, and their classes.
const CLASSES: &[(&str, &str)] = &[
    ("acls", "org.apache.kafka.tools.AclCommand"),
    (
        "broker-api-versions",
        "org.apache.kafka.tools.BrokerApiVersionsCommand",
    ),
    ("cluster", "org.apache.kafka.tools.ClusterTool"),
    ("configs", "kafka.admin.ConfigCommand"),
    (
        "console-consumer",
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
    ),
    ("console-producer", "org.apache.kafka.tools.ConsoleProducer"),
    (
        "console-share-consumer",
        "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    ),
    (
        "consumer-groups",
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    ),
    (
        "consumer-perf-test",
        "org.apache.kafka.tools.ConsumerPerformance",
    ),
    (
        "delete-records",
        "org.apache.kafka.tools.DeleteRecordsCommand",
    ),
    ("dump-log", "org.apache.kafka.tools.DumpLogSegments"),
    ("get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    ("groups", "org.apache.kafka.tools.GroupsCommand"),
    (
        "leader-election",
        "org.apache.kafka.tools.LeaderElectionCommand",
    ),
    ("log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    (
        "metadata-quorum",
        "org.apache.kafka.tools.MetadataQuorumCommand",
    ),
    (
        "producer-perf-test",
        "org.apache.kafka.tools.ProducerPerformance",
    ),
    (
        "reassign-partitions",
        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    ),
    (
        "share-groups",
        "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    ),
    ("topics", "org.apache.kafka.tools.TopicCommand"),
    ("transactions", "org.apache.kafka.tools.TransactionsCommand"),
];

/// One set of tools.
#[derive(Debug, Clone)]
pub(crate) enum Tools {
    Kafka(Peer),
    /// A folder with a link to `odradek` under each of Kafka's names.
    Odradek(PathBuf),
}

impl Tools {
    /// Our tools, under Kafka's names.
    pub(crate) fn odradek(program: &Path) -> anyhow::Result<Self> {
        let _lock = workspace::lock("compat/tools")?;
        let folder = workspace::target_folder("compat/tools")?;
        for (name, _) in CLASSES {
            let link = folder.join(format!("kafka-{name}.sh"));
            // Another run may use the link now.
            if link.read_link().is_ok_and(|target| target == program) {
                continue;
            }
            match fs::remove_file(&link) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
                _ => symlink(program, &link)?,
            }
        }
        Ok(Self::Odradek(folder))
    }

    /// Apache Kafka's tools.
    pub(crate) fn kafka(peer: Peer) -> anyhow::Result<Self> {
        let _lock = workspace::lock("peer")?;
        peer.archive_classes(&logging())?;
        Ok(Self::Kafka(peer))
    }

    /// Apache Kafka's tools if Java can run them. Otherwise prints the reason and returns our
    /// tools.
    pub(crate) fn preferably_kafka() -> anyhow::Result<Self> {
        match Peer::missing() {
            None => Self::kafka(Peer::fetch()?),
            Some(missing) => {
                println!("our own tools replace Apache Kafka's: {missing}");
                Self::odradek(&workspace::build_debug("odradek")?)
            }
        }
    }

    /// The command that starts the tool with that name.
    pub(crate) fn command(&self, name: &str) -> anyhow::Result<Command> {
        let known = CLASSES.iter().find(|(known, _)| *known == name);
        let (_, class) = known.with_context(|| format!("there is no tool {name}"))?;
        Ok(match self {
            Self::Odradek(folder) => Command::new(folder.join(format!("kafka-{name}.sh"))),
            Self::Kafka(peer) => peer.tool(&logging(), class),
        })
    }
}

/// The log4j configuration of Kafka's tools.
fn logging() -> PathBuf {
    workspace::root().join("tests/compat/script/log4j2.properties")
}
