//! Compares the APIs that a running broker advertises with the message definitions in Apache
//! Kafka's `kafka-clients` jar. It fails on a gap without a reason, and on a reason without a gap.
//!
//! It compares only versions. The codec's own tests compare the fields.

use std::{
    collections::BTreeMap,
    fs,
    io::{Read, Write},
    net::TcpStream,
    ops::RangeInclusive,
    path::Path,
    process::Command,
};

use anyhow::{Context, ensure};
use odradek_harness::{
    port,
    server::{Program, Server},
    wait,
};
use serde::Deserialize;

use crate::{markdown, peer, workspace};

/// The newest release of Apache Kafka.
const NEWEST: &str = "4.4.0";

const FIRST_PORT: u16 = 19_292;

/// The folder of the definitions in the jar.
const DEFINITIONS: &str = "common/message";

const TOKENS: &str = "delegation tokens are not supported";
const TELEMETRY: &str = "client metrics (KIP-714) are not supported";
const STREAMS: &str = "streams groups (KIP-1071) are not supported";

/// The client APIs that the broker does not serve at all.
const LEFT_OUT: &[(&str, &str)] = &[
    ("CreateDelegationToken", TOKENS),
    ("RenewDelegationToken", TOKENS),
    ("ExpireDelegationToken", TOKENS),
    ("DescribeDelegationToken", TOKENS),
    ("GetTelemetrySubscriptions", TELEMETRY),
    ("PushTelemetry", TELEMETRY),
    ("StreamsGroupHeartbeat", STREAMS),
    ("StreamsGroupDescribe", STREAMS),
    ("StreamsGroupTopologyDescriptionUpdate", STREAMS),
];

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The version of `kafka-clients`.
    #[arg(long, default_value = NEWEST)]
    kafka: String,
}

/// The versions by API key.
type Served = BTreeMap<i16, RangeInclusive<i16>>;

/// The head of a request's definition.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Definition {
    api_key: i16,
    name: String,
    valid_versions: String,
    #[serde(default)]
    listeners: Vec<String>,
    #[serde(default)]
    latest_version_unstable: bool,
}

/// The versions of one API that the broker lacks.
#[derive(Debug)]
struct Gap {
    versions: Vec<i16>,
    reason: Option<&'static str>,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let folder = tempfile::tempdir_in(workspace::target_folder("apis")?)?;
    let definitions = definitions(&arguments.kafka, folder.path())?;
    let served = served(folder.path())?;
    let mut problems = Vec::new();
    print!("{}", markdown::head(&["API", "Missing versions", "Reason"]));
    for definition in &definitions {
        let name = definition.api();
        if served.contains_key(&definition.api_key) && left_out(name).is_some() {
            problems.push(format!("{name} is served: remove it from LEFT_OUT"));
        }
        if let Some(Gap { versions, reason }) = definition.gap(&served)? {
            let versions: Vec<_> = versions.iter().map(ToString::to_string).collect();
            let versions = versions.join(", ");
            print!(
                "{}",
                markdown::row(&[name, versions.as_str(), reason.unwrap_or("?")])
            );
            if reason.is_none() {
                problems.push(format!("{name} {versions}: serve it, or give a reason"));
            }
        }
    }
    ensure!(
        problems.is_empty(),
        "see {}:\n{}",
        file!(),
        problems.join("\n")
    );
    println!(
        "\nThe broker serves all other APIs and versions of Kafka {}.",
        arguments.kafka
    );
    Ok(())
}

fn left_out(api: &str) -> Option<&'static str> {
    LEFT_OUT.iter().find(|it| it.0 == api).map(|it| it.1)
}

impl Definition {
    /// Reads JSON with lines of comments.
    fn parse(text: &str) -> serde_json::Result<Self> {
        let lines = text.lines().filter(|it| !it.trim_start().starts_with("//"));
        serde_json::from_str(&lines.collect::<String>())
    }

    fn api(&self) -> &str {
        self.name.trim_end_matches("Request")
    }

