//! The launcher of every broker: Odradek, or Apache Kafka for comparison.
//!
//! A [`Server`] describes how a broker is started, and when it is ready. It owns neither the
//! process nor the folder, so it can start the broker again on the same data.

use std::{
    ffi::OsString,
    fs::{self, File},
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::Context;

use crate::{
    http,
    process::{self, Running},
    wait,
};

/// The heap of Kafka's broker, as its scripts set it.
pub const BROKER_HEAP: &[&str] = &["-Xmx1G", "-Xms1G"];
/// The heap of Kafka's tools.
pub const TOOL_HEAP: &[&str] = &["-Xmx512M"];

/// How long a start may take. Apache Kafka needs minutes for 10 000 logs.
pub(crate) const START_LIMIT: Duration = Duration::from_mins(5);

/// How long the admin port of a broker that may be paused gets for a response.
pub(crate) const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The program of a broker.
#[derive(Debug, Clone)]
pub enum Program {
    /// The path of `odradek-broker`.
    Odradek(PathBuf),
    /// The words of a Java command with Kafka's class path, without a heap size and a class.
    Kafka(Vec<OsString>),
}

/// The sign that a broker is ready for clients.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Probe {
    /// `/readyz` on this admin port returns 200.
    Readyz(u16),
    /// See [`answers_metadata`]. Kafka answers no request before the controller lets it serve.
    Metadata,
    /// The port is open. The harness has no TLS client, so the first requests may have to wait.
    Connect,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Server {
    program: Program,
    port: u16,
    probe: Probe,
    pub(crate) arguments: Vec<OsString>,
    /// A command such as `env A=1`, which replaces itself with the broker.
    pub(crate) wrapper: Vec<String>,
    pub(crate) variables: Vec<(&'static str, OsString)>,
    /// The Unix group of the process.
    pub(crate) group: Option<u32>,
}

impl Program {
    /// The name for people.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Odradek(_) => "Odradek",
            Self::Kafka(_) => "Apache Kafka",
        }
    }

    /// Formats the log directory that the `properties` file names.
    pub fn format(
        &self,
        properties: &Path,
        cluster_id: &str,
        options: &[&str],
    ) -> anyhow::Result<()> {
        let mut format = self.command(&[], TOOL_HEAP, "kafka.tools.StorageTool");
        format.args(["format", "--cluster-id", cluster_id, "--config"]);
        process::output(format.arg(properties).args(options)).map(drop)
    }

    /// Only Kafka uses `heap` and `class`.
    fn command(&self, wrapper: &[String], heap: &[&str], class: &str) -> Command {
        let mut words: Vec<OsString> = wrapper.iter().map(OsString::from).collect();
        match self {
            Self::Odradek(path) => words.push(path.into()),
            Self::Kafka(java) => {
                words.extend_from_slice(java);
                words.extend(heap.iter().chain([&class]).map(OsString::from));
            }
        }
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
    }
}

impl Server {
    pub(crate) fn new(program: Program, port: u16, probe: Probe) -> Self {
        Self {
            program,
            port,
            probe,
            arguments: Vec::new(),
            wrapper: Vec::new(),
            variables: Vec::new(),
            group: None,
        }
    }

    /// A single broker with its data in the folder `data`. The port after `port` is Odradek's admin
    /// port, or Kafka's controller listener. `settings` are `key=value`, and the last value counts.
    pub fn standalone(
        program: &Program,
        port: u16,
        data: &Path,
        settings: &[&str],
    ) -> anyhow::Result<Self> {
        let mut server = Self::new(program.clone(), port, Probe::Metadata);
        let Program::Kafka(java) = &mut server.program else {
            server.set(&format!("listeners=PLAINTEXT://127.0.0.1:{port}"));
            server.set(&format!("admin.listener=127.0.0.1:{}", port + 1));
            server.set(&format!("log.dirs={}", data.display()));
            for setting in settings {
                server.set(setting);
            }
            return Ok(server);
        };
        // Kafka opens only the URLs that this flag allows.
        let urls = settings
            .iter()
            .filter_map(|it| Some(it.split_once(".endpoint.url=")?.1));
        let urls = urls.collect::<Vec<_>>().join(",");
        java.push(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={urls}").into());
        fs::create_dir_all(data)?;
        let properties = data.with_extension("properties");
        fs::write(
            &properties,
            kafka_defaults(port, data) + &settings.join("\n"),
        )?;
        if !data.join("meta.properties").is_file() {
            program.format(&properties, "b2RyYWRlay1wZWVyLTAwMA", &["--standalone"])?;
        }
        server.arguments.push(properties.into());
        Ok(server)
    }

    /// Adds `key=value` to the command line.
    pub(crate) fn set(&mut self, setting: &str) {
        self.arguments.extend(["--override".into(), setting.into()]);
    }

    /// The name for files and tables.
    pub fn name(&self) -> &'static str {
        match self.program {
            Program::Odradek(_) => "odradek",
            Program::Kafka(_) => "kafka",
        }
    }

