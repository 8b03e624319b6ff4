//! Several brokers of one cluster on loopback, for developers and for tests that inject faults.
//!
//! Every start begins with empty folders. Brokers are killed when the [`Cluster`] is dropped. Ports
//! are fixed and below 32768, so that a broker finds its own port free when it starts again.

mod launch;
pub mod network;
mod plan;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use rustix::process::Signal;

pub use self::{launch::Launch, plan::Plan};
use crate::{
    http,
    log_errors::check_log,
    process::{self, Cpu, Running},
    server::{ADMIN_TIMEOUT, Probe, Program, START_LIMIT, Server},
};

/// How long a broker may take to end after SIGTERM.
const STOP_LIMIT: Duration = Duration::from_mins(1);

/// More voters survive more failures, and make every change of the metadata slower.
const VOTERS_MAX: u8 = 3;

/// A broker needs a port for clients, one for controllers and one for administration.
const PORTS_PER_NODE: u16 = 3;

/// Brokers that form one cluster.
#[derive(Debug)]
pub struct Cluster {
    program: Program,
    nodes: Vec<Node>,
    folder: PathBuf,
    plan: Plan,
    /// Lines for every node's properties file.
    settings: String,
    launch: Launch,
    start_duration: Duration,
}

/// A port that other brokers connect to.
#[derive(Debug, Clone, Copy)]
pub enum Listener {
    /// For clients and followers.
    Broker,
    /// For the metadata quorum.
    Controller,
}

/// A broker, whether it runs or not.
#[derive(Debug)]
struct Node {
    id: i32,
    /// Whether it is a controller too.
    votes: bool,
    port: u16,
    folder: PathBuf,
    data: PathBuf,
    /// The configs that take the place of those in the properties file.
    overrides: BTreeMap<String, String>,
    process: Option<Running>,
}

impl Cluster {
    /// Empties `folder`, formats `brokers` nodes in it, starts them, and waits until all are ready.
    /// `settings` are lines for every node's properties file.
    pub fn start(
        program: &Program,
        folder: &Path,
        port: u16,
        brokers: u8,
        settings: &[&str],
    ) -> anyhow::Result<Self> {
        Self::start_with(Launch::default(), program, folder, port, brokers, settings)
    }

    /// Like [`start`](Self::start), with TLS, a host name, or commands around the brokers.
    pub fn start_with(
        launch: Launch,
        program: &Program,
        folder: &Path,
        port: u16,
        brokers: u8,
        settings: &[&str],
    ) -> anyhow::Result<Self> {
        let mut nodes = Vec::new();
        for number in 0..u16::from(brokers) {
            let id = i32::from(number) + 1;
            let votes = number < u16::from(VOTERS_MAX);
            let port = port + number * PORTS_PER_NODE;
            nodes.push(Node::new(id, votes, port, folder, launch.folders.get(&id))?);
        }
        let voters = nodes.iter().filter(|node| node.votes);
        let mut cluster = Self {
            plan: Plan::of(voters.map(|node| (node.id, node.controller_port()))),
            program: program.clone(),
            nodes,
            folder: folder.to_owned(),
            settings: settings.join("\n"),
            launch,
            start_duration: Duration::ZERO,
        };
        for node in &cluster.nodes {
            cluster.format(node)?;
        }
        let begin = Instant::now();
        for id in cluster.ids() {
            cluster.spawn(id)?;
        }
        for id in cluster.ids() {
            cluster.wait_until_ready(id)?;
        }
        cluster.start_duration = begin.elapsed();
        Ok(cluster)
    }

    /// The time from the first exec until all nodes were ready, without the formatting.
    pub fn start_duration(&self) -> Duration {
        self.start_duration
    }

    /// The cluster id.
    pub fn id(&self) -> &str {
        &self.plan.cluster_id
    }

