//! Runs every case with every common client, on a fresh Odradek and on a fresh Apache Kafka.
//!
//! In the order of a run:
//!
//! - [`client`]: copies and builds the programs under `tests/compat`.
//! - [`cases`]: the cases that each client runs.
//! - [`execution`]: one process per case.
//! - [`nemesis`]: kills one broker after the other while the mixed group runs.
//! - [`leader_kill`]: kills a leader in the middle of each case.
//! - [`mixed`]: three different clients in one group.
//! - [`conversion`]: that group changes its protocol, and loses its coordinator.
//! - [`groups`]: the new group protocol, and share groups.
//! - [`script`]: commands typed with Kafka's tools and with ours.
//! - [`security`]: the cases over TLS and SASL.
//! - [`oauth`]: tokens from a real OAuth server, and the ACLs of their groups.
//! - [`racks`]: Java's producer keeps records without keys in its rack.
//! - [`tables`]: every client reads a compacted topic.
//! - [`report`]: the results of this run.
//! - [`matrix`]: the stored results, and their page.
//!
//! A failed case is not repeated, because a case that passes only sometimes is a failure.

mod cases;
mod client;
mod conversion;
mod execution;
mod groups;
mod leader_kill;
mod matrix;
mod mixed;
mod nemesis;
mod oauth;
mod racks;
mod report;
mod script;
mod security;
mod tables;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::{
    cluster::Cluster,
    log_errors::check_log,
    port::first_free,
    server::{Program, Server},
};
use serde::{Deserialize, Serialize};

use self::{
    cases::Case,
    client::{Build, Client},
    execution::CaseContext,
    report::{Column, MixedResults, Results},
    script::{Ground, compare::Comparison},
};
pub(crate) use self::{matrix::page, tables::Readers};
use crate::{peer::Peer, relay::Store, s3, workspace};

const STOP_LIMIT: Duration = Duration::from_mins(2);

const DEFAULT_PORT: u16 = 19592;

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags of the command line")]
pub(crate) struct Arguments {
    /// Only this part. The default is all parts; with `--clients`, `--cases` or a single broker, it
    /// is `clients`.
    #[arg(value_enum)]
    part: Option<Part>,
    /// Only these clients (folders of tests/compat), separated by commas.
    #[arg(long, value_delimiter = ',')]
    clients: Vec<String>,
    /// Only these cases (`cli`: scenarios of tests/compat/script), separated by commas.
    #[arg(long, value_delimiter = ',')]
    cases: Vec<String>,
    /// The brokers to test.
    #[arg(long, value_enum, default_value_t = Against::Both)]
    broker: Against,
    /// `all`: a client or broker that cannot run here is a failure.
    #[arg(long, value_enum)]
    require: Option<Require>,
    /// Store the results for the docs; needs every client and case, and both brokers. Parts that
    /// do not run keep their stored results.
    #[arg(long)]
    save: bool,
    /// Cases of a client that run at the same time.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=64))]
    jobs: u16,
    /// The search for free ports starts at this port, which must be below 32768. With another port
    /// than the default, data and logs are in `target/compat/port-PORT`.
    #[arg(long, default_value_t = DEFAULT_PORT)]
    port: u16,
    /// Run clients and tools against three brokers with three replicas, instead of one.
    #[arg(long, conflicts_with = "save")]
    cluster: bool,
    /// With `--cluster`: kill a leader in the middle of each case; `--jobs` cases share a kill.
    #[arg(long, requires = "cluster")]
    kill: bool,
    /// Only Odradek, on three brokers that replicate all topics through a real S3 server. The part
    /// is `clients`, unless `groups` or `mixed` is named.
    #[arg(long, conflicts_with_all = ["save", "broker", "kill"])]
    relay: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Every client, case by case.
    Clients,
    /// The group cases with `group.protocol=consumer`, and share groups.
    Groups,
    /// Three different clients in one group, also with both protocols.
    Mixed,
    /// The command line: both sets of tools on both brokers.
    Cli,
    /// Every client over TLS and SASL, with each mechanism that it supports. Runs only if it is
    /// named.
    Security,
    /// Java's client and franz-go with groups from an OAuth server. Runs only if it is named.
    Oauth,
    /// Java's producer with `partitioner.rack.aware`. Runs only if it is named.
    Racks,
    /// Every client reads a compacted topic after leader changes. Runs only if it is named.
    Tables,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Against {
    Odradek,
    Kafka,
    Both,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Require {
    All,
}

/// Odradek or Apache Kafka, as named in the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Subject {
    Odradek,
    Kafka,
}

impl Subject {
    fn name(self) -> &'static str {
        match self {
            Self::Odradek => "odradek",
            Self::Kafka => "kafka",
        }
    }
}

