//! Apache Kafka itself, from its published artifacts: the broker to compare with, and the tools.
//!
//! Maven fetches the jars once into `target/peer`; Java runs them with the settings of Kafka's own
//! start scripts. Nothing is installed outside `target/`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, bail, ensure};
use odradek_harness::server::{Program, Server, TOOL_HEAP};

use crate::workspace;

/// Garbage collection as Kafka's scripts set it.
const JAVA_FLAGS: &[&str] = &[
    "-server",
    "--enable-native-access=ALL-UNNAMED",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
];

/// Java flags for tools that run for a second: few threads, and only the fast compiler.
const SHORT_LIFE: &[&str] = &[
    "-Xmx256M",
    "--enable-native-access=ALL-UNNAMED",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Xshare:auto",
    "-Xlog:disable",
];

const CLASS_ARCHIVE: &str = "classes.jsa";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: PeerCommand,
}

#[derive(Debug, clap::Subcommand)]
enum PeerCommand {
    /// Fetches the jars.
    Fetch,
    /// Runs one broker on 127.0.0.1:PORT until interrupted, with its data in DIR. The port should
    /// be below 32768.
    Start {
        /// The port for clients; the controller takes the next one.
        port: u16,
        /// The log directory.
        directory: PathBuf,
    },
    /// Runs one of Kafka's classes, for example
    /// `org.apache.kafka.tools.DumpLogSegments --files some.log`.
    Run {
        /// The class and its arguments.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        words: Vec<String>,
    },
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let peer = Peer::fetch()?;
    match &arguments.command {
        PeerCommand::Fetch => println!("{}", peer.jars.display()),
        PeerCommand::Start { port, directory } => {
            let kafka = Server::standalone(&peer.program(), *port, directory, &[])?;
            workspace::run(&mut kafka.command())?;
        }
        PeerCommand::Run { words } => {
            let (class, rest) = words.split_first().context("name a class")?;
            workspace::run(peer.java(TOOL_HEAP, class).args(rest))?;
        }
    }
    Ok(())
}

/// The fetched jars.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    jars: PathBuf,
}

impl Peer {
    /// The reason why Kafka cannot run here, if there is one.
    pub(crate) fn missing() -> Option<String> {
        if let Err(error) = java_version() {
            return Some(format!("{error:#}"));
        }
        let fetched = workspace::target().join("peer/jars/complete").is_file();
        let maven = fetched || workspace::is_installed("mvn", "--version");
        (!maven).then(|| "Maven is not installed (package maven)".to_owned())
    }

    /// Fetches the jars if they are not there yet.
    pub(crate) fn fetch() -> anyhow::Result<Self> {
        Self::fetch_listed("pom.xml", "jars")
    }

    /// Like [`fetch`](Self::fetch), for Kafka 2.8 and its ZooKeeper. They have only
    /// [`java`](Self::java), without the tools and clients.
    pub(crate) fn fetch_with_zookeeper() -> anyhow::Result<Self> {
        Self::fetch_listed("zookeeper.xml", "zookeeper-jars")
    }

    fn fetch_listed(pom: &str, folder: &str) -> anyhow::Result<Self> {
        if let Some(missing) = Self::missing() {
            bail!("cannot run Apache Kafka: {missing}");
        }
        let _lock = workspace::lock("peer")?;
        let jars = workspace::target_folder("peer")?.join(folder);
        let complete = jars.join("complete");
        let pom = workspace::root().join("xtask/peer").join(pom);
        let wanted = fs::read(&pom)?;
        if !fs::read(&complete).is_ok_and(|fetched| fetched == wanted) {
            println!("fetching Apache Kafka's jars (up to 60 MB)");
            // Java ignores an archive of other jars. There may be none yet.
            let _ = fs::remove_file(jars.with_file_name(CLASS_ARCHIVE));
            let mut command = Command::new("mvn");
            command
                .args([
                    "--quiet",
                    "--batch-mode",
                    "--no-transfer-progress",
                    "--file",
                ])
                .arg(pom);
            command.args(["dependency:copy-dependencies", "-DincludeScope=runtime"]);
            command.arg(format!("-DoutputDirectory={}", jars.display()));
            workspace::run(&mut command)?;
            fs::write(&complete, wanted)?;
        }
        Ok(Self { jars })
    }

    /// The folder of the jars, for a class path.
    pub(crate) fn jars(&self) -> &Path {
        &self.jars
    }

    /// Compiles a program of `xtask/clients/java`; returns the class path.
    pub(crate) fn compile(&self, class: &str) -> anyhow::Result<PathBuf> {
        let classes = workspace::target_folder("peer/classes")?;
        let jars = self.jars.join("*");
        let sources = workspace::root().join("xtask/clients/java");
        let source = sources.join(format!("{class}.java"));
        let mut command = Command::new("javac");
        command.arg("-sourcepath").arg(sources);
        command.args(["-proc:none", "-cp"]).arg(&jars);
        workspace::run(command.arg("-d").arg(&classes).arg(source))?;
        Ok(std::env::join_paths([classes, jars])?.into())
    }

