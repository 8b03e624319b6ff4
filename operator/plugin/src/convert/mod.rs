//! `kubectl odradek convert`: turns Strimzi's resources into ours.
//!
//! - [`input`], [`files`], [`limits`], [`yaml`]: read the documents, and write the result.
//! - [`source`]: one resource of Strimzi, and the record of the fields that were read.
//! - [`applied`]: refuses the resources that have no effect in Strimzi.
//! - [`cluster`], with [`pools`], [`storage`], [`pod`], [`listeners`], [`addresses`], [`security`],
//!   [`config`] and [`cipher_suites`]; [`topic`]; [`user`]; [`connect`], [`connector`];
//!   [`metadata`]: the mappings. Pure.
//! - [`secrets`]: the commands that copy passwords and CAs.
//! - [`checks`], [`bounds`]: the checks of operator, broker and CRDs, applied to the result.
//!
//! **Invariant:** each field is mapped, listed as dropped, or refused. After a refusal, standard
//! output stays empty, so a pipe to `kubectl apply` changes nothing.

mod addresses;
mod applied;
mod bounds;
mod checks;
mod cipher_suites;
mod cluster;
mod config;
mod connect;
mod connector;
mod files;
mod input;
mod limits;
mod listeners;
mod metadata;
mod pod;
mod pools;
mod secrets;
mod security;
mod source;
mod storage;
mod topic;
mod user;
mod yaml;

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::ensure;
use serde_json::Value;

pub(crate) use self::metadata::is_name;
use self::{
    connect::Old,
    metadata::Target,
    secrets::Copies,
    source::{Severity, Source},
};
use crate::{kubectl::Kubectl, output};

/// The options of `convert`.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The name of Strimzi's Kafka. Optional if the input has only one.
    cluster: Option<String>,
    /// A file or folder with YAML or JSON, or - for standard input. May be repeated. Without it,
    /// the resources are read from the namespace.
    #[arg(long, short, value_name = "FILE")]
    filename: Vec<PathBuf>,
    /// The name of the new KafkaCluster. It needs another name to run beside Strimzi's cluster.
    #[arg(long)]
    name: Option<String>,
    /// Print the shell commands that copy passwords and CAs, instead of the resources.
    #[arg(long)]
    secrets: bool,
}

/// Prints the resources to standard output, and the report to standard error.
pub(crate) fn run(kubectl: &Kubectl, options: &Options) -> anyhow::Result<()> {
    let input = input::read(kubectl, &options.filename, options.cluster.as_deref())?;
    let target = Target {
        name: options.name.as_ref().unwrap_or(&input.cluster),
        namespace: input.namespace.as_deref(),
    };
    target.check()?;
    let mut copies = Copies::default();
    let resources = convert(&input.cluster, &input.sources, target, &mut copies);
    let refusals = report(&input.sources);
    ensure!(
        refusals == 0,
        "nothing is converted, because of {}. Edit a copy of the manifests, and convert that copy \
         with --filename",
        output::counted(refusals, "refusal")
    );
    let script = copies.script(kubectl, target.namespace);
    if options.secrets {
        return output::result(&script);
    }
    if !script.is_empty() {
        output::error(&format!(
            "\nCopy the Secrets before you apply the result or delete Strimzi's resources. \
             --secrets prints only these commands:\n\n{script}"
        ));
    }
    output::result(&yaml::write(&resources))
}

fn convert(
    cluster: &str,
    sources: &[Source],
    target: Target<'_>,
    copies: &mut Copies,
) -> Vec<Value> {
    let of_kind = |kind: &'static str| sources.iter().filter(move |it| it.kind() == kind);
    let pools: Vec<_> = of_kind("KafkaNodePool").collect();
    let kafka = of_kind("Kafka").next();
    let mut resources = Vec::new();
    let mut owners = BTreeMap::new();
    let mut needs = BTreeMap::new();
    let old = Old { cluster, sources };
    let connectors = of_kind("KafkaConnector");
    let connectors = connectors.map(|it| connector::convert(it, old, target, &mut needs));
    let connectors: Vec<_> = connectors.collect();
    for source in sources {
        applied::check(source, kafka, target.namespace);
        let root = source.root();
        match source.kind() {
            "Kafka" => resources.insert(0, cluster::convert(source, &pools, target, copies)),
            "KafkaNodePool" if kafka.is_some() => {}
            "KafkaNodePool" => root.refuse("add its Kafka to the input"),
            "KafkaTopic" => resources.extend(topic::convert(source, target, &mut owners)),
            "KafkaUser" => resources.push(user::convert(source, kafka, target, copies)),
            "KafkaConnect" => {
                let needs = needs.remove(source.name()).unwrap_or_default();
                resources.push(connect::convert(source, old, target, needs));
            }
            "KafkaConnector" => {}
            "KafkaRebalance" => root.discard("use `kubectl odradek rebalance`"),
            _ => root.discard("a separate service, which stays with Strimzi"),
        }
    }
    resources.extend(connectors);
    resources
}

/// Prints all findings, the refusals last, and returns the number of refusals.
fn report(sources: &[Source]) -> usize {
    let mut findings: Vec<_> = sources.iter().flat_map(Source::findings).collect();
    findings.sort_by_key(|it| it.verdict);
    for finding in &findings {
        output::error(&finding.to_string());
    }
    findings.retain(|it| it.verdict == Severity::Refused);
    findings.len()
}