    /// Kills all nodes, and deletes their log directories. Their logs stay.
    pub fn delete_data(mut self) -> anyhow::Result<()> {
        for node in &mut self.nodes {
            node.process = None;
        }
        let mut ids = self.ids().into_iter();
        ids.try_for_each(|id| Ok(fs::remove_dir_all(self.data(id)?)?))
    }

    /// Gives a stopped node that does not vote an empty disk, and does not start it.
    pub fn wipe(&self, id: i32) -> anyhow::Result<()> {
        let node = self.node(id)?;
        ensure!(node.process.is_none(), "broker {id} still runs");
        ensure!(!node.votes, "broker {id} is a voter");
        fs::remove_dir_all(self.data(id)?)?;
        self.format(node)
    }

    /// The process ids of the nodes that run.
    pub fn pids(&self) -> impl Iterator<Item = u32> {
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        processes.map(Running::pid)
    }

    /// The process of a node, if it runs.
    pub fn process(&self, id: i32) -> Option<&Running> {
        self.node(id).ok()?.process.as_ref()
    }

    /// Starts one more broker, which does not vote, and waits until it is ready. Returns its id.
    pub fn add(&mut self) -> anyhow::Result<i32> {
        let last = self.nodes.last().context("there is no broker yet")?;
        let id = last.id + 1;
        let port = last.port + PORTS_PER_NODE;
        let node = Node::new(id, false, port, &self.folder, None)?;
        self.format(&node)?;
        self.nodes.push(node);
        self.spawn(id)?;
        self.wait_until_ready(id)?;
        Ok(id)
    }

    /// Removes a node that does not run, and deletes its folder.
    pub fn remove(&mut self, id: i32) -> anyhow::Result<()> {
        let node = self.node(id)?;
        ensure!(node.process.is_none(), "broker {id} still runs");
        fs::remove_dir_all(&node.folder)?;
        self.nodes.retain(|node| node.id != id);
        self.plan.voters.retain(|voter| voter.0 != id);
        Ok(())
    }

    fn format(&self, node: &Node) -> anyhow::Result<()> {
        let host = self.launch.host();
        let replicas = self.nodes.len().min(3);
        let (roles, listener) = if node.votes {
            ("broker,controller", Some(node.controller_port()))
        } else {
            ("broker", None)
        };
        let mut own = match self.program {
            Program::Odradek(_) => format!("admin.listener=127.0.0.1:{}", node.admin_port()),
            Program::Kafka(_) => "transaction.state.log.min.isr=1".to_owned(),
        };
        if let Some(token) = self.launch.admin_token {
            let file = node.folder.join("token");
            fs::write(&file, token)?;
            own = format!("{own}\nadmin.token.file={}", file.display());
        }
        let rack = if self.launch.has_racks {
            format!("broker.rack=rack-{}\n", node.id)
        } else {
            String::new()
        };
        let text = format!(
            "node.id={}\nprocess.roles={roles}\n{}\n\
             controller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers={}\nlog.dirs={}\n\
             default.replication.factor={replicas}\n\
             offsets.topic.replication.factor={replicas}\n\
             min.insync.replicas={}\n{own}\n{rack}{}",
            node.id,
            self.launch.listeners(node.port, listener),
            self.plan.controllers(host),
            node.data.display(),
            replicas.div_ceil(2),
            self.settings,
        );
        fs::write(node.properties(), text)?;
        let initial = [
            "--initial-controllers",
            &self.plan.initial_controllers(host),
        ];
        let options = if node.votes { &initial[..] } else { &[] };
        self.program.format(&node.properties(), self.id(), options)
    }

