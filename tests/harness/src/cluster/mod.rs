//! Several brokers of one cluster on loopback, for developers and for tests that inject faults.
//!
//! Every start begins with empty folders. Brokers are killed when the [`Cluster`] is dropped. Ports
//! are fixed and below 32768, so that a broker finds its own port free when it starts again.

mod launch;
pub(crate) mod network;
mod program;

use std::{
    fs::{self, File, OpenOptions},
    io::Read,
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::Stdio,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};

pub(crate) use self::{launch::Launch, program::Program};
use crate::{
    broker,
    process::{Cpu, Running},
    tools::Tools,
    workspace,
};

/// How long brokers may take until they are ready. Apache Kafka needs minutes for 10 000 logs.
const START_LIMIT: Duration = Duration::from_mins(5);

/// How long a broker may take to end after SIGTERM.
const STOP_LIMIT: Duration = Duration::from_mins(1);

/// More voters survive more failures, and make every change of the metadata slower.
const VOTERS_MAX: u8 = 3;

/// A broker needs a port for clients, one for controllers and one for administration.
const PORTS_PER_NODE: u16 = 3;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, clap::Subcommand)]
enum ClusterCommand {
    /// Starts a new, empty cluster on 127.0.0.1, which runs until Ctrl-C.
    Up {
        /// How many brokers; the first three are the voters of the metadata quorum.
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
        brokers: u8,
        /// The first port, below 32768; each broker takes three.
        #[arg(long, default_value_t = 19092)]
        port: u16,
    },
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let ClusterCommand::Up { brokers, port } = arguments.command;
    let program = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let folder = workspace::target_folder("cluster")?;
    let begin = Instant::now();
    let mut cluster = Cluster::start(&program, &folder, port, brokers, &[])?;
    println!(
        "{brokers} brokers are ready after {:.1} s; Ctrl-C ends them",
        begin.elapsed().as_secs_f64()
    );
    println!("bootstrap.servers={}", cluster.bootstrap_servers());
    for node in &cluster.nodes {
        if let Some(url) = program::console(node.admin()) {
            println!("the console of broker {} is at {url}", node.id);
        }
    }
    println!("data and logs are in {}", folder.display());
    loop {
        cluster.check_alive()?;
        sleep(Duration::from_millis(200));
    }
}

/// Brokers that form one cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    program: Program,
    nodes: Vec<Node>,
    folder: PathBuf,
    /// The cluster id.
    id: String,
    /// Lines for every node's properties file.
    settings: String,
    launch: Launch,
    start_duration: Duration,
}

/// A port that other brokers connect to.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Listener {
    /// For clients and followers.
    Broker,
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
    /// Generated once: with another id, the cluster would treat the node as a new member.
    directory_id: String,
    process: Option<Running>,
}

impl Cluster {
    /// Empties `folder`, formats `brokers` nodes in it, starts them, and waits until all are ready.
    /// `settings` are lines for every node's properties file.
    pub(crate) fn start(
        program: &Program,
        folder: &Path,
        port: u16,
        brokers: u8,
        settings: &[&str],
    ) -> anyhow::Result<Self> {
        Self::start_with(Launch::default(), program, folder, port, brokers, settings)
    }

