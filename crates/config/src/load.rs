//! Loads the file or the variables, and the flags. The result is a [`Config`], or a list of all
//! problems.
//!
//! Loading reads the configuration and the secrets that it names, and creates nothing.

use std::{
    collections::BTreeMap,
    fmt, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use odradek_protocol::BrokerId;
use odradek_security::tls::TlsSettings;
use odradek_text::{ReadError, properties::FILE_BYTES_MAX};

use crate::{
    Config, Fetch, Groups, Liveness, Loaded, Network, Offsets, QuotaWindows, Replication, Storage,
    Surroundings, Topics, Transactions,
    check::Checked,
    client_racks::{self, ClientRacks},
    console::ConsoleConfig,
    group::{self, ConsumerGroups, GroupConfig, ShareGroups},
    listeners::{self, Address, Listeners},
    monitoring::Monitoring,
    problem::{Problem, Problems, Warning},
    quorum::{self, QuorumRole},
    raw,
    relay::RelayConfig,
    roles, secrets,
    security::{self, ADMIN_LISTENER, Authorization, ListenerSecurity, Peers},
    settings::Settings,
    sizing::{self, Memory},
    tier::TierConfig,
    topic::TopicDefaults,
    topic_policy, variables, zookeeper,
};

/// Reads and checks a configuration: first the file, or without a file the environment variables,
/// then the overrides.
pub fn load(
    file: Option<&Path>,
    overrides: &[String],
    surroundings: &Surroundings,
) -> Result<Loaded, Problems> {
    load_into(Checked::lenient(), file, overrides, surroundings)
}

/// Like [`load`], but every unknown key is a problem.
pub fn load_strictly(
    file: Option<&Path>,
    overrides: &[String],
    surroundings: &Surroundings,
) -> Result<Loaded, Problems> {
    load_into(Checked::strict(), file, overrides, surroundings)
}

/// Like [`load`], but only the admin listener of the result is meaningful. A health check lacks the
/// variables that a start script gave to the broker, so its other keys may not fit together.
pub fn load_admin_listener(
    file: Option<&Path>,
    overrides: &[String],
    surroundings: &Surroundings,
) -> Result<Loaded, Problems> {
    // Every configuration needs a log directory.
    const NEEDED: [&str; 3] = ["admin.listener", "config.providers", "log.dir"];
    let mut checked = Checked::lenient();
    let (mut entries, _) = gather(&mut checked, file, overrides, surroundings);
    roles::adapt(&mut entries);
    entries.retain(|entry| NEEDED.iter().any(|start| entry.key.starts_with(start)));
    build(entries, checked, surroundings)
}

fn load_into(
    mut checked: Checked,
    file: Option<&Path>,
    overrides: &[String],
    surroundings: &Surroundings,
) -> Result<Loaded, Problems> {
    let (entries, first_start) = gather(&mut checked, file, overrides, surroundings);
    let loaded = build(entries, checked, surroundings)?;
    Ok(Loaded {
        first_start,
        ..loaded
    })
}

/// The entries of all sources. A later entry overrides an earlier one.
fn gather(
    checked: &mut Checked,
    file: Option<&Path>,
    overrides: &[String],
    surroundings: &Surroundings,
) -> (Vec<raw::Entry>, Option<variables::FirstStart>) {
    let problems = &mut checked.problems;
    let (of_file, has_variables) = file.map_or((Vec::new(), true), |it| read_file(it, problems));
    let mut entries = Vec::new();
    if has_variables {
        if let Some(path) = variables::mounted_file(surroundings) {
            (entries, _) = read_file(path, problems);
        }
        entries.extend(variables::entries(surroundings, problems));
    }
    entries.extend(of_file);
    for text in overrides {
        match raw::parse_override(text) {
            Ok(entry) => entries.push(entry),
            Err(error) => problems.push(error.into()),
        }
    }
    if !has_variables {
        checked.warnings.extend(variables::ignored(surroundings));
        return (entries, None);
    }
    let defaults = variables::defaults(surroundings, &entries, problems);
    let entries = [defaults, entries].concat();
    let first_start = variables::first_start(surroundings, &entries);
    (entries, first_start)
}

/// The entries of a file, and whether it begins with [`variables::INCLUDE`].
fn read_file(path: &Path, problems: &mut Vec<Problem>) -> (Vec<raw::Entry>, bool) {
    let name = path.display().to_string();
    match odradek_text::read(path, FILE_BYTES_MAX) {
        Ok(text) => match raw::parse_properties(&name, &text) {
            Ok(entries) => return (entries, text.starts_with(variables::INCLUDE)),
            Err(error) => problems.push(error.into()),
        },
        Err(error) => problems.push(unreadable(name, &error)),
    }
    (Vec::new(), false)
}

fn unreadable(name: String, error: &ReadError) -> Problem {
    let (place, what, remedy) = match error {
        ReadError::Io { error, .. } => (
            name,
            format!("cannot read the configuration ({error})"),
            match error.kind() {
                io::ErrorKind::NotFound => {
                    "check the path, or start without a file to use the defaults"
                }
                _ => "make it readable to the user the broker runs as",
            },
        ),
        ReadError::TooLarge { bytes_max, .. } => (
            name,
            format!("the file is larger than {} MiB", bytes_max >> 20),
            "check that it is a file of properties",
        ),
        ReadError::NotText { error, .. } => (
            format!("{name}:{}", error.line),
            "this is not text in UTF-8, or in UTF-16 with a byte order mark".to_owned(),
            "save the file as UTF-8",
        ),
    };
    Problem {
        place,
        what,
        remedy: remedy.to_owned(),
    }
}

/// Checks entries that are already parsed, and builds the configuration from them.
pub(super) fn build(
    entries: Vec<raw::Entry>,
    checked: Checked,
    surroundings: &Surroundings,
) -> Result<Loaded, Problems> {
    let sources = Arc::new(Sources {
        entries: entries.clone(),
        surroundings: surroundings.clone(),
    });
    let checked = check_each(entries, checked, surroundings);
    let mut settings = checked.settings;
    let mut problems = checked.problems;
    let mut warnings = checked.warnings;

    let node_id = node_id(&settings, &mut problems);
    check_session_timeouts(&settings, &mut problems);
    problems.extend(zookeeper::problem(&settings));
    problems.extend(client_racks::problem(&settings));
    let mut listeners = listeners::resolve(&settings, &mut problems);
    let quorum = quorum::resolve(&settings, node_id, listeners.as_ref(), &mut problems);
    let add_jaas = |it| secrets::add_jaas_file(&mut settings, it, surroundings).err();
    let jaas = listeners.as_ref().and_then(add_jaas);
    let mut found = Vec::new();
    let (security, peers) = security(&settings, listeners.as_mut(), &quorum, &mut found);
    match jaas {
        // The keys name all users, so the file is not needed.
        Some(Problem { place, what, .. }) if found.is_empty() => {
            warnings.push(Warning { place, what });
        }
        // Without the JAAS file, each listener would report its missing users too.
        Some(problem) => problems.push(problem),
        None => problems.extend(found),
    }
    let admin_listener = admin_listener(&settings, &mut problems);
    let admin_tls =
        security::resolve_http(&settings, "admin.ssl.enable", ADMIN_LISTENER, &mut problems);
    let console = console(&settings, listeners.as_ref(), &security, &mut problems);
    let tier = TierConfig::read(&settings, surroundings, &mut problems);
    let relay = RelayConfig::read(&settings, surroundings, &tier, &mut problems);
    check_bootstrap(&settings, &quorum, listeners.as_ref(), &mut problems);
    let directory = data_folder(&settings, surroundings, &mut problems);
    let (Some(listeners), Some(directory), true) = (listeners, directory, problems.is_empty())
    else {
        return Err(Problems(problems));
    };
    warnings.extend(listeners::unopened(&settings, &listeners));
    warnings.extend(group::warnings(&settings));
    warnings.extend(topic_policy::warning(&settings, &quorum));
    warnings.extend(zookeeper::warnings(&settings, &quorum));
    let node = Node {
        id: node_id,
        quorum,
        listeners,
        security,
        peers,
        admin_listener,
        admin_tls,
        console,
        tier,
        relay,
        directory,
        sources,
    };
    protected(Config::assemble(node, settings), warnings)
}

/// Refuses a configuration whose protection has no effect.
fn protected(config: Config, warnings: Vec<Warning>) -> Result<Loaded, Problems> {
    let problems = config.missing_protections();
    if !problems.is_empty() {
        return Err(Problems(problems));
    }
    Ok(Loaded {
        config,
        warnings,
        first_start: None,
    })
}

/// Resolves the providers, and checks each key on its own.
fn check_each(
    entries: Vec<raw::Entry>,
    mut checked: Checked,
    surroundings: &Surroundings,
) -> Checked {
    if let Some(name) = &surroundings.host_name {
        checked.settings.host_name.clone_from(name);
    }
    let problems = &mut checked.problems;
    let warnings = &mut checked.warnings;
    let mut entries = secrets::resolve_providers(entries, surroundings, problems, warnings);
    roles::adapt(&mut entries);
    let folder = raw::last(&entries, "log.dirs").or_else(|| raw::last(&entries, "log.dir"));
    let folder = folder.map(|entry| PathBuf::from(&entry.value));
    for entry in entries {
        // The metadata log is in the log directory anyway.
        if entry.key != "metadata.log.dir" || folder.as_deref() != Some(Path::new(&entry.value)) {
            checked.apply(entry);
        }
    }
    sizing::derive_defaults(&mut checked.settings, surroundings.machine);
    checked
}

/// Node settings that are derived from several keys. They do not change while the broker runs.
struct Node {
    id: BrokerId,
    quorum: QuorumRole,
    listeners: Listeners,
    security: BTreeMap<String, ListenerSecurity>,
    peers: Peers,
    admin_listener: Option<Address>,
    admin_tls: Option<TlsSettings>,
    console: Option<ConsoleConfig>,
    tier: TierConfig,
    relay: RelayConfig,
    directory: PathBuf,
    sources: Arc<Sources>,
}

/// The entries as they were written, with their references to secrets.
pub(super) struct Sources {
    entries: Vec<raw::Entry>,
    surroundings: Surroundings,
}

impl fmt::Debug for Sources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sources").finish_non_exhaustive()
    }
}

