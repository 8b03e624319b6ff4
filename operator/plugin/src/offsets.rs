//! `kubectl odradek offsets`: lists, changes and resets the offsets of a connector (KIP-875).
//!
//! It reaches a worker through `kubectl port-forward`, with the certificate in the workers' Secret.

use std::{fs, io, path::PathBuf};

use anyhow::{Context, anyhow, ensure};
use http::Method;
use odradek_operator::connect::{
    names::{CONNECT, ConnectNames, REST_PORT},
    rest::{Credentials, Rest, RestError},
};
use serde_json::Value;

use crate::{
    kubectl::{Kubectl, List},
    output,
};

/// The options of `offsets`.
#[derive(Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("change").args(["set", "reset"])))]
pub(crate) struct Options {
    /// The name of the KafkaConnector.
    #[arg(value_parser = connector_name)]
    connector: String,
    /// Set the offsets in this file, or with - in standard input. It has the form of the listing.
    #[arg(long, value_name = "FILE")]
    set: Option<PathBuf>,
    /// Remove all offsets, so that the connector starts like a new one.
    #[arg(long)]
    reset: bool,
    /// Carry out --set or --reset. The connector must be stopped.
    #[arg(long, requires = "change")]
    execute: bool,
}

/// Prints the present offsets, so that a change can be undone, and then changes them.
pub(crate) fn run(kubectl: &Kubectl, options: &Options) -> anyhow::Result<()> {
    let name = &options.connector;
    let change = match &options.set {
        Some(path) => {
            let offsets = read(path).with_context(|| format!("cannot read {}", path.display()))?;
            Some((Method::PATCH, offsets))
        }
        None => options.reset.then_some((Method::DELETE, Value::Null)),
    };
    let connector: Value = kubectl.json(&["get", "kafkaconnectors.kafka.odradek.io", name])?;
    let mut conditions = connector["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    ensure!(
        conditions.all(|it| it["reason"] != "Conflict"),
        "the connector {name} on the workers does not belong to this KafkaConnector"
    );
    ensure!(
        change.is_none() || connector["spec"]["state"] == "stopped",
        "stop the connector first: kubectl patch kafkaconnectors.kafka.odradek.io {name} --type \
         merge --patch 'spec: {{state: stopped}}'"
    );
    let text = |it: &Value| it.as_str().unwrap_or_default().to_owned();
    let names = ConnectNames {
        name: text(&connector["spec"]["connect"]),
        namespace: text(&connector["metadata"]["namespace"]),
    };
    let pod = ready_pod(kubectl, &names)?;
    let secret = kubectl.json(&["get", &format!("secret/{}", names.config())])?;
    let credentials = Credentials::read(&secret).context("the workers' Secret is corrupt")?;
    let forward = kubectl.forward(&pod, REST_PORT)?;
    let rest = Rest::forwarded(credentials, forward.port, names.host(&pod));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let path = format!("/connectors/{name}/offsets");
    let send = |method, body| runtime.block_on(rest.send(method, &path, body));

    let present = send(Method::GET, Value::Null).context("cannot list the offsets")?;
    output::result(&format!("{present:#}\n"))?;
    match change {
        Some((method, body)) if options.execute => {
            let answer = send(method, body).map_err(|it| explain(&it))?;
            output::error(answer["message"].as_str().unwrap_or("Done."));
        }
        Some(_) => output::error("Nothing was changed. Add --execute to replace these offsets."),
        None => {}
    }
    Ok(())
}

fn read(path: &PathBuf) -> anyhow::Result<Value> {
    let mut bytes = Vec::new();
    if path.as_os_str() == "-" {
        io::copy(&mut io::stdin(), &mut bytes)?;
    } else {
        bytes = fs::read(path)?;
    }
    let offsets: Value = serde_json::from_str(&odradek_text::decode(&bytes)?)?;
    ensure!(
        offsets["offsets"]
            .as_array()
            .is_some_and(|it| !it.is_empty()),
        "it has no list \"offsets\" with an entry: edit the output of this command without --set"
    );
    Ok(offsets)
}

fn ready_pod(kubectl: &Kubectl, names: &ConnectNames) -> anyhow::Result<String> {
    let selector = format!("--selector={CONNECT}={}", names.name);
    let List::<Value> { items } = kubectl.json(&["get", "pods", &selector])?;
    let ready = items.iter().find(|pod| {
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        pod["metadata"]["deletionTimestamp"].is_null()
            && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
    });
    let name = ready.and_then(|it| it["metadata"]["name"].as_str());
    let missing = || anyhow!("the KafkaConnect {} has no ready worker", names.name);
    Ok(name.ok_or_else(missing)?.to_owned())
}

/// Only a refusal proves that nothing was changed.
fn explain(error: &RestError) -> anyhow::Error {
    match error.status {
        Some(400..500) => anyhow!("nothing was changed: {error}"),
        _ => anyhow!("the outcome is unknown, so list the offsets again: {error}"),
    }
}

/// The name becomes an argument of `kubectl`, and a part of a URL.
fn connector_name(text: &str) -> Result<String, &'static str> {
    let name = crate::convert::is_name(text).then(|| text.to_owned());
    name.ok_or("write only the name: lower case letters, digits, hyphens and dots")
}
