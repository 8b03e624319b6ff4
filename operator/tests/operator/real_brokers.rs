//! A cluster of three processes of the real broker, on loopback and in a temporary folder.
#![allow(clippy::unwrap_used)]

use std::{
    env,
    fs::{self, File},
    net::TcpListener,
    path::{Path, PathBuf},
    process::{self, Child, Command, Stdio},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use odradek_operator::{
    brokers::{Brokers, kafka::KafkaBrokers},
    credentials::access::Access,
};
use tokio::time::{Instant, sleep};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator};

/// The host of all brokers.
pub(crate) const HOST: &str = "127.0.0.1";

/// The processes. They end, and their folders are removed, when this is dropped.
pub(crate) struct RealBrokers {
    children: Vec<Child>,
    folder: PathBuf,
}

impl RealBrokers {
    /// Starts the brokers with the defaults that the operator gives a cluster of three, and waits
    /// until all serve. Returns them with the operator's client.
    pub(crate) async fn start() -> (Self, KafkaBrokers) {
        Self::start_with(|_| String::new()).await
    }

    /// Like [`Self::start`], with more properties, which may name the temporary folder.
    pub(crate) async fn start_with(more: fn(&Path) -> String) -> (Self, KafkaBrokers) {
        let name = format!("brokers-{}", uuid::Uuid::new_v4());
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&folder).unwrap();
        let (children, more) = (Vec::new(), more(&folder));
        let mut cluster = Self { children, folder };
        let ports = [(); 3].map(|()| [(); 3].map(|()| unused_port()));
        let voters = [0, 1, 2].map(|id| format!("{id}@{HOST}:{}", ports[id][1]));
        for (id, ports) in ports.iter().enumerate() {
            cluster.launch(id, *ports, &voters.join(","), &more);
        }
        let brokers = KafkaBrokers::new(program().to_owned());
        let brokers = brokers.with_access(Some(Arc::new(access(ports[0][0]).await)));
        let deadline = Instant::now() + Duration::from_mins(2);
        for [_, _, admin] in ports {
            let address = format!("{HOST}:{admin}");
            while brokers.readiness(&address).await.ok().as_deref() != Some("ready") {
                assert!(Instant::now() < deadline, "{}", cluster.printed());
                sleep(Duration::from_millis(50)).await;
            }
        }
        (cluster, brokers)
    }

    fn launch(
        &mut self,
        id: usize,
        [client, controller, admin]: [u16; 3],
        voters: &str,
        more: &str,
    ) {
        let file = self.folder.join(format!("{id}.properties"));
        let properties = format!(
            "node.id={id}\nlog.dirs={}/{id}\ncontroller.quorum.voters={voters}\n\
             listeners=PLAINTEXT://{HOST}:{client},CONTROLLER://{HOST}:{controller}\n\
             admin.listener={HOST}:{admin}\nauto.create.topics.enable=false\n\
             default.replication.factor=3\nmin.insync.replicas=2\n{more}",
            self.folder.display()
        );
        fs::write(&file, properties).unwrap();
        let mut format = Command::new(program());
        format.args(["format", "-t", "topics", "-c"]).arg(&file);
        let formatted = format.output().unwrap();
        assert!(formatted.status.success(), "{formatted:?}");
        let mut printed = File::options();
        let printed = printed.create(true).append(true);
        let printed = printed.open(self.folder.join("printed")).unwrap();
        let mut broker = Command::new(program());
        broker.arg(file).stdin(Stdio::null());
        broker.stdout(printed.try_clone().unwrap()).stderr(printed);
        self.children.push(broker.spawn().unwrap());
    }

    /// The log of all brokers.
    pub(crate) fn printed(&self) -> String {
        fs::read_to_string(self.folder.join("printed")).unwrap()
    }
}

impl Drop for RealBrokers {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// The credentials that the operator makes for a cluster, for a port without TLS.
async fn access(port: u16) -> Access {
    let server = ApiServer::default();
    server.put_cluster(serde_json::json!({ "replicas": 3 }));
    let context = operator(&server, &MemoryBrokers::new(3));
    let reconciled = odradek_operator::cluster::reconcile("demo", "default", &context);
    Box::pin(reconciled).await.unwrap();
    let cluster = serde_json::from_value(server.cluster()).unwrap();
    let access = context.keyring.get(&cluster).unwrap();
    drop(context);
    Access {
        requires_tls: false,
        port,
        ..Arc::into_inner(access).unwrap()
    }
}

/// The program that `ODRADEK_BROKER` names, or else the workspace's own. Cargo builds the programs
/// of another package only on request.
fn program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| {
        if let Some(path) = env::var_os("ODRADEK_BROKER") {
            return path.into();
        }
        let profile = Path::new(env!("CARGO_BIN_EXE_odradek-operator")).parent();
        let profile = profile.unwrap();
        let mut build = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        build.args(["build", "--quiet", "--workspace", "--bin", "odradek-broker"]);
        build.args(profile.ends_with("release").then_some("--release"));
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        let built = build.current_dir(root).status();
        assert!(built.unwrap().success(), "odradek-broker cannot be built");
        profile.join("odradek-broker")
    })
}

/// A port below the ephemeral range on which nothing listens. Each call gets another one, and
/// processes that run side by side start far from each other.
fn unused_port() -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let start = process::id().wrapping_mul(613) % 20_000;
    let next = |_| (12_000 + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % 20_000) as u16;
    let is_free = |port: &u16| TcpListener::bind((HOST, *port)).is_ok();
    (0..20_000).map(next).find(is_free).unwrap()
}
