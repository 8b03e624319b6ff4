//! The command line of the operator: `run` starts it, and `crds` writes the custom resource
//! definitions.

use std::{fs, path::PathBuf, process::ExitCode, sync::Arc};

use anyhow::{Context as _, bail};
use clap::{Parser, Subcommand};
use k8s_openapi::{api::coordination::v1::Lease, jiff::Timestamp};
use kube::{Api, Client, Config, runtime::events::Recorder};
use odradek_log_queue::{FlushAtExit, write_last_words};
use odradek_operator::{
    brokers::kafka::KafkaBrokers,
    cluster::{Context, Lifetimes, model::validate::OperatorEnvironment},
    connect, crd,
    credentials::access::Keyring,
    kubernetes::lease::Election,
    run::{
        self, Scope,
        telemetry::{self, Listen, Metrics},
    },
};
use tokio::signal::unix::{SignalKind, signal};
use uuid::Uuid;

/// Runs Odradek clusters on Kubernetes.
#[derive(Debug, Parser)]
#[command(name = "odradek-operator", version)]
struct Flags {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Reconciles the custom resources until it is stopped.
    Run(Run),
    /// Writes the manifests of the custom resources into a folder.
    Crds {
        /// The output folder.
        #[arg(value_name = "FOLDER")]
        folder: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
struct Run {
    /// The image that brokers run unless their KafkaCluster names another one.
    #[arg(long, value_name = "IMAGE")]
    image: String,
    /// The namespace of this operator, where it keeps its Lease.
    #[arg(long, value_name = "NAMESPACE")]
    namespace: String,
    /// A unique name for this process among all operators.
    #[arg(long, value_name = "NAME")]
    identity: String,
    /// Manages resources in this namespace only; may be repeated. Without it, in all namespaces.
    #[arg(long, value_name = "NAMESPACE")]
    watch_namespace: Vec<String>,
    /// Also serves the KafkaTopics and KafkaUsers of this namespace; may be repeated.
    #[arg(long, value_name = "NAMESPACE", requires = "watch_namespace")]
    application_namespace: Vec<String>,
    /// Keeps no copy of the clusters' CAs and passwords in the namespace of this operator.
    #[arg(long)]
    no_secret_backup: bool,
    /// The address for `/livez` and `/metrics`. Without a host, as in `:8080`, the operator listens
    /// on all addresses.
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "ADDRESS:PORT")]
    listen: Listen,
}

impl Run {
    fn scope(&self) -> Scope {
        match (&self.watch_namespace[..], &self.application_namespace[..]) {
            ([], _) => Scope::Cluster,
            ([only], []) => Scope::Namespace(only.clone()),
            (managed, applications) => Scope::Namespaces {
                managed: managed.iter().cloned().collect(),
                applications: applications.iter().cloned().collect(),
            },
        }
    }
}

fn main() -> ExitCode {
    let _flush = FlushAtExit;
    let flags = Flags::parse();
    let result = match flags.command {
        Command::Crds { folder } => write_manifests(&folder),
        Command::Run(run) => start(run),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            write_last_words(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn write_manifests(folder: &std::path::Path) -> anyhow::Result<()> {
    for (name, text) in crd::manifests()? {
        let path = folder.join(name);
        fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

fn start(flags: Run) -> anyhow::Result<()> {
    telemetry::log();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(operate(flags))
}

/// Runs until a signal comes. Reconciles only while it is the leader.
async fn operate(flags: Run) -> anyhow::Result<()> {
    let scope = flags.scope();
    let mut config = Config::infer().await.context("find the API server")?;
    // A watch is silent for at most 290 seconds; then the API server ends it.
    config.read_timeout = Some(std::time::Duration::from_mins(5));
    let client = Client::try_from(config).context("reach the API server")?;
    let metrics = Metrics::default();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // The handler outlasts the stream, so the signal of a log rotation is ignored.
    drop(signal(SignalKind::hangup())?);
    let stop = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    let serve = telemetry::serve(&flags.listen, metrics.clone(), std::future::pending());
    let leases: Api<Lease> = Api::namespaced(client.clone(), &flags.namespace);
    let election = Election::new(leases, "odradek-operator", flags.identity);
    let program = std::env::current_exe()?.with_file_name("odradek-broker");
    let recorder = Recorder::new(client.clone(), "odradek-operator".into());
    let context = Arc::new(Context {
        client,
        recorder,
        environment: OperatorEnvironment {
            image: flags.image,
            operator_namespace: flags.namespace,
        },
        backs_up_secrets: !flags.no_secret_backup,
        brokers: KafkaBrokers::new(program),
        keyring: Keyring::default(),
        lifetimes: Lifetimes::default(),
        // 244 random bits.
        new_token: || format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple()),
        new_cluster_id: || odradek_client::uuid_text(Uuid::new_v4()),
        now: Timestamp::now,
    });
    let workers = connect::rest::https();
    let work = async {
        tracing::info!("waiting for the lease");
        election.win().await;
        tracing::info!("leading");
        tokio::select! {
            () = run::reconcile_all(&scope, context, metrics, workers) => {
                bail!("the watches ended")
            }
            lost = election.keep() => Err(lost.into()),
        }
    };
    tokio::select! {
        () = stop => {}
        served = serve => served.with_context(|| format!("serve {}", flags.listen))?,
        worked = work => worked?,
    }
    election.release().await;
    Ok(())
}
