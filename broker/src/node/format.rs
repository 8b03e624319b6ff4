//! Formats the log directory of a node before its first start, as `kafka-storage.sh format` does.
//!
//! A single node formats its folder itself at its first start; this command lets you choose its
//! cluster id. A node of a larger cluster gets the cluster id and the first voters here. A voter of
//! a static quorum, and a broker that does not vote, get only the cluster id.

use std::{io, path::Path, sync::Arc};

use clap::Args;
use odradek_config::{Config, FirstStart, quorum::QuorumRole};
use odradek_metadata::features::{METADATA_VERSIONS, TRANSACTION_VERSION, TRANSACTION_VERSIONS};
use odradek_storage::{
    checkpoint::{self, CheckpointError, DirIdentity},
    disk::{Disk, RealDisk},
    log_dir::{self, DirExpectation, LogDir, LogDirError},
    uuid_text,
};

use super::{
    new_cluster,
    unmounted::{self, Unmounted},
};
use crate::{
    machine::Machine,
    metadata::{
        initial_levels::{FEATURES, InitialLevels},
        initial_users::{self, InitialUser},
        voters::{InitialVoters, VotersFileError},
    },
    peer::static_quorum::StaticQuorum,
};

/// The cluster id that the nodes of a cluster share if `CLUSTER_ID` is not set. The image
/// `apache/kafka` has the same default.
const SHARED_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// Every response to a Metadata request carries the cluster id.
const CLUSTER_ID_BYTES_MAX: usize = 255;

/// The options of `format`.
#[derive(Debug, Clone, Default, Args)]
pub struct FormatOptions {
    /// The cluster id, the same on all nodes. `kafka-storage.sh random-uuid` prints a new one.
    // Ids of other tools may begin with a dash.
    #[arg(long, short = 't', value_name = "ID", allow_hyphen_values = true)]
    cluster_id: String,
    /// This node is the only initial voter of the metadata quorum.
    #[arg(long, short = 's', conflicts_with = "initial_controllers")]
    standalone: bool,
    /// The initial voters of the metadata quorum. Use the same list on each voter:
    /// id@host:port:directory-id,… with a new id for each directory.
    #[arg(long, short = 'I', value_name = "LIST")]
    initial_controllers: Option<InitialVoters>,
    /// This node waits until kafka-metadata-quorum.sh add-controller adds it to an existing quorum.
    /// A broker that does not vote (process.roles=broker) needs no such option.
    #[arg(long, short = 'N', conflicts_with_all = ["standalone", "initial_controllers"])]
    no_initial_controllers: bool,
    /// An initial user of the cluster: SCRAM-SHA-512=[name=alice,password=SECRET]. May be repeated.
    #[arg(long, short = 'S', value_name = "USER")]
    add_scram: Vec<InitialUser>,
    /// Succeeds without doing anything if the folder is formatted already.
    #[arg(long, short = 'g')]
    ignore_formatted: bool,
    /// A new cluster begins with the transaction.version of this release of Kafka, such as 3.9 or
    /// 4.0-IV1. All other features begin at their highest levels.
    #[arg(long, short = 'r', value_name = "RELEASE", value_parser = release)]
    release_version: Option<Release>,
    /// The first level of a feature; overrides --release-version. Only transaction.version,
    /// group.version and share.version have an effect. May be repeated.
    #[arg(long, short = 'f', value_name = "NAME=LEVEL", value_parser = feature)]
    feature: Vec<(String, i16)>,
}

/// A release of Kafka: its major and minor number, and the number after `-IV`.
type Release = [u16; 3];

/// The first release whose new clusters have transaction.version 2. Earlier ones have 0.
const NEWER_TRANSACTIONS: Release = [4, 0, 2];

/// Reads a value of `--release-version`. Without `-IV`, it means the last step of the release.
fn release(text: &str) -> Result<Release, &'static str> {
    let (numbers, step) = match text.trim().split_once("-IV") {
        Some((numbers, step)) => (numbers, step.parse().ok()),
        None => (text.trim(), Some(u16::MAX)),
    };
    let mut numbers = numbers.split('.').map(str::parse::<u16>);
    match (numbers.next(), numbers.next(), step) {
        (Some(Ok(major)), Some(Ok(minor)), Some(step)) => Ok([major, minor, step]),
        _ => Err("write a release of Kafka, for example 3.9 or 4.0-IV1"),
    }
}

