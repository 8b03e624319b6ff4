//! `cargo xtask security`: checks TLS, logins, ACLs and quotas from outside, beside Apache Kafka.
//!
//! - [`guide`]: the commands of docs/operations/security.md work as printed.
//! - [`matrix`]: both brokers give a user the same answers under the same ACLs.
//! - [`clients`]: the same client files work, or are refused, with both sets of tools on both
//!   brokers.
//! - [`audit`]: the audit log has the denials and the accesses of the matrix, in valid OCSF.
//! - [`setup`]: the certificates and the settings of the two brokers.

mod audit;
mod clients;
mod guide;
mod matrix;
mod setup;

use std::{fs, time::Duration};

use anyhow::ensure;

use crate::{peer::Peer, tools::Tools, workspace};
use odradek_harness::{
    log_errors::check_log,
    server::{Program, Server},
};
use setup::Setup;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Chooses 300 cells of the ACL matrix. Without a seed, all cells are compared.
    #[arg(long)]
    seed: Option<u64>,
    /// Runs only this part.
    #[arg(long, value_enum)]
    only: Option<Part>,
    /// The first of five ports, below 32768. The guide needs the ports of config/server.properties.
    #[arg(long, default_value_t = 22592)]
    port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    Guide,
    Matrix,
    Clients,
    Audit,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let wants = |part| arguments.only.is_none_or(|only| only == part);
    fs::remove_dir_all(workspace::target_folder("security")?)?;
    let program = workspace::build_debug("odradek-broker")?;
    if wants(Part::Guide) {
        guide::run(&program)?;
    }
    if arguments.only == Some(Part::Guide) {
        return Ok(());
    }
    let peer = Peer::fetch()?;
    let port = arguments.port;
    let folder = workspace::target_folder("security")?;
    let setup = Setup::new(&folder, port)?;
    let tools = [
        ("Kafka's", Tools::kafka(peer.clone())?),
        ("our", Tools::odradek(&workspace::build_debug("odradek")?)?),
    ];
    let settings = setup.broker_settings();
    let settings: Vec<_> = settings.lines().collect();
    let audit_file = folder.join("audit.json");
    let audit_output = format!("audit.output={}", audit_file.display());
    let own = [
        "admin.listener=127.0.0.1:0",
        "audit.events=login,change,denial,access",
        &audit_output,
    ];
    let our_settings = [&settings[..], &own].concat();
    let brokers = [
        Server::standalone(&peer.program(), port, &folder.join("kafka"), &settings)?,
        Server::standalone(
            &Program::Odradek(program),
            port,
            &folder.join("odradek"),
            &our_settings,
        )?,
    ];
    let mut matrices = Vec::new();
    let mut failures = 0;
    let is_ours_alone = arguments.only == Some(Part::Audit);
    for broker in brokers.into_iter().skip(is_ours_alone.into()) {
        let name = broker.name();
        let log = folder.join(format!("{name}.log"));
        let _ = fs::remove_file(&log);
        let running = broker.start(&log)?;
        if wants(Part::Matrix) || wants(Part::Audit) {
            let answers = matrix::ask(&setup, arguments.seed)?;
            fs::write(folder.join(format!("{name}.txt")), &answers)?;
            matrices.push(answers);
        }
        if wants(Part::Clients) {
            for (whose, tools) in &tools {
                failures += clients::check(&setup, tools, &format!("{whose} tools on {name}"))?;
            }
        }
        running.terminate(Duration::from_mins(1))?;
        check_log(&log)?;
    }
    if let (Some(ours), None) = (matrices.last(), arguments.seed) {
        audit::check(&audit_file, ours)?;
    }
    if let [theirs, ours] = &matrices[..] {
        failures += matrix::compare(ours, theirs)?;
    }
    ensure!(
        failures == 0,
        "{failures} checks failed; see {}",
        folder.display()
    );
    Ok(())
}