    /// The port of the first listener.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The address for clients.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The command that starts the broker.
    pub fn command(&self) -> Command {
        let mut command = self
            .program
            .command(&self.wrapper, BROKER_HEAP, "kafka.Kafka");
        command.args(&self.arguments).envs(self.variables.clone());
        if let Some(group) = self.group {
            command.gid(group);
        }
        command
    }

    /// Starts the broker, and waits until it is ready. Its output is appended to the file `log`.
    pub fn start(&self, log: &Path) -> anyhow::Result<Running> {
        let mut running = self.spawn(self.name(), log)?;
        self.wait_until_ready(&mut running, log, START_LIMIT)?;
        Ok(running)
    }

    pub(crate) fn spawn(&self, name: &str, log: &Path) -> anyhow::Result<Running> {
        let output = File::options().create(true).append(true).open(log)?;
        let mut command = self.command();
        command.stdin(Stdio::null());
        Running::start(name, command.stdout(output.try_clone()?).stderr(output))
    }

    pub(crate) fn wait_until_ready(
        &self,
        running: &mut Running,
        log: &Path,
        limit: Duration,
    ) -> anyhow::Result<()> {
        let address = SocketAddr::from(([127, 0, 0, 1], self.port));
        let ready = wait::try_until("the broker is ready", limit, || {
            running.check_alive()?;
            Ok(match self.probe {
                Probe::Readyz(port) => matches!(
                    http::get_within(port, "/readyz", ADMIN_TIMEOUT),
                    Ok((200, _))
                ),
                Probe::Metadata => answers_metadata(address),
                Probe::Connect => TcpStream::connect(address).is_ok(),
            })
        });
        ready.with_context(|| format!("{} ends with:\n{}\n", log.display(), tail(log)))
    }
}

/// The settings of Kafka's own example of a single broker.
fn kafka_defaults(port: u16, data: &Path) -> String {
    let data = data.display();
    let controller = port + 1;
    let listeners = format!("PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}");
    format!(
        "process.roles=broker,controller\nnode.id=1\n\
         controller.quorum.bootstrap.servers=127.0.0.1:{controller}\n\
         listeners={listeners}\nadvertised.listeners={listeners}\n\
         controller.listener.names=CONTROLLER\nlog.dirs={data}\n\
         offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\nnum.network.threads=3\nnum.io.threads=8\n\
         socket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\n\
         share.coordinator.state.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\n",
    )
}

/// The settings for more listeners beside PLAINTEXT on `port`. Each has the name of its protocol,
/// and they take the ports from `port + 2` on.
pub fn more_listeners(port: u16, protocols: &[&str], is_kafka: bool) -> [String; 3] {
    let controller = is_kafka.then_some(("CONTROLLER", port + 1));
    let more = protocols.iter().copied().zip(port + 2..);
    let all = [("PLAINTEXT", port)]
        .into_iter()
        .chain(controller)
        .chain(more);
    let all: Vec<_> = all
        .map(|(name, port)| format!("{name}://127.0.0.1:{port}"))
        .collect();
    // Kafka has no default protocol for CONTROLLER if another listener has TLS or SASL.
    let map = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\
               SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";
    let with_all = |key| format!("{key}={}", all.join(","));
    [
        with_all("listeners"),
        with_all("advertised.listeners"),
        map.to_owned(),
    ]
}

/// Whether a broker lists itself in Metadata, which every client requests before its first record.
pub fn answers_metadata(address: SocketAddr) -> bool {
    // Metadata (3) version 1, correlation id 7, no client id, an empty list of topics.
    let request = b"\0\0\0\x0e\0\x03\0\x01\0\0\0\x07\xff\xff\0\0\0\0";
    let ask = || -> std::io::Result<bool> {
        let mut stream = TcpStream::connect_timeout(&address, Duration::from_millis(200))?;
        stream.set_read_timeout(Some(Duration::from_secs(1)))?;
        stream.write_all(request)?;
        // Length, correlation id, number of brokers.
        let mut head = [0; 12];
        stream.read_exact(&mut head)?;
        Ok(head[4..8] == [0, 0, 0, 7] && head[8..12] != [0; 4])
    };
    ask().unwrap_or(false)
}

/// The end of a broker's output, for an error message.
pub(crate) fn tail(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = text.lines().rev().take(40).collect();
    lines.into_iter().rev().collect::<Vec<_>>().join("\n")
}