impl Config {
    /// Builds the configuration of the start again, from the secrets that its providers and its
    /// JAAS file have now. The configuration file is not read, because a restart may name another.
    /// Blocks.
    pub fn with_secrets_reloaded(&self) -> Result<Self, Problems> {
        let entries = self.sources.entries.clone();
        Ok(build(entries, Checked::lenient(), &self.sources.surroundings)?.config)
    }

    /// Builds the configuration from the settings and the resolved node settings.
    fn assemble(node: Node, settings: Settings) -> Self {
        let Node {
            id,
            quorum,
            listeners,
            security,
            peers,
            admin_listener,
            admin_tls,
            console,
            tier,
            relay,
            directory,
            sources,
        } = node;
        Self {
            node_id: id,
            quorum,
            rack: settings.text("broker.rack").map(str::to_owned),
            client_racks: ClientRacks::new(&settings),
            listeners,
            security,
            peers,
            authorization: Authorization::read(&settings),
            admin_listener,
            admin_tls,
            console,
            tier,
            relay,
            admin_token_file: settings.text("admin.token.file").map(PathBuf::from),
            mirror: crate::mirror::MirrorConfig::new(&settings),
            monitoring: Monitoring::new(&settings),
            audit: crate::audit::AuditConfig::read(&settings),
            admin_bootstrap: settings.boolean("admin.bootstrap"),
            network: Network::new(&settings),
            memory: Memory::new(&settings),
            topics: Topics::new(&settings),
            topic_defaults: TopicDefaults::new(&settings),
            storage: Storage::new(&settings, directory),
            liveness: Liveness::new(&settings),
            fetch: Fetch::new(&settings),
            replication: Replication::new(&settings),
            groups: Groups::new(&settings),
            consumer_groups: ConsumerGroups::new(&settings),
            share_groups: ShareGroups::new(&settings),
            group_defaults: GroupConfig::defaults(&settings),
            offsets: Offsets::new(&settings),
            transactions: Transactions::new(&settings),
            quotas: QuotaWindows::new(&settings),
            settings,
            sources,
        }
    }