    fn server(&self, node: &Node) -> Server {
        let probe = match self.program {
            Program::Odradek(_) => Probe::Readyz(node.admin_port()),
            Program::Kafka(_) if self.launch.has_tls => Probe::Connect,
            Program::Kafka(_) => Probe::Metadata,
        };
        let mut server = Server::new(self.program.clone(), node.port, probe);
        server.arguments.push(node.properties().into());
        for (key, value) in &node.overrides {
            let words = ["--override".into(), format!("{key}={value}").into()];
            server.arguments.extend(words);
        }
        server.wrapper = self
            .launch
            .wrappers
            .get(&node.id)
            .cloned()
            .unwrap_or_default();
        server.group = network::is_own().then(|| network::group(node.id));
        server
    }

    /// The addresses of all nodes, for `bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> String {
        self.servers(&self.ids(), false)
    }

    /// The same for clients with TLS.
    pub fn tls_servers(&self) -> String {
        self.servers(&self.ids(), true)
    }

    fn servers(&self, ids: &[i32], wants_tls: bool) -> String {
        let nodes = self.nodes.iter().filter(|node| ids.contains(&node.id));
        let ports = nodes.map(|node| self.launch.client_port(node.port, wants_tls));
        let addresses: Vec<_> = ports.map(|port| format!("127.0.0.1:{port}")).collect();
        addresses.join(",")
    }

    /// The ids of all nodes, from 1.
    pub fn ids(&self) -> Vec<i32> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// The log directory of a node.
    pub fn data(&self, id: i32) -> anyhow::Result<PathBuf> {
        Ok(self.node(id)?.data.clone())
    }

    /// The file with all output of a node.
    pub fn log(&self, id: i32) -> anyhow::Result<PathBuf> {
        Ok(self.node(id)?.log())
    }

    /// The port of a node's metrics and status.
    pub fn admin_port(&self, id: i32) -> anyhow::Result<u16> {
        Ok(self.node(id)?.admin_port())
    }

    /// Sets a config of a node, from its next start on.
    pub fn set_override(&mut self, id: i32, key: &str, value: &str) -> anyhow::Result<()> {
        let overrides = &mut self.node_mut(id)?.overrides;
        overrides.insert(key.to_owned(), value.to_owned());
        Ok(())
    }

    /// Nodes that are started from now on run that program.
    pub fn change_program(&mut self, program: &Program) {
        self.program = program.clone();
    }

    /// Counts the lines that contain `words` in the logs of all nodes.
    pub fn count_in_logs(&self, words: &str) -> anyhow::Result<usize> {
        let mut count = 0;
        for node in &self.nodes {
            let log = fs::read_to_string(node.log())?;
            count += log.lines().filter(|line| line.contains(words)).count();
        }
        Ok(count)
    }

    /// Starts a node that does not run, and does not wait for it.
    pub fn spawn(&mut self, id: i32) -> anyhow::Result<()> {
        let server = self.server(self.node(id)?);
        let node = self.node_mut(id)?;
        ensure!(node.process.is_none(), "broker {id} runs already");
        node.process = Some(server.spawn(&format!("broker {id}"), &node.log())?);
        Ok(())
    }

    /// Waits until a started node is ready for clients.
    pub fn wait_until_ready(&mut self, id: i32) -> anyhow::Result<()> {
        let node = self.node(id)?;
        let server = self.server(node);
        let log = node.log();
        server.wait_until_ready(self.node_mut(id)?.running()?, &log, START_LIMIT)
    }

    /// SIGKILL.
    pub fn kill(&mut self, id: i32) -> anyhow::Result<()> {
        let node = self.node_mut(id)?;
        node.running()?.kill_now()?;
        node.process = None;
        Ok(())
    }

    /// SIGTERM, and waits for the end.
    pub fn terminate(&mut self, id: i32) -> anyhow::Result<()> {
        let node = self.node_mut(id)?;
        let process = node.process.take().context("the broker is not running")?;
        let status = process.terminate(STOP_LIMIT)?;
        // A Java program that shuts down cleanly after SIGTERM exits with 128 + 15.
        let is_java = matches!(self.program, Program::Kafka(_));
        ensure!(
            status.success() || is_java && status.code() == Some(143),
            "broker {id} ended with {status}"
        );
        Ok(())
    }

    /// SIGSTOP: the process stays, with its connections, and does nothing.
    pub fn pause(&mut self, id: i32) -> anyhow::Result<()> {
        self.node_mut(id)?.running()?.signal(Signal::STOP)
    }

    /// SIGCONT.
    pub fn resume(&mut self, id: i32) -> anyhow::Result<()> {
        self.node_mut(id)?.running()?.signal(Signal::CONT)
    }

    /// Drops the packets that broker `from` sends to the ports of broker `to`, until
    /// [`network::mend`].
    pub fn cut(&self, from: i32, to: i32) -> anyhow::Result<()> {
        let port = self.node(to)?.port;
        network::cut(from, &(port..=port + PORTS_PER_NODE - 1))
    }

    /// Like [`cut`](Self::cut), from all other brokers to one listener. Clients still reach it.
    pub fn block(&self, id: i32, listener: Listener) -> anyhow::Result<()> {
        let port = match listener {
            Listener::Broker => self.node(id)?.port,
            Listener::Controller => self.node(id)?.controller_port(),
        };
        let mut others = self.nodes.iter().filter(|node| node.id != id);
        others.try_for_each(|from| network::cut(from.id, &(port..=port)))
    }

    /// Drops the packets of the open connections between this broker and the others, until
    /// [`network::mend`]. New connections work.
    pub fn drop_connections(&self, id: i32) -> anyhow::Result<()> {
        let pid = self.process(id).context("the broker does not run")?.pid();
        let others: Vec<_> = self.pids().filter(|&other| other != pid).collect();
        network::drop_connections(pid, &others)
    }

    /// Gives a stopped voter an empty disk and starts it, as in docs/operations/cluster.md.
    /// `tool` makes the command `kafka-metadata-quorum.sh`.
    pub fn replace_disk(
        &mut self,
        id: i32,
        tool: impl Fn() -> anyhow::Result<Command>,
    ) -> anyhow::Result<()> {
        let mut others = self.ids();
        others.retain(|other| *other != id);
        let servers = self.servers(&others, false);
        let quorum = || {
            let mut tool = tool()?;
            tool.args(["--bootstrap-server", &servers]);
            anyhow::Ok(tool)
        };
        let data = self.data(id)?;
        let properties = self.node(id)?.properties();
        let identity = fs::read_to_string(data.join("meta.properties"))?;
        let mut lines = identity.lines();
        let lost = lines.find_map(|line| line.strip_prefix("directory.id="));
        let lost = lost.context("find the directory id")?;
        fs::remove_dir_all(data)?;

        let mut remove = quorum()?;
        remove.args(["remove-controller", "--controller-id", &id.to_string()]);
        process::output(remove.arg(format!("--controller-directory-id={lost}")))?;
        self.program
            .format(&properties, self.id(), &["--no-initial-controllers"])?;
        self.spawn(id)?;
        let mut add = quorum()?;
        add.arg("--command-config").arg(properties);
        process::output(add.arg("add-controller"))?;
        Ok(())
    }

    /// Processor time of all nodes that run, so far.
    pub fn cpu(&self) -> anyhow::Result<Cpu> {
        let mut sum = Cpu::default();
        for process in self.nodes.iter().filter_map(|it| it.process.as_ref()) {
            let Cpu { user, system } = process.cpu()?;
            sum.user += user;
            sum.system += system;
        }
        Ok(sum)
    }

    /// Memory of each node that runs, in MB.
    pub fn memory_mb(&self) -> anyhow::Result<Vec<f64>> {
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        processes.map(|it| it.memory_mb("VmRSS")).collect()
    }

    /// The highest number of open files of any broker.
    pub fn open_files(&self) -> anyhow::Result<usize> {
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        let counts = processes.map(Running::open_files);
        let counts: Vec<_> = counts.collect::<anyhow::Result<_>>()?;
        counts.into_iter().max().context("no broker runs")
    }

    /// The value of a node's metric at `/metrics`; `None` if it is not available.
    pub fn metric(&self, id: i32, name: &str) -> Option<f64> {
        let metrics = self.get(id, "/metrics").ok()?;
        let mut samples = metrics.lines().filter_map(|line| line.split_once(' '));
        let (_, value) = samples.find(|(found, _)| *found == name)?;
        value.trim().parse().ok()
    }

    /// A page of the node's admin port.
    pub fn get(&self, id: i32, path: &str) -> anyhow::Result<String> {
        let port = self.node(id)?.admin_port();
        let response = match self.launch.admin_token {
            Some(token) if path != "/metrics" => http::get_with_token(port, path, token),
            _ => http::get_within(port, path, ADMIN_TIMEOUT),
        };
        Ok(response
            .with_context(|| format!("ask broker {id} for {path}"))?
            .1)
    }

    /// Sends a POST to the node's admin port, and fails if it is refused.
    pub fn post(&self, id: i32, path: &str) -> anyhow::Result<()> {
        let token = self.launch.admin_token;
        let authorization = token.map(|it| format!("Authorization: Bearer {it}\r\n"));
        let headers = authorization.unwrap_or_default() + http::JSON;
        let port = self.node(id)?.admin_port();
        let sent = http::send(port, &format!("POST {path}"), &headers, "")?;
        let (status, body) = http::receive(sent)?;
        ensure!(
            status == 200,
            "broker {id} answers {path} with {status}: {body}"
        );
        Ok(())
    }

    /// Fails when a broker that should run has ended.
    pub fn check_alive(&mut self) -> anyhow::Result<()> {
        let mut running = self.nodes.iter_mut().filter_map(|it| it.process.as_mut());
        running.try_for_each(Running::check_alive)
    }

    /// Fails if a broker has logged an ERROR. A cluster needs no operator after kills and cuts.
    pub fn check_logs(&self) -> anyhow::Result<()> {
        let mut logs = self.nodes.iter().map(Node::log);
        logs.try_for_each(|log| check_log(&log))
    }

    fn node(&self, id: i32) -> anyhow::Result<&Node> {
        let found = self.nodes.iter().find(|node| node.id == id);
        found.with_context(|| format!("there is no broker {id}"))
    }

    fn node_mut(&mut self, id: i32) -> anyhow::Result<&mut Node> {
        let found = self.nodes.iter_mut().find(|node| node.id == id);
        found.with_context(|| format!("there is no broker {id}"))
    }
}

impl Node {
    /// A node with an empty folder below that of its cluster. Its data is there too, or on `disk`.
    fn new(
        id: i32,
        votes: bool,
        port: u16,
        cluster: &Path,
        disk: Option<&PathBuf>,
    ) -> anyhow::Result<Self> {
        let folder = cluster.join(format!("node-{id}"));
        let data = disk.unwrap_or(&folder).join("data");
        for old in [&data, &folder].into_iter().filter(|it| it.exists()) {
            fs::remove_dir_all(old).with_context(|| format!("empty {}", old.display()))?;
        }
        fs::create_dir_all(&folder)?;
        Ok(Self {
            id,
            votes,
            port,
            folder,
            data,
            overrides: BTreeMap::new(),
            process: None,
        })
    }

    fn controller_port(&self) -> u16 {
        self.port + 1
    }

    fn admin_port(&self) -> u16 {
        self.port + 2
    }

    fn properties(&self) -> PathBuf {
        self.folder.join("server.properties")
    }

    fn log(&self) -> PathBuf {
        self.folder.join("server.log")
    }

    fn running(&mut self) -> anyhow::Result<&mut Running> {
        let id = self.id;
        let process = self.process.as_mut();
        process.with_context(|| format!("broker {id} does not run"))
    }
}