    fn gap(&self, served: &Served) -> anyhow::Result<Option<Gap>> {
        let valid = self.valid_versions.as_str();
        if valid == "none" {
            return Ok(None);
        }
        let number = |text: &str| {
            text.parse::<i16>()
                .with_context(|| format!("read the versions {valid:?} of {}", self.name))
        };
        let (min, max) = valid.split_once('-').unwrap_or((valid, valid));
        let (min, max) = (number(min)?, number(max)?);
        let ours = served.get(&self.api_key);
        let is_missing = |version: &i16| ours.is_none_or(|it| !it.contains(version));
        let versions: Vec<_> = (min..=max).filter(is_missing).collect();
        if versions.is_empty() {
            return Ok(None);
        }
        let reason = if self.listeners == ["controller"] {
            Some("only Kafka's own nodes send it, and they cannot join our clusters")
        } else if self.latest_version_unstable && versions == [max] {
            Some("Kafka marks this version as unstable")
        } else {
            left_out(self.api())
        };
        Ok(Some(Gap { versions, reason }))
    }
}

/// Unpacks the jar in `folder`, and returns its requests in the order of their keys.
fn definitions(version: &str, folder: &Path) -> anyhow::Result<Vec<Definition>> {
    let mut jar = Command::new("jar");
    jar.arg("xf")
        .arg(peer::fetch_client(version, folder)?)
        .arg(DEFINITIONS);
    workspace::run(jar.current_dir(folder)).context("unpack the jar (needs a JDK)")?;
    let mut definitions = Vec::new();
    let files = fs::read_dir(folder.join(DEFINITIONS));
    for file in files.context("find the message definitions in the jar")? {
        let path = file?.path();
        if path
            .file_stem()
            .is_some_and(|it| it.to_string_lossy().ends_with("Request"))
        {
            let definition = Definition::parse(&fs::read_to_string(&path)?);
            definitions.push(definition.with_context(|| format!("read {}", path.display()))?);
        }
    }
    ensure!(!definitions.is_empty(), "the jar defines no request");
    definitions.sort_by_key(|it| it.api_key);
    Ok(definitions)
}

/// Starts a broker in `folder`, and asks for its table.
fn served(folder: &Path) -> anyhow::Result<Served> {
    let program = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let port = port::first_free(FIRST_PORT, 2)?;
    let broker = Server::standalone(&program, port, &folder.join("data"), &[])?;
    let _running = broker.start(&folder.with_file_name("broker.log"))?;
    let mut stream = TcpStream::connect(broker.address())?;
    stream.set_read_timeout(Some(wait::PATIENCE))?;
    // ApiVersions (18) version 0, correlation id 7, no client id.
    stream.write_all(b"\0\0\0\x0a\0\x12\0\0\0\0\0\x07\xff\xff")?;
    // The length, the correlation id, the error code, and the upper half of the count.
    stream.read_exact(&mut [0; 12])?;
    let mut next = || {
        let mut bytes = [0; 2];
        stream.read_exact(&mut bytes)?;
        anyhow::Ok(i16::from_be_bytes(bytes))
    };
    let mut served = Served::new();
    for _ in 0..next()? {
        served.insert(next()?, next()?..=next()?);
    }
    Ok(served)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The missing versions, and whether they have a reason.
    fn gap(name: &str, versions: &str, more: &str) -> Option<(Vec<i16>, bool)> {
        let head =
            format!(r#""apiKey": 1, "name": "{name}Request", "validVersions": "{versions}""#);
        let definition = Definition::parse(&format!("{{\r\n // A comment.\r\n{head}{more}}}"));
        let gap = definition.unwrap().gap(&[(1, 0..=2)].into()).unwrap()?;
        Some((gap.versions, gap.reason.is_some()))
    }

    #[test]
    fn served_and_removed_versions_are_no_gap() {
        for versions in ["0", "1-2", "none"] {
            assert_eq!(gap("Fetch", versions, ""), None);
        }
    }

    #[test]
    fn a_new_stable_version_for_clients_has_no_reason() {
        let unstable = r#", "latestVersionUnstable": true"#;
        let internal = r#", "listeners": ["controller"]"#;
        assert_eq!(gap("Fetch", "0-3", ""), Some((vec![3], false)));
        assert_eq!(gap("Fetch", "0-4", unstable), Some((vec![3, 4], false)));
        assert_eq!(gap("Fetch", "0-3", unstable), Some((vec![3], true)));
        assert_eq!(gap("Vote", "3", internal), Some((vec![3], true)));
        assert_eq!(gap("PushTelemetry", "3", ""), Some((vec![3], true)));
    }
}