    /// A copy of this configuration with new values for the dynamic keys.
    pub(super) fn with_settings(&self, settings: Settings) -> Self {
        let node = Node {
            id: self.node_id,
            quorum: self.quorum.clone(),
            listeners: self.listeners.clone(),
            security: self.security.clone(),
            peers: self.peers.clone(),
            admin_listener: self.admin_listener.clone(),
            admin_tls: self.admin_tls.clone(),
            console: self.console.clone(),
            tier: self.tier.clone(),
            relay: self.relay.clone(),
            directory: self.storage.directory.clone(),
            sources: Arc::clone(&self.sources),
        };
        Self::assemble(node, settings)
    }
}

fn node_id(settings: &Settings, problems: &mut Vec<Problem>) -> BrokerId {
    let node_id = settings.number("node.id");
    let broker_id: i32 = settings.number("broker.id");
    if broker_id < 0 {
        return BrokerId(node_id);
    }
    if settings.is_written("node.id") && node_id != broker_id {
        let node_id = settings.shown(&["node.id"], node_id);
        problems.push(settings.problem(
            "broker.id",
            format!("the value is {broker_id}, but node.id is {node_id}"),
            "keep only node.id",
        ));
    }
    BrokerId(broker_id)
}

/// If the minimum session timeout is above the maximum, no member can join any group.
fn check_session_timeouts(settings: &Settings, problems: &mut Vec<Problem>) {
    let min: i32 = settings.number("group.min.session.timeout.ms");
    let max: i32 = settings.number("group.max.session.timeout.ms");
    if max < min {
        let min = settings.shown(&["group.min.session.timeout.ms"], min);
        problems.push(settings.problem(
            "group.max.session.timeout.ms",
            format!("{max} is less than group.min.session.timeout.ms ({min})"),
            "raise the maximum, or lower the minimum",
        ));
    }
}