/// The state that all clients of a run share.
struct Run {
    odradek: Option<PathBuf>,
    peer: Option<Peer>,
    subjects: Vec<Subject>,
    folder: PathBuf,
    jobs: usize,
    port: u16,
    ground: Brokers,
    /// The bucket of `--relay`.
    store: Option<Store>,
}

/// The brokers that the clients connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Brokers {
    One,
    Three,
    /// Three brokers, one of which is killed again and again.
    ThreeOneDying,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let is_unfiltered = arguments.clients.is_empty()
        && arguments.cases.is_empty()
        && !arguments.relay
        && arguments.broker == Against::Both;
    let complete = is_unfiltered && arguments.part.is_none();
    ensure!(
        is_unfiltered || !arguments.save,
        "--save needs all clients, all cases and both brokers"
    );
    let can_relay = matches!(
        arguments.part,
        None | Some(Part::Clients | Part::Groups | Part::Mixed)
    );
    ensure!(
        can_relay || !arguments.relay,
        "--relay works with `clients`, `groups` and `mixed`"
    );
    if arguments.part == Some(Part::Racks) {
        ensure!(
            is_unfiltered && !arguments.save && !arguments.cluster,
            "`racks` takes only --port"
        );
        return racks::run(arguments.port);
    }
    if arguments.part == Some(Part::Tables) {
        return tables::run(&arguments.clients, arguments.port);
    }
    if arguments.part == Some(Part::Oauth) {
        ensure!(
            is_unfiltered && !arguments.save && !arguments.cluster,
            "`oauth` takes only --port and --require"
        );
        return oauth::run(arguments);
    }
    let begin = Instant::now();
    let wants = |part| complete || arguments.part.unwrap_or(Part::Clients) == part;
    let run = Run::prepare(arguments)?;
    if arguments.part == Some(Part::Security) {
        ensure!(!arguments.save, "the results of `security` are not stored");
        return security::run(&run, arguments);
    }
    ensure!(
        run.peer.is_some() || !arguments.save,
        "--save needs Apache Kafka"
    );
    let clients = wants(Part::Clients).then(|| run.clients(arguments));
    let groups = wants(Part::Groups).then(|| groups::run(&run, arguments));
    let mixed = wants(Part::Mixed).then(|| run.mixed());
    // Without Apache Kafka there is nothing to compare with.
    let comparable = run.peer.is_some() || arguments.part == Some(Part::Cli);
    let commands = (wants(Part::Cli) && comparable).then(|| run.commands(arguments));
    let findings = Findings {
        clients: clients.transpose()?,
        groups: groups.transpose()?,
        mixed: mixed.transpose()?,
        commands: commands.transpose()?,
    };
    if let Some(mixed) = &findings.mixed {
        println!("\n{}", mixed.text());
    }
    println!("{} s", begin.elapsed().as_secs());
    if arguments.save {
        report::save(&findings)?;
    }
    findings.judge(arguments.require == Some(Require::All))
}

/// The results of each part, if it ran.
#[derive(Debug)]
struct Findings {
    clients: Option<Results>,
    /// The new protocol, and share groups.
    groups: Option<[Results; 2]>,
    mixed: Option<MixedResults>,
    commands: Option<Comparison>,
}

impl Findings {
    fn judge(&self, require_all: bool) -> anyhow::Result<()> {
        let tables = || self.clients.iter().chain(self.groups.iter().flatten());
        let skipped = tables().map(Results::skipped).sum::<usize>()
            + self.mixed.as_ref().map_or(0, MixedResults::skipped);
        ensure!(
            !require_all || skipped == 0,
            "{skipped} clients were skipped, and all are required"
        );
        let failed: usize = tables().map(Results::failures).sum();
        let groups = self.mixed.as_ref().map_or(0, MixedResults::failures);
        let different = self.commands.as_ref().map_or(0, Comparison::failures);
        ensure!(
            failed + groups + different == 0,
            "{failed} cases and {groups} mixed groups failed, {different} commands differ"
        );
        Ok(())
    }
}

