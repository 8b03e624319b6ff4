//! Odradek and Apache Kafka behind one interface: how each is started, and when it is ready.
//!
//! Both listen on loopback, on a fixed port below 32768. The ephemeral ports begin there, and a
//! client that polls a closed ephemeral port can connect to itself.

use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow, bail};

use crate::{
    log_errors,
    peer::{BROKER_HEAP, Peer},
    process::Running,
};

/// How long a start may take before it counts as failed.
const START_LIMIT: Duration = Duration::from_mins(2);

/// A broker that can be started, killed and started again on the same data.
#[derive(Debug)]
pub(crate) enum Broker {
    Odradek(Odradek),
    Kafka(Kafka),
}

#[derive(Debug)]
pub(crate) struct Odradek {
    name: &'static str,
    program: PathBuf,
    port: u16,
    directory: PathBuf,
    settings: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Kafka {
    peer: Peer,
    port: u16,
    properties: PathBuf,
    /// The Java flag that allows the URLs in the settings. Kafka opens no other URLs.
    allowed_urls: String,
}

impl Odradek {
    pub(crate) fn new(program: &Path, port: u16, directory: &Path, settings: &[&str]) -> Self {
        Self {
            name: "odradek",
            program: program.to_owned(),
            port,
            directory: directory.to_owned(),
            settings: settings.iter().map(|&setting| setting.to_owned()).collect(),
        }
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        let mut set = |setting: &str| {
            command.args(["--override", setting]);
        };
        set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", self.port));
        set(&format!("admin.listener=127.0.0.1:{}", self.port + 1));
        set(&format!("log.dirs={}", self.directory.display()));
        self.settings.iter().for_each(|setting| set(setting));
        command
    }
}

impl Kafka {
    /// Writes the properties file and formats a new data folder.
    pub(crate) fn new(
        peer: Peer,
        port: u16,
        directory: &Path,
        settings: &[&str],
    ) -> anyhow::Result<Self> {
        fs::create_dir_all(directory)?;
        let properties = directory.with_extension("properties");
        let (data, controller) = (directory.display(), port + 1);
        let listeners = format!("PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}");
        let mut text = format!(
            "process.roles=broker,controller\nnode.id=1\n\
             controller.quorum.bootstrap.servers=127.0.0.1:{controller}\n\
             listeners={listeners}\nadvertised.listeners={listeners}\n\
             controller.listener.names=CONTROLLER\nlog.dirs={data}\n\
             offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
             transaction.state.log.min.isr=1\nnum.network.threads=3\nnum.io.threads=8\n\
             socket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\n\
             share.coordinator.state.topic.replication.factor=1\n\
             share.coordinator.state.topic.min.isr=1\n",
        );
        for setting in settings {
            text.push_str(setting);
            text.push('\n');
        }
        fs::write(&properties, text)?;
        if !directory.join("meta.properties").is_file() {
            peer.format(&properties)?;
        }
        let urls = settings
            .iter()
            .filter_map(|it| Some(it.split_once(".endpoint.url=")?.1));
        let urls = urls.collect::<Vec<_>>().join(",");
        Ok(Self {
            allowed_urls: format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={urls}"),
            peer,
            port,
            properties,
        })
    }

    pub(crate) fn command(&self) -> Command {
        let flags = [BROKER_HEAP, &[self.allowed_urls.as_str()]].concat();
        let mut command = self.peer.java(&flags, "kafka.Kafka");
        command.arg(&self.properties);
        command
    }
}

impl Broker {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Odradek(odradek) => odradek.name,
            Self::Kafka(_) => "kafka",
        }
    }

    /// The port of the listener PLAINTEXT.
    pub(crate) fn port(&self) -> u16 {
        match self {
            Self::Odradek(odradek) => odradek.port,
            Self::Kafka(kafka) => kafka.port,
        }
    }

    /// The address for clients.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port())
    }

    /// Starts the broker without waiting. Its output goes to the file `log`.
    pub(crate) fn spawn(&self, log: &Path) -> anyhow::Result<Running> {
        let mut command = match self {
            Self::Odradek(odradek) => odradek.command(),
            Self::Kafka(kafka) => kafka.command(),
        };
        let output = fs::OpenOptions::new().create(true).append(true).open(log)?;
        command
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        Running::start(self.name(), &mut command)
    }

    /// Starts the broker and waits until it responds. Also returns how long that took.
    pub(crate) fn start(&self, log: &Path) -> anyhow::Result<(Running, Duration)> {
        let begin = Instant::now();
        let mut running = self.spawn(log)?;
        let address = SocketAddr::from(([127, 0, 0, 1], self.port()));
        while !answers_metadata(address) {
            running.check_alive().with_context(|| tail(log))?;
            if START_LIMIT < begin.elapsed() {
                bail!(
                    "{} is not ready after {START_LIMIT:?}\n{}",
                    self.name(),
                    tail(log)
                );
            }
            sleep(Duration::from_millis(1));
        }
        Ok((running, begin.elapsed()))
    }
}

/// Fails if Odradek has logged an ERROR or a panic in this file. Apache Kafka's lines have another
/// format, and never match.
pub(crate) fn check_log(log: &Path) -> anyhow::Result<()> {
    let checked = log_errors::check(&fs::read_to_string(log)?, &[]);
    checked.map_err(|problem| anyhow!("{}: {problem}", log.display()))
}

/// The settings for more listeners beside PLAINTEXT on `port`. Each has the name of its protocol,
/// and they take the ports from `port + 2` on.
pub(crate) fn more_listeners(port: u16, protocols: &[&str], is_kafka: bool) -> [String; 3] {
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
pub(crate) fn answers_metadata(address: SocketAddr) -> bool {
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
fn tail(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = text.lines().rev().take(20).collect();
    lines.into_iter().rev().collect::<Vec<_>>().join("\n")
}