/// Resolves the TLS and SASL settings of each listener, and those for connections to other nodes.
fn security(
    settings: &Settings,
    listeners: Option<&mut Listeners>,
    quorum: &QuorumRole,
    problems: &mut Vec<Problem>,
) -> (BTreeMap<String, ListenerSecurity>, Peers) {
    let mut found = BTreeMap::new();
    let mut peers = Peers::default();
    let Some(listeners) = listeners else {
        return (found, peers);
    };
    for listener in listeners.open.iter().chain(&listeners.controller) {
        if let Some(security) = security::resolve(settings, listener, problems) {
            found.insert(listener.name.clone(), security);
        }
    }
    let mut open = listeners.open.iter();
    let brokers = open.find(|listener| listener.name == listeners.inter_broker);
    let is_alone = *quorum == QuorumRole::Alone;
    if let Some(brokers) = brokers {
        if is_alone {
            return (found, peers);
        }
        peers.brokers =
            security::resolve_to_brokers(settings, &brokers.name, brokers.protocol, problems);
    } else if let Some(peer) = security::resolve_probes(settings, &listeners.inter_broker) {
        peers.brokers = peer;
    } else {
        listeners.inter_broker.clear();
    }
    // An only controller needs these keys when the quorum grows, and can start without them.
    let mut missing = Vec::new();
    peers.controllers =
        security::resolve_to_controllers(settings, &listeners.of_controllers, &mut missing);
    if !is_alone {
        problems.extend(missing);
    }
    (found, peers)
}

fn admin_listener(settings: &Settings, problems: &mut Vec<Problem>) -> Option<Address> {
    let text = settings
        .text("admin.listener")
        .filter(|text| !text.is_empty())?;
    let address = Address::parse(text);
    if address.is_none() {
        problems.push(settings.problem(
            "admin.listener",
            format!("\"{text}\" is not an address"),
            "write it as host:port, or leave the value empty to switch the admin port off",
        ));
    }
    address
}

fn console(
    settings: &Settings,
    listeners: Option<&Listeners>,
    security: &BTreeMap<String, ListenerSecurity>,
    problems: &mut Vec<Problem>,
) -> Option<ConsoleConfig> {
    if roles::is_controller_only(settings) {
        return None;
    }
    let console = ConsoleConfig::read(settings, problems)?;
    // A listener without an entry has a problem of its own.
    let listeners =
        listeners.filter(|all| all.open.iter().all(|it| security.contains_key(&it.name)));
    problems.extend(console.problem(settings, listeners?, security));
    Some(console)
}

/// With `admin.bootstrap`, the node needs an admin port and a token to receive its cluster id and
/// voters. A voter also needs a controller listener.
fn check_bootstrap(
    settings: &Settings,
    quorum: &QuorumRole,
    listeners: Option<&Listeners>,
    problems: &mut Vec<Problem>,
) {
    if !settings.boolean("admin.bootstrap") {
        return;
    }
    let is_empty = |key| settings.text(key).unwrap_or_default().is_empty();
    let missing = ["admin.listener", "admin.token.file"].into_iter();
    for key in missing.filter(|key| is_empty(key)) {
        problems.push(settings.problem(
            "admin.bootstrap",
            format!("this node cannot receive the bootstrap request without {key}"),
            &format!("set {key}"),
        ));
    }
    let votes = !matches!(quorum, QuorumRole::Follower(_));
    if votes && listeners.is_some_and(|listeners| listeners.controller.is_none()) {
        problems.push(settings.problem(
            "admin.bootstrap",
            "the other controllers cannot reach this node".to_owned(),
            "add a controller listener, for example CONTROLLER://host:9093 in listeners",
        ));
    }
}

fn data_folder(
    settings: &Settings,
    surroundings: &Surroundings,
    problems: &mut Vec<Problem>,
) -> Option<PathBuf> {
    let key = if settings.text("log.dirs").is_some() {
        "log.dirs"
    } else {
        "log.dir"
    };
    let folders: Vec<_> = settings.list(key).collect();
    match folders[..] {
        // An existing folder of such a name has the data.
        [folder] if folder.starts_with(['~', '$', '"', '\'']) && !Path::new(folder).exists() => {
            let what = format!("{folder} would be a relative path, because no shell expands it");
            problems.push(settings.problem(key, what, "write the full path, without quotes"));
            None
        }
        [folder] => Some(PathBuf::from(folder)),
        [] => {
            let folder = surroundings.data_folder();
            if folder.is_none() {
                problems.push(settings.problem(
                    "log.dirs",
                    "there is no home folder for the default log directory".to_owned(),
                    "set log.dirs to the path of the log directory",
                ));
            }
            folder
        }
        [..] => {
            problems.push(settings.problem(
                key,
                format!(
                    "it lists {} folders, but only one is supported so far",
                    folders.len()
                ),
                "keep one; use RAID or LVM to join disks",
            ));
            None
        }
    }
}