impl Run {
    fn prepare(arguments: &Arguments) -> anyhow::Result<Self> {
        let mut subjects = match arguments.broker {
            Against::Odradek => vec![Subject::Odradek],
            Against::Kafka => vec![Subject::Kafka],
            Against::Both => vec![Subject::Odradek, Subject::Kafka],
        };
        subjects.retain(|subject| !arguments.relay || *subject == Subject::Odradek);
        let mut peer = None;
        if subjects.contains(&Subject::Kafka) {
            match Peer::missing() {
                None => peer = Some(Peer::fetch()?),
                Some(missing) => {
                    let must = arguments.broker == Against::Kafka || arguments.require.is_some();
                    ensure!(!must, "cannot run Apache Kafka: {missing}");
                    println!("without Apache Kafka: {missing}");
                    subjects.retain(|subject| *subject != Subject::Kafka);
                }
            }
        }
        let folder = match arguments.port {
            DEFAULT_PORT => workspace::target_folder("compat")?,
            port => workspace::target_folder(&format!("compat/port-{port}"))?,
        };
        let odradek = subjects.contains(&Subject::Odradek);
        let odradek = odradek.then(|| workspace::build_debug("odradek-broker"));
        let weed = arguments.relay.then(s3::weed).transpose()?;
        Ok(Self {
            odradek: odradek.transpose()?,
            store: weed.map(|it| Store::start(&it, &folder)).transpose()?,
            peer,
            subjects,
            folder,
            jobs: usize::from(arguments.jobs),
            port: arguments.port,
            ground: match (arguments.cluster || arguments.relay, arguments.kill) {
                (false, _) => Brokers::One,
                (true, false) => Brokers::Three,
                (true, true) => Brokers::ThreeOneDying,
            },
        })
    }

    fn clients(&self, arguments: &Arguments) -> anyhow::Result<Results> {
        let mut cases = cases::named(&arguments.cases)?;
        if self.ground != Brokers::One {
            // This case expects a single broker.
            cases.retain(|case| case.name != "describe-cluster");
        }
        let mut results = Results::new(cases.clone(), self.subjects.clone());
        for client in client::find(&arguments.clients)? {
            results.add(self.column(client, &cases)?);
        }
        results.print();
        Ok(results)
    }

    fn commands(&self, arguments: &Arguments) -> anyhow::Result<Comparison> {
        let peer = self.peer.clone();
        let ground = Ground {
            peer: peer.context("nothing can be compared without Apache Kafka")?,
            odradek: self.odradek.clone().context("Odradek was built")?,
            folder: self.folder.clone(),
            port: self.port,
            is_cluster: self.ground != Brokers::One,
        };
        let comparison = script::run(&ground, &arguments.cases)?;
        println!("\n{}", comparison.text());
        Ok(comparison)
    }

