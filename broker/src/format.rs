//! Formats the data folder of a node before its first start, as `kafka-storage.sh format` does.
//!
//! A single node formats its folder itself at its first start; this command lets you choose its
//! cluster id. A node of a larger cluster must get the cluster id and the first voters here. A
//! broker that does not vote gets only the cluster id.

use std::{io, sync::Arc};

use clap::Args;
use odradek_storage::{
    log_dir::{self, DirExpectation, LogDir, LogDirError},
    uuid_text,
};

use crate::{
    config::{Config, quorum::QuorumRole},
    initial_users::{self, InitialUser},
    machine::Machine,
    voters::{InitialVoters, VotersFileError},
};

/// The options of `format`.
#[derive(Debug, Clone, Args)]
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
}

impl FormatOptions {
    /// For a node that will be added to a quorum.
    pub(crate) const fn of_member(cluster_id: String) -> Self {
        Self {
            cluster_id,
            standalone: false,
            initial_controllers: None,
            no_initial_controllers: true,
            add_scram: Vec::new(),
            ignore_formatted: false,
        }
    }

    /// For a node of a quorum that begins with these voters.
    pub(crate) fn of_quorum(cluster_id: String, voters: InitialVoters) -> Self {
        Self {
            cluster_id,
            standalone: false,
            initial_controllers: Some(voters),
            no_initial_controllers: false,
            add_scram: Vec::new(),
            ignore_formatted: false,
        }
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
    /// The cluster id does not have Kafka's form.
    #[error("\"{0}\" is not a cluster id: get one with kafka-storage.sh random-uuid")]
    ClusterId(String),
    /// The node is not one of the first voters.
    #[error("node {0} is not among the initial controllers: the list must contain node.id")]
    NotAmongVoters(i32),
    /// The node does not vote, so it cannot form a quorum.
    #[error("--standalone is for controllers, and process.roles makes this node a broker only")]
    Follower,
    /// There are several nodes, and no option names the first voters. Each node would form its own
    /// quorum, under the same cluster id.
    #[error(
        "controller.quorum.bootstrap.servers lists several nodes: list the initial voters with \
         --initial-controllers (the same list on each voter), or use --standalone, or use \
         --no-initial-controllers if the quorum already exists"
    )]
    NobodyBegins,
    /// The folder cannot be created or used.
    #[error(transparent)]
    Directory(#[from] LogDirError),
    /// The first users cannot be stored.
    #[error("write the initial users into the data folder")]
    Users(#[source] io::Error),
    /// The voters cannot be stored.
    #[error(transparent)]
    Voters(#[from] VotersFileError),
}

/// Formats the data folder that `config` names. Returns a message for the user.
pub fn format(config: &Config, options: FormatOptions) -> Result<String, FormatError> {
    format_on(&Machine::real(), config, options)
}

/// Like `format`, on a real or simulated machine.
pub(crate) fn format_on(
    machine: &Machine,
    config: &Config,
    options: FormatOptions,
) -> Result<String, FormatError> {
    let (disk, path) = (&machine.disk, &config.storage.directory);
    let shown = path.display().to_string();
    if log_dir::is_formatted(&**disk, path) {
        return if options.ignore_formatted {
            Ok(format!("{shown} is formatted already."))
        } else {
            Err(FormatError::Formatted(shown))
        };
    }
    if uuid_text::decode(&options.cluster_id).is_none() {
        return Err(FormatError::ClusterId(options.cluster_id));
    }
    let node_id = config.node_id.0;
    let votes = !matches!(config.quorum, QuorumRole::Follower(_));
    if options.standalone && !votes {
        return Err(FormatError::Follower);
    }
    // If this node becomes a voter later, it must not form its own quorum.
    let initial_controllers = if options.no_initial_controllers || !votes {
        Some(InitialVoters::default())
    } else {
        options.initial_controllers
    };
    let new_directory_id = match &initial_controllers {
        Some(voters) if !voters.is_empty() => {
            let me = voters.find(node_id);
            me.ok_or(FormatError::NotAmongVoters(node_id))?
                .key
                .directory_id
        }
        None if config.quorum == QuorumRole::WithPeers && !options.standalone => {
            return Err(FormatError::NobodyBegins);
        }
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
    Ok(format!("Formatted {shown} for node {node_id}."))
}