    /// Like [`start`](Self::start), with TLS, a host name, or commands around the brokers.
    pub(crate) fn start_with(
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
            nodes.push(Node::new(id, votes, port, folder)?);
        }
        let mut cluster = Self {
            program: program.clone(),
            nodes,
            folder: folder.to_owned(),
            id: random_id()?,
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
    pub(crate) fn start_duration(&self) -> Duration {
        self.start_duration
    }

    /// The cluster id.
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    /// Kills all nodes, and deletes their data folders. Their logs stay.
    pub(crate) fn delete_data(mut self) -> anyhow::Result<()> {
        for node in &mut self.nodes {
            node.process = None;
        }
        let mut ids = self.ids().into_iter();
        ids.try_for_each(|id| Ok(fs::remove_dir_all(self.data(id)?)?))
    }

    /// Gives a stopped node that does not vote an empty disk, and does not start it.
    pub(crate) fn wipe(&self, id: i32) -> anyhow::Result<()> {
        let node = self.node(id)?;
        ensure!(node.process.is_none(), "broker {id} still runs");
        ensure!(!node.votes, "broker {id} is a voter");
        fs::remove_dir_all(self.data(id)?)?;
        self.format(node)
    }

    /// The process ids of the nodes that run.
    pub(crate) fn pids(&self) -> impl Iterator<Item = u32> {
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        processes.map(Running::pid)
    }

    /// The process of a node, if it runs.
    pub(crate) fn process(&self, id: i32) -> Option<&Running> {
        self.node(id).ok()?.process.as_ref()
    }

    /// Starts one more broker, which does not vote, and waits until it is ready. Returns its id.
    pub(crate) fn add(&mut self) -> anyhow::Result<i32> {
        let last = self.nodes.last().context("there is no broker yet")?;
        let (id, port) = (last.id + 1, last.port + PORTS_PER_NODE);
        let node = Node::new(id, false, port, &self.folder)?;
        self.format(&node)?;
        self.nodes.push(node);
        self.spawn(id)?;
        self.wait_until_ready(id)?;
        Ok(id)
    }

    /// Removes a node that does not run, and deletes its folder.
    pub(crate) fn remove(&mut self, id: i32) -> anyhow::Result<()> {
        let node = self.node(id)?;
        ensure!(node.process.is_none(), "broker {id} still runs");
        fs::remove_dir_all(&node.folder)?;
        self.nodes.retain(|node| node.id != id);
        Ok(())
    }

    fn format(&self, node: &Node) -> anyhow::Result<()> {
        let voters = || self.nodes.iter().filter(|node| node.votes);
        let controller = |node: &Node| self.launch.advertised(node.controller());
        let controllers: Vec<_> = voters().map(controller).collect();
        let voters: Vec<_> = voters()
            .map(|node| format!("{}@{}:{}", node.id, controller(node), node.directory_id))
            .collect();
        let replicas = self.nodes.len().min(3);
        let (roles, listener) = if node.votes {
            ("broker,controller", Some(node.controller()))
        } else {
            ("broker", None)
        };
        let mut text = format!(
            "node.id={}\nprocess.roles={roles}\n{}\n\
             controller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers={}\nlog.dirs={}\n\
             default.replication.factor={replicas}\n\
             offsets.topic.replication.factor={replicas}\n\
             min.insync.replicas={}\n",
            node.id,
            self.launch.listeners(node.client(), listener),
            controllers.join(","),
            node.folder.join("data").display(),
            replicas.div_ceil(2),
        );
        text.push_str(&self.program.settings(node.admin()));
        text.push_str(&self.settings);
        fs::write(node.properties(), text)?;
        let mut command = self.program.format();
        command.args(["--cluster-id", &self.id, "--config"]);
        command.arg(node.properties());
        if node.votes {
            command.args(["--initial-controllers", &voters.join(",")]);
        }
        workspace::output(&mut command)?;
        Ok(())
    }

    /// The addresses of all nodes, for `bootstrap.servers`.
    pub(crate) fn bootstrap_servers(&self) -> String {
        let addresses: Vec<_> = self
            .nodes
            .iter()
            .map(|it| it.client().to_string())
            .collect();
        addresses.join(",")
    }

    /// The ids of all nodes, from 1.
    pub(crate) fn ids(&self) -> Vec<i32> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// The data folder of a node.
    pub(crate) fn data(&self, id: i32) -> anyhow::Result<PathBuf> {
        Ok(self.node(id)?.folder.join("data"))
    }

    /// Nodes that are started from now on run that program.
    pub(crate) fn change_program(&mut self, program: &Program) {
        self.program = program.clone();
    }

    /// Counts the lines that contain `words` in the logs of all nodes.
    pub(crate) fn count_in_logs(&self, words: &str) -> anyhow::Result<usize> {
        let mut count = 0;
        for node in &self.nodes {
            let log = fs::read_to_string(node.log())?;
            count += log.lines().filter(|line| line.contains(words)).count();
        }
        Ok(count)
    }

    /// Starts a node that does not run, and does not wait for it.
    pub(crate) fn spawn(&mut self, id: i32) -> anyhow::Result<()> {
        let command = self.program.start(&self.node(id)?.properties());
        let mut command = self.launch.wrap(id, command);
        let node = self.node_mut(id)?;
        ensure!(node.process.is_none(), "broker {id} runs already");
        let log = node.log();
        let output = OpenOptions::new().create(true).append(true).open(&log)?;
        network::label(&mut command, id);
        command.stdin(Stdio::null());
        command.stdout(output.try_clone()?).stderr(output);
        node.process = Some(Running::start(&format!("broker {id}"), &mut command)?);
        Ok(())
    }

    /// Waits until a started node is ready for clients.
    pub(crate) fn wait_until_ready(&mut self, id: i32) -> anyhow::Result<()> {
        let deadline = Instant::now() + START_LIMIT;
        let (program, has_tls) = (self.program.clone(), self.launch.has_tls);
        let node = self.node_mut(id)?;
        let log = node.log();
        while !program.is_ready(node.client(), node.admin(), has_tls) {
            node.running()?
                .check_alive()
                .with_context(|| format!("its output is in {}", log.display()))?;
            if deadline < Instant::now() {
                bail!(
                    "broker {id} is not ready after {START_LIMIT:?}: its output is in {}",
                    log.display()
                );
            }
            sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self, id: i32) -> anyhow::Result<()> {
        let node = self.node_mut(id)?;
        node.running()?.kill_now()?;
        node.process = None;
        Ok(())
    }

    /// SIGTERM, and waits for the end.
    pub(crate) fn terminate(&mut self, id: i32) -> anyhow::Result<()> {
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
    pub(crate) fn pause(&mut self, id: i32) -> anyhow::Result<()> {
        self.node_mut(id)?.running()?.pause()
    }

    /// SIGCONT.
    pub(crate) fn resume(&mut self, id: i32) -> anyhow::Result<()> {
        self.node_mut(id)?.running()?.resume()
    }

    /// Drops the packets that broker `from` sends to the ports of broker `to`, until
    /// [`network::mend`].
    pub(crate) fn cut(&self, from: i32, to: i32) -> anyhow::Result<()> {
        let port = self.node(to)?.port;
        network::cut(from, &(port..=port + PORTS_PER_NODE - 1))
    }

    /// Like [`cut`](Self::cut), from all other brokers to one listener. Clients still reach it.
    pub(crate) fn block(&self, id: i32, listener: Listener) -> anyhow::Result<()> {
        let port = match listener {
            Listener::Broker => self.node(id)?.client().port(),
            Listener::Controller => self.node(id)?.controller().port(),
        };
        let mut others = self.nodes.iter().filter(|node| node.id != id);
        others.try_for_each(|from| network::cut(from.id, &(port..=port)))
    }

    /// Drops the packets of the open connections between this broker and the others, until
    /// [`network::mend`]. New connections work.
    pub(crate) fn drop_connections(&self, id: i32) -> anyhow::Result<()> {
        let pid = self.process(id).context("the broker does not run")?.pid();
        let others: Vec<_> = self.pids().filter(|&other| other != pid).collect();
        network::drop_connections(pid, &others)
    }

    /// Gives a stopped voter an empty disk and starts it, as in docs/operations/cluster.md.
    pub(crate) fn replace_disk(&mut self, id: i32, tools: &Tools) -> anyhow::Result<()> {
        let others = self.nodes.iter().filter(|node| node.id != id);
        let servers: Vec<_> = others.map(|node| node.client().to_string()).collect();
        let quorum = || {
            let mut tool = tools.command("metadata-quorum")?;
            tool.args(["--bootstrap-server", &servers.join(",")]);
            anyhow::Ok(tool)
        };
        let (data, properties) = (self.data(id)?, self.node(id)?.properties());
        let identity = fs::read_to_string(data.join("meta.properties"))?;
        let mut lines = identity.lines();
        let lost = lines.find_map(|line| line.strip_prefix("directory.id="));
        let lost = lost.context("find the directory id")?;
        fs::remove_dir_all(data)?;

        let mut remove = quorum()?;
        remove.args(["remove-controller", "--controller-id", &id.to_string()]);
        workspace::output(remove.arg(format!("--controller-directory-id={lost}")))?;
        let mut format = self.program.format();
        format.args(["--cluster-id", &self.id, "--no-initial-controllers"]);
        workspace::output(format.arg("--config").arg(&properties))?;
        self.spawn(id)?;
        let mut add = quorum()?;
        add.arg("--command-config").arg(properties);
        workspace::output(add.arg("add-controller"))?;
        Ok(())
    }

    /// Processor time of all nodes that run, so far.
    pub(crate) fn cpu(&self) -> anyhow::Result<Cpu> {
        let mut sum = Cpu::default();
        for process in self.nodes.iter().filter_map(|it| it.process.as_ref()) {
            let Cpu { user, system } = process.cpu()?;
            sum.user += user;
            sum.system += system;
        }
        Ok(sum)
    }

    /// Memory of each node that runs, in MB.
    pub(crate) fn memory_mb(&self) -> anyhow::Result<Vec<f64>> {
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        processes.map(|it| it.memory_mb("VmRSS")).collect()
    }

    /// The highest number of open files of any broker.
    pub(crate) fn open_files(&self) -> anyhow::Result<usize> {
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        let counts = processes.map(Running::open_files);
        let counts: Vec<_> = counts.collect::<anyhow::Result<_>>()?;
        counts.into_iter().max().context("no broker runs")
    }

    /// The value of a node's metric at `/metrics`; `None` if it is not available.
    pub(crate) fn metric(&self, id: i32, name: &str) -> Option<f64> {
        program::metric(self.node(id).ok()?.admin(), name)
    }

    /// The document `/v1/broker` of a node.
    pub(crate) fn status(&self, id: i32) -> anyhow::Result<serde_json::Value> {
        program::status(self.node(id)?.admin()).with_context(|| format!("ask broker {id}"))
    }

    /// Fails when a broker that should run has ended.
    pub(crate) fn check_alive(&mut self) -> anyhow::Result<()> {
        let mut running = self.nodes.iter_mut().filter_map(|it| it.process.as_mut());
        running.try_for_each(Running::check_alive)
    }

    /// Fails if a broker has logged an ERROR. A cluster needs no operator after kills and cuts.
    pub(crate) fn check_logs(&self) -> anyhow::Result<()> {
        let mut logs = self.nodes.iter().map(Node::log);
        logs.try_for_each(|log| broker::check_log(&log))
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
    /// A node with an empty folder below that of its cluster.
    fn new(id: i32, votes: bool, port: u16, cluster: &Path) -> anyhow::Result<Self> {
        let folder = cluster.join(format!("node-{id}"));
        if folder.exists() {
            fs::remove_dir_all(&folder).with_context(|| format!("empty {}", folder.display()))?;
        }
        fs::create_dir_all(&folder)?;
        Ok(Self {
            id,
            votes,
            port,
            folder,
            directory_id: random_id()?,
            process: None,
        })
    }

    fn client(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port))
    }

    fn controller(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port + 1))
    }

    fn admin(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port + 2))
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

/// The first of `count` consecutive free ports.
pub(crate) fn free_ports(from: u16, count: u16) -> anyhow::Result<u16> {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let mut firsts = (from..32768 - count).step_by(usize::from(count));
    firsts
        .find(|&first| (first..first + count).all(is_free))
        .with_context(|| format!("find {count} free ports below 32768"))
}

/// A new id in Kafka's format: 16 bytes as 22 base64 characters. Hexadecimal digits are valid
/// base64, and 21 of them are random enough. The last character holds four bits that must be zero.
fn random_id() -> anyhow::Result<String> {
    let mut text = String::new();
    File::open("/proc/sys/kernel/random/uuid")?.read_to_string(&mut text)?;
    let digits = text.chars().filter(char::is_ascii_hexdigit).take(21);
    Ok(digits.chain(['A']).collect())
}