    /// Builds a client and runs its cases on a fresh broker of each kind.
    fn column(&self, client: Client, cases: &[&'static Case]) -> anyhow::Result<Column> {
        let logs = self.folder.join("logs").join(&client.id);
        fs::create_dir_all(&logs)?;
        println!("{}: building", client.id);
        let program = match client.build(&logs)? {
            Build::Ready(program) => program,
            Build::Skipped(reason) => {
                println!("{}: skipped: {reason}", client.id);
                return Ok(Column::skipped(client, reason));
            }
        };
        let mut column = Column::new(client);
        for &subject in &self.subjects {
            let begin = Instant::now();
            let logs = logs.join(subject.name());
            let place = CaseContext {
                client: &column.client.id,
                bootstrap: "",
                logs: &logs,
                jobs: self.jobs,
                environment: &[],
            };
            let outcomes = if self.ground == Brokers::ThreeOneDying {
                fs::create_dir_all(&logs)?;
                let cluster = self.cluster(subject, &["auto.leader.rebalance.enable=false"])?;
                let bootstrap = &cluster.bootstrap_servers();
                leader_kill::run_all(
                    cluster,
                    &program,
                    &CaseContext { bootstrap, ..place },
                    cases,
                )?
            } else {
                self.on_a_fresh_broker(subject, &logs, &[], |bootstrap| {
                    execution::run_all(&program, &CaseContext { bootstrap, ..place }, cases)
                })?
            };
            let id = &column.client.id;
            let name = subject.name();
            println!("{id}: {name} in {} s", begin.elapsed().as_secs());
            column.outcomes.push((subject, outcomes));
        }
        Ok(column)
    }

    /// The group of different clients, on a fresh broker of each kind.
    fn mixed(&self) -> anyhow::Result<MixedResults> {
        let logs = self.folder.join("logs/mixed");
        fs::create_dir_all(&logs)?;
        let mut programs = BTreeMap::new();
        for id in mixed::CLIENTS {
            let client = client::find(&[id.to_owned()])?.pop();
            match client.context("it is there")?.build(&logs)? {
                Build::Ready(program) => programs.insert(id, program),
                Build::Skipped(reason) => {
                    return Ok(MixedResults::Skipped(format!("{id}: {reason}")));
                }
            };
        }
        let mut outcomes = Vec::new();
        for &subject in &self.subjects {
            let begin = Instant::now();
            let logs = logs.join(subject.name());
            let mut found = self.on_a_fresh_broker(subject, &logs, &[], |bootstrap| {
                Ok(mixed::run(&programs, bootstrap, &logs))
            })?;
            let logs = logs.join("conversion");
            fs::create_dir_all(&logs)?;
            let cluster = self.cluster(subject, groups::TIMERS)?;
            found.extend(conversion::run(&programs, cluster, &logs)?);
            println!(
                "mixed group: {} in {} s",
                subject.name(),
                begin.elapsed().as_secs()
            );
            outcomes.push((subject, found));
        }
        Ok(MixedResults::Played(outcomes))
    }

    /// Starts a fresh broker, and calls `purpose` with its address. The broker's output goes into
    /// `logs`.
    fn on_a_fresh_broker<T>(
        &self,
        subject: Subject,
        logs: &Path,
        settings: &[&str],
        purpose: impl FnOnce(&str) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        fs::create_dir_all(logs)?;
        if self.ground != Brokers::One {
            let cluster = self.cluster(subject, settings)?;
            if self.ground == Brokers::ThreeOneDying {
                return nemesis::beside(cluster, purpose);
            }
            let outcome = purpose(&cluster.bootstrap_servers())?;
            cluster.check_logs()?;
            if let Some(store) = &self.store {
                store.check_use(&cluster)?;
            }
            return Ok(outcome);
        }
        let port = first_free(self.port, 2)?;
        let data = self.folder.join(format!("data-{port}"));
        remove(&data)?;
        let broker = Server::standalone(&self.program(subject)?, port, &data, settings)?;
        let log = logs.join("broker.log");
        let _ = fs::remove_file(&log);
        let running = broker.start(&log)?;
        let outcome = purpose(&broker.address())?;
        running.terminate(STOP_LIMIT)?;
        check_log(&log)?;
        remove(&data)?;
        let _ = fs::remove_file(data.with_extension("properties"));
        Ok(outcome)
    }

    fn cluster(&self, subject: Subject, settings: &[&str]) -> anyhow::Result<Cluster> {
        let folder = self.folder.join(format!("cluster-{}", subject.name()));
        let port = first_free(self.port, 9)?;
        let program = self.program(subject)?;
        match &self.store {
            Some(store) => store.start_cluster(&program, &folder, port, settings),
            None => Cluster::start(&program, &folder, port, 3, settings),
        }
    }

    fn program(&self, subject: Subject) -> anyhow::Result<Program> {
        Ok(match subject {
            Subject::Odradek => {
                Program::Odradek(self.odradek.clone().context("Odradek was built")?)
            }
            Subject::Kafka => self.peer.as_ref().context("Kafka was fetched")?.program(),
        })
    }
}

fn remove(folder: &Path) -> anyhow::Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder).with_context(|| format!("remove {}", folder.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn with_skipped_client(mixed: MixedResults) -> Findings {
        let mut results = Results::new(Vec::new(), vec![Subject::Odradek]);
        let client = client::find(&["kafkajs".to_owned()]).unwrap().remove(0);
        results.add(Column::skipped(client, "node is not installed".to_owned()));
        Findings {
            clients: Some(results),
            groups: None,
            mixed: Some(mixed),
            commands: None,
        }
    }

    #[test]
    fn what_was_skipped_is_a_failure_where_everything_is_required() {
        let findings = with_skipped_client(MixedResults::Played(Vec::new()));
        assert!(findings.judge(false).is_ok());
        let error = findings.judge(true).unwrap_err().to_string();
        assert!(error.starts_with("1 clients were skipped"), "{error}");
        let findings = with_skipped_client(MixedResults::Skipped("no Java".to_owned()));
        let error = findings.judge(true).unwrap_err().to_string();
        assert!(error.starts_with("2 clients were skipped"), "{error}");
    }
}