    /// Compiles a program of `xtask/clients/java`; returns the command that runs it.
    pub(crate) fn client(&self, flags: &[&str], class: &str) -> anyhow::Result<Command> {
        let mut command = Command::new(java());
        command
            .args(flags)
            .arg("-cp")
            .arg(self.compile(class)?)
            .arg(class);
        Ok(command)
    }

    /// Like [`client`](Self::client), with a jar from [`fetch_client`] before the other jars.
    pub(crate) fn client_with(&self, jar: &Path, class: &str) -> anyhow::Result<Command> {
        let class_path = format!("{}:{}", jar.display(), self.compile(class)?.display());
        let mut command = Command::new(java());
        command.args(SHORT_LIFE).args(["-cp", &class_path, class]);
        Ok(command)
    }

    /// The Java command that runs one of Kafka's classes.
    pub(crate) fn java(&self, heap: &[&str], class: &str) -> Command {
        let mut command = Command::new(java());
        command.args(heap).args(JAVA_FLAGS);
        self.run_class(command, class)
    }

    /// The Java command that runs one of Kafka's tools, with this log4j configuration.
    pub(crate) fn tool(&self, logging: &Path, class: &str) -> Command {
        // Without the class archive a tool also starts, but takes twice as long.
        let archive = format!("-XX:SharedArchiveFile={}", self.archive().display());
        self.short_lived(&archive, logging, class)
    }

    /// Creates a class data archive of the classes that every Kafka client loads. This halves the
    /// start time of the hundreds of tools in a run.
    pub(crate) fn archive_classes(&self, logging: &Path) -> anyhow::Result<()> {
        if self.archive().is_file() {
            return Ok(());
        }
        let archive = format!("-XX:ArchiveClassesAtExit={}", self.archive().display());
        let mut command =
            self.short_lived(&archive, logging, "org.apache.kafka.tools.ConsoleProducer");
        // With nothing to send, the producer does not connect.
        command.args(["--bootstrap-server", "127.0.0.1:1", "--topic", "none"]);
        workspace::output(command.stdin(Stdio::null()))?;
        Ok(())
    }

    fn archive(&self) -> PathBuf {
        self.jars.with_file_name(CLASS_ARCHIVE)
    }

    fn short_lived(&self, archive: &str, logging: &Path, class: &str) -> Command {
        let mut command = Command::new(java());
        command.args(SHORT_LIFE).arg(archive);
        command.arg(format!("-Dlog4j2.configurationFile={}", logging.display()));
        self.run_class(command, class)
    }

    fn run_class(&self, mut java: Command, class: &str) -> Command {
        java.arg("-cp")
            .arg(format!("{}/*", self.jars.display()))
            .arg(class);
        java
    }

    /// Kafka's broker, for the harness.
    pub(crate) fn program(&self) -> Program {
        let mut words = vec![java().into()];
        words.extend(JAVA_FLAGS.iter().map(Into::into));
        words.extend(["-cp".into(), self.jars.join("*").into()]);
        Program::Kafka(words)
    }
}

/// Fetches one version of `kafka-clients` into `folder`, and returns the path of the jar.
pub(crate) fn fetch_client(version: &str, folder: &Path) -> anyhow::Result<PathBuf> {
    fetch_artifact(&format!("org.apache.kafka:kafka-clients:{version}"), folder)?;
    Ok(folder.join(format!("kafka-clients-{version}.jar")))
}

/// Fetches the file with these coordinates of Maven into `folder`.
pub(crate) fn fetch_artifact(artifact: &str, folder: &Path) -> anyhow::Result<()> {
    let mut maven = Command::new("mvn");
    maven.args([
        "--quiet",
        "--batch-mode",
        "dependency:copy",
        "-DoutputDirectory=.",
    ]);
    maven.arg(format!("-Dartifact={artifact}"));
    workspace::run(maven.current_dir(folder)).context("fetch the jar (needs Maven)")
}

/// The version of Kafka that is fetched, as `xtask/peer/pom.xml` has it.
pub(crate) fn version() -> anyhow::Result<String> {
    let pom = fs::read_to_string(workspace::root().join("xtask/peer/pom.xml"))?;
    let (_, rest) = pom
        .split_once("<kafka.version>")
        .context("find kafka.version")?;
    let (version, _) = rest
        .split_once('<')
        .context("find the end of kafka.version")?;
    Ok(version.to_owned())
}

fn java() -> PathBuf {
    std::env::var_os("JAVA_HOME").map_or_else(
        || PathBuf::from("java"),
        |home| PathBuf::from(home).join("bin/java"),
    )
}

fn java_version() -> anyhow::Result<u32> {
    let output = Command::new(java())
        .arg("-version")
        .output()
        .context("Java is not installed")?;
    let text = String::from_utf8_lossy(&output.stderr);
    let version = text
        .split('"')
        .nth(1)
        .and_then(|quoted| quoted.split('.').next()?.parse().ok());
    let version: u32 = version.context("cannot parse the output of java -version")?;
    ensure!(
        25 <= version,
        "Java {version} is too old, 25 or newer is needed"
    );
    Ok(version)
}