/// Reads a value of `--feature`.
fn feature(text: &str) -> Result<(String, i16), String> {
    let parts = text.split_once('=');
    let parts = parts.and_then(|(name, level)| Some((name.trim(), level.trim().parse().ok()?)));
    let (name, level): (&str, i16) =
        parts.ok_or("write it as NAME=LEVEL, for example transaction.version=2")?;
    if name == TRANSACTION_VERSION && !TRANSACTION_VERSIONS.contains(&level) {
        let (lowest, highest) = TRANSACTION_VERSIONS.into_inner();
        return Err(format!("{name} has the levels {lowest} to {highest}"));
    }
    Ok((name.to_owned(), level))
}

impl FormatOptions {
    /// For a node that will be added to a quorum.
    pub(crate) fn of_member(cluster_id: String) -> Self {
        Self {
            cluster_id,
            no_initial_controllers: true,
            ..Self::default()
        }
    }

    /// For a node of a quorum that begins with these voters.
    pub(crate) fn of_quorum(cluster_id: String, voters: InitialVoters) -> Self {
        Self {
            cluster_id,
            initial_controllers: Some(voters),
            ..Self::default()
        }
    }

    fn levels(&self) -> InitialLevels {
        let is_older = self
            .release_version
            .is_some_and(|it| it < NEWER_TRANSACTIONS);
        InitialLevels(FEATURES.map(|name| {
            let named = self.feature.iter().rfind(|it| it.0 == name);
            let of_release = (is_older && name == TRANSACTION_VERSION).then_some(0);
            named.map(|it| it.1.max(0)).or(of_release)
        }))
    }

    /// A warning for the user, if the options ask for levels that cannot be chosen.
    fn note_on_levels(&self) -> Option<String> {
        let names_other = self.feature.iter().any(|it| !FEATURES.contains(&&*it.0));
        (self.release_version.is_some() || names_other).then(|| {
            format!(
                "\nWARNING: --release-version sets only {TRANSACTION_VERSION}, and --feature only \
                 {}. They have no effect on other features. A new cluster begins with \
                 metadata.version {}, and its voters can always change.",
                FEATURES.join(", "),
                METADATA_VERSIONS.end()
            )
        })
    }
}

