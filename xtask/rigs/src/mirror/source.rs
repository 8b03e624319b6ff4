//! Apache Kafka as the source of a mirror: a KRaft cluster, or one old broker with ZooKeeper.

use std::{
    fs::{self, File},
    net::SocketAddr,
    path::Path,
    process::Command,
    time::Duration,
};

use odradek_harness::{
    cluster::{Cluster, Launch},
    process::Running,
    server::answers_metadata,
    wait,
};

use crate::peer::Peer;

/// These JVMs start often and do little, so they use only the fast compiler.
const FAST_COMPILER: &str = "-XX:TieredStopAtLevel=1";
pub(super) const JAVA_FLAGS: &[&str] = &["-Xmx512M", FAST_COMPILER];

const START_LIMIT: Duration = Duration::from_mins(5);

/// For the brokers of both sides: few internal partitions, and compaction within seconds.
pub(super) const SETTINGS: &[&str] = &[
    "auto.create.topics.enable=false",
    "group.initial.rebalance.delay.ms=0",
    "log.cleaner.backoff.ms=2000",
    "log.cleaner.dedupe.buffer.size=4194304",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Kind {
    /// The version of xtask/peer/pom.xml.
    Kraft,
    /// The version of xtask/peer/zookeeper.xml, with one broker.
    Zookeeper,
}

/// A cluster whose brokers can be killed.
pub(super) trait Killable {
    fn servers(&self) -> String;

    /// Kills the broker whose turn it is.
    fn kill_one(&mut self, turn: usize) -> anyhow::Result<()>;

    /// Starts the killed broker, and waits until it is ready.
    fn revive(&mut self) -> anyhow::Result<()>;
}

impl Kind {
    /// Starts a cluster whose first broker listens on `port`. The next port is for its metadata.
    pub(super) fn start(
        self,
        folder: &Path,
        port: u16,
        brokers_max: u8,
        settings: &[&str],
    ) -> anyhow::Result<Box<dyn Killable>> {
        let settings = [SETTINGS, settings].concat();
        if self == Self::Zookeeper {
            return Ok(Box::new(OldKafka::start(folder, port, &settings)?));
        }
        let wrapper = vec![
            "env".to_owned(),
            format!("JAVA_TOOL_OPTIONS={FAST_COMPILER}"),
        ];
        let launch = Launch {
            wrappers: (1..=brokers_max)
                .map(|id| (i32::from(id), wrapper.clone()))
                .collect(),
            ..Launch::default()
        };
        let kafka = Peer::fetch()?.program();
        let cluster = Cluster::start_with(launch, &kafka, folder, port, brokers_max, &settings)?;
        Ok(Box::new(cluster))
    }
}

impl Killable for Cluster {
    fn servers(&self) -> String {
        self.bootstrap_servers()
    }

    fn kill_one(&mut self, turn: usize) -> anyhow::Result<()> {
        self.check_alive()?;
        let ids = self.ids();
        self.kill(ids[turn % ids.len()])
    }

    fn revive(&mut self) -> anyhow::Result<()> {
        for id in self.ids() {
            if self.process(id).is_none() {
                self.spawn(id)?;
                self.wait_until_ready(id)?;
            }
        }
        Ok(())
    }
}

struct OldKafka {
    address: SocketAddr,
    command: Command,
    broker: Running,
    zookeeper: Running,
}

impl OldKafka {
    fn start(folder: &Path, port: u16, settings: &[&str]) -> anyhow::Result<Self> {
        let peer = Peer::fetch_with_zookeeper()?;
        fs::create_dir_all(folder)?;
        let java = |name: &str, class, properties: String| {
            let file = folder.join(name).with_extension("properties");
            fs::write(&file, properties)?;
            let log = File::create(file.with_extension("log"))?;
            let mut command = peer.java(JAVA_FLAGS, class);
            command.arg(file).stdout(log.try_clone()?).stderr(log);
            anyhow::Ok(command)
        };
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let data = folder.display();
        let next_port = port + 1;
        let properties = format!(
            "dataDir={data}/zookeeper\nclientPortAddress=127.0.0.1\nclientPort={next_port}\n\
             admin.enableServer=false\n"
        );
        let class = "org.apache.zookeeper.server.ZooKeeperServerMain";
        let zookeeper = Running::start("ZooKeeper", &mut java("zookeeper", class, properties)?)?;
        let properties = format!(
            "broker.id=1\nlisteners=PLAINTEXT://{address}\nlog.dirs={data}/data\n\
             zookeeper.connect=127.0.0.1:{next_port}\nzookeeper.session.timeout.ms=9000\n\
             offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
             transaction.state.log.min.isr=1\n{}\n",
            settings.join("\n")
        );
        let mut command = java("server", "kafka.Kafka", properties)?;
        let mut kafka = Self {
            address,
            broker: Running::start("Kafka", &mut command)?,
            command,
            zookeeper,
        };
        kafka.revive()?;
        Ok(kafka)
    }
}

impl Killable for OldKafka {
    fn servers(&self) -> String {
        self.address.to_string()
    }

    fn kill_one(&mut self, _: usize) -> anyhow::Result<()> {
        self.broker.kill_now()
    }

    fn revive(&mut self) -> anyhow::Result<()> {
        wait::try_until("Kafka is ready", START_LIMIT, || {
            self.zookeeper.check_alive()?;
            // A broker exits while ZooKeeper still has the session of the killed one.
            if self.broker.check_alive().is_err() {
                self.broker = Running::start("Kafka", &mut self.command)?;
            }
            Ok(answers_metadata(self.address))
        })
    }
}