/// Why a folder was not formatted.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The folder was formatted before. To format it again would lose the identity of its records.
    #[error(
        "{0} is formatted already: use --ignore-formatted to accept that, or remove the folder if \
         its records are not needed"
    )]
    Formatted(String),
    /// The node would start in that other cluster, and not in the one that it is meant for.
    #[error(
        "{folder} is formatted already, for another cluster: {found}. Use that cluster id, or \
         remove the folder if its records are not needed"
    )]
    FormattedForOther {
        /// The log directory.
        folder: String,
        /// The id in the folder.
        found: String,
    },
    /// The cluster id cannot be stored as one line.
    #[error(
        "{0:?} is not a cluster id: write 1 to {CLUSTER_ID_BYTES_MAX} bytes without control \
         characters or outer spaces, or get one with kafka-storage.sh random-uuid"
    )]
    ClusterId(String),
    /// The folder belongs to another cluster than the environment names.
    #[error(
        "{folder} belongs to the cluster {found}, but the environment names the cluster \
         {wanted:?}: set CLUSTER_ID={found}, or use an empty folder"
    )]
    OtherCluster {
        /// The log directory.
        folder: String,
        /// The id in the folder.
        found: String,
        /// The id in the environment.
        wanted: String,
    },
    /// The environment names a user that SCRAM cannot have.
    #[error("a user name in KAFKA_*_USER or KAFKA_CLIENT_USERS has a blank or a comma: remove it")]
    UserOfVariable,
    /// The identity of a formatted folder cannot be read.
    #[error(transparent)]
    Identity(#[from] CheckpointError),
    /// The node is not one of the first voters.
    #[error("node {0} is not among the initial controllers: the list must contain node.id")]
    NotAmongVoters(i32),
    /// The node does not vote, so it cannot form a quorum.
    #[error("--standalone is for controllers, and process.roles makes this node a broker only")]
    Follower,
    /// There are several nodes, and no option names the first voters. Each node would form its own
    /// quorum, under the same cluster id.
    #[error(
        "the quorum has other nodes, and controller.quorum.voters does not list this node: list \
         all voters in that key as id@host:port, or format with --initial-controllers (the same \
         list on each voter), with --standalone, or with --no-initial-controllers if the quorum \
         already exists"
    )]
    NobodyBegins,
    /// The records would go to the disk under the mount point.
    #[error("{0}: {remedy}", remedy = unmounted::REMEDY)]
    Unmounted(Unmounted),
    /// The folder cannot be created or used.
    #[error(transparent)]
    Directory(#[from] LogDirError),
    /// The first users cannot be stored.
    #[error("write the initial users into the log directory")]
    Users(#[source] io::Error),
    /// The first levels of features cannot be stored.
    #[error("write the initial features into the log directory")]
    Levels(#[source] io::Error),
    /// The voters cannot be stored.
    #[error(transparent)]
    Voters(#[from] VotersFileError),
}

/// Formats the log directory that `config` names. Returns a message for the user.
pub fn format(config: &Config, options: FormatOptions) -> Result<String, FormatError> {
    let folder = &config.storage.directory;
    if !log_dir::is_formatted(&RealDisk, folder) {
        unmounted::check(folder).map_err(FormatError::Unmounted)?;
    }
    let cluster_id = options.cluster_id.clone();
    let done = format_on(&Machine::real(), config, options)?;
    new_cluster::note_formatting(config, &cluster_id);
    Ok(done)
}

/// Formats the log directory if it is empty, for a broker that starts from environment variables.
/// Returns a message for the log, or `None` if there was nothing to do.
///
/// Without a cluster id, all nodes use a fixed one. A formatted folder must belong to a given id.
pub fn format_if_empty(
    config: &Config,
    wanted: &FirstStart,
) -> Result<Option<String>, FormatError> {
    let cluster_id = wanted.cluster_id.as_deref();
    let folder = &config.storage.directory;
    if let Some(DirIdentity {
        cluster_id: found, ..
    }) = identity(&RealDisk, folder)?
    {
        return match cluster_id.filter(|wanted| *wanted != found) {
            Some(wanted) => Err(FormatError::OtherCluster {
                folder: folder.display().to_string(),
                found,
                wanted: wanted.to_owned(),
            }),
            None => Ok(None),
        };
    }
    if config.admin_bootstrap {
        return Ok(None);
    }
    let users = wanted.users.iter().map(|user| user.reveal().parse().ok());
    let users = users.collect::<Option<_>>();
    let options = FormatOptions {
        cluster_id: cluster_id.unwrap_or(SHARED_CLUSTER_ID).to_owned(),
        add_scram: users.ok_or(FormatError::UserOfVariable)?,
        ..FormatOptions::default()
    };
    format(config, options).map(Some)
}

/// The output of `kafka-storage.sh info`, in Kafka's form. It is an error if it names a problem.
pub fn info(config: &Config) -> Result<String, String> {
    let folder = &config.storage.directory;
    let shown = folder.display();
    if !folder.is_dir() {
        let problem = if folder.exists() {
            "is not a directory"
        } else {
            "does not exist"
        };
        return Err(format!("Found problem:\n  {shown} {problem}\n"));
    }
    let head = format!("Found log directory:\n  {shown}\n\n");
    match identity(&RealDisk, folder) {
        Ok(Some(found)) => Ok(format!(
            "{head}Found metadata: {{cluster.id={}, directory.id={}, node.id={}, version=1}}\n",
            found.cluster_id,
            uuid_text::encode(found.directory_id),
            found.node_id
        )),
        Ok(None) => Err(format!(
            "{head}Found problem:\n  {shown} is not formatted.\n"
        )),
        Err(error) => Err(format!("{head}Found problem:\n  {error}\n")),
    }
}

fn identity(disk: &dyn Disk, folder: &Path) -> Result<Option<DirIdentity>, CheckpointError> {
    checkpoint::read_identity(disk, &folder.join("meta.properties"))
}

/// Kafka takes any text as a cluster id. This text must also come back from `meta.properties`.
fn is_cluster_id(text: &str) -> bool {
    (1..=CLUSTER_ID_BYTES_MAX).contains(&text.len())
        && text.trim() == text
        && !text.contains(char::is_control)
}

/// Like `format`, on a real or simulated machine.
pub(crate) fn format_on(
    machine: &Machine,
    config: &Config,
    options: FormatOptions,
) -> Result<String, FormatError> {
    let disk = &machine.disk;
    let path = &config.storage.directory;
    let shown = path.display().to_string();
    if log_dir::is_formatted(&**disk, path) {
        let found = identity(&**disk, path).ok().flatten();
        return match found.filter(|it| it.cluster_id != options.cluster_id) {
            Some(found) => Err(FormatError::FormattedForOther {
                folder: shown,
                found: found.cluster_id,
            }),
            None if options.ignore_formatted => Ok(format!("{shown} is formatted already.")),
            None => Err(FormatError::Formatted(shown)),
        };
    }
    if !is_cluster_id(&options.cluster_id) {
        return Err(FormatError::ClusterId(options.cluster_id));
    }
    let node_id = config.node_id.0;
    let votes = !matches!(config.quorum, QuorumRole::Follower(_));
    if options.standalone && !votes {
        return Err(FormatError::Follower);
    }
    let levels = options.levels();
    let note = options.note_on_levels();
    let needs_voters = config.quorum == QuorumRole::WithPeers && !options.standalone;
    // If this node becomes a voter later, it must not form its own quorum.
    let initial_controllers = if options.no_initial_controllers || !votes {
        Some(InitialVoters::default())
    } else {
        let is_static = needs_voters && StaticQuorum::of(config).is_some();
        let listed = is_static.then_some(InitialVoters::STATIC);
        options.initial_controllers.or(listed)
    };
    let new_directory_id = match &initial_controllers {
        Some(voters) if !voters.is_empty() => {
            let me = voters.find(node_id);
            me.ok_or(FormatError::NotAmongVoters(node_id))?
                .key
                .directory_id
        }
        None if needs_voters => return Err(FormatError::NobodyBegins),
        _ => machine.random.uuid(),
    };
    log_dir::create(&**disk, path)?;
    // The voters are written first: a node with an identity and without voters would form its own
    // quorum.
    match &initial_controllers {
        Some(voters) => voters.write(&**disk, path)?,
        None => InitialVoters::forget(&**disk, path)?,
    }
    initial_users::write(&**disk, path, &options.add_scram).map_err(FormatError::Users)?;
    levels.write(&**disk, path).map_err(FormatError::Levels)?;
    let expected = DirExpectation {
        node_id: config.node_id,
        cluster_id: Some(options.cluster_id.clone()),
        new_cluster_id: options.cluster_id,
        new_directory_id,
    };
    let dir = LogDir::open(Arc::clone(disk), path, &expected)?;
    // Otherwise a first start that is killed early would look like a failed sync.
    dir.mark_recovered()?;
    dir.mark_clean()?;
    let node_id = config.settings.shown(&["node.id", "broker.id"], node_id);
    let note = note.unwrap_or_default();
    Ok(format!("Formatted {shown} for node {node_id}.{note}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_id_is_any_text_of_one_line() {
        for id in ["MkU3OEVBNTcwNTJENDM2Qk", "my-cluster", "a=b c", "-7"] {
            assert!(is_cluster_id(id), "{id}");
        }
        for id in ["", " a", "a ", "a\nnode.id=2", &"a".repeat(256)] {
            assert!(!is_cluster_id(id), "{id}");
        }
    }

    #[test]
    fn a_release_or_a_feature_chooses_the_transaction_version() {
        for (of_release, of_feature, expected) in [
            (None, None, None),
            (Some("3.9.1"), None, Some(0)),
            (Some("4.0-IV1"), None, Some(0)),
            (Some("4.0"), Some("kraft.version=1"), None),
            (Some("3.9"), Some("transaction.version=2"), Some(2)),
            (None, Some("transaction.version=1"), Some(1)),
        ] {
            let options = FormatOptions {
                release_version: of_release.map(|text| release(text).unwrap()),
                feature: of_feature
                    .iter()
                    .map(|text| feature(text).unwrap())
                    .collect(),
                ..FormatOptions::default()
            };
            assert_eq!(options.levels().0, [expected, None, None]);
            assert_eq!(options.note_on_levels().is_some(), of_release.is_some());
        }
        assert!(release("latest").is_err());
        assert!(feature("transaction.version=3").is_err());
    }
}
