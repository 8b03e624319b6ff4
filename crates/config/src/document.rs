//! Writes `docs/reference/configuration.md` from the table of keys, so that the two agree.
//!
//! `cargo xtask docs` rewrites the file; a test fails while it is out of date.

use std::fmt::{self, Write};

use crate::{
    group::keys::{GROUP_KEYS, GroupKey},
    settings::Settings,
    table::{Key, Kind, Update, accepted, effective, refused},
    topic::{Fallback, TOPIC_KEYS, TopicKey},
};

const HEAD: &str = "\
# Configuration

<!-- Written by `cargo xtask docs` from crates/config/src/table. Do not edit by hand. -->

The broker runs without any configuration. To change settings, give it a file. Use `--override` to
override single keys of the file:

    odradek-broker config/server.properties --override num.partitions=6

The file has the format of Kafka's `server.properties`: `key=value` lines, `#`
comments, and a `\\` at the end of a line to continue it. The keys have the same names and meanings
as in Kafka. Sizes are in bytes. For times, the end of the key's name gives the unit.
[Input files](../cli.md#input-files) lists the encodings and the size limit.

- The broker does not start if a value is out of range. It reports all problems at once, each with a
  fix. For the keys of the consumer protocol and of share groups, it ignores such a number with a
  warning.
- An unknown key is ignored with a warning. It is an error with `--check`, and if it looks like a
  mistyped key for security or durability. A key for durability or retention that would have no
  effect is an error too, such as the topic key `retention.ms`.
- A Kafka key that has no effect in Odradek is accepted with one warning.
- A key that lacks what the table says it *needs* has no effect. The broker warns in its log, in the
  console and in `/v1/broker`. It refuses to start only if a protection would be missing: with
  `audit.failure=refuse-changes` and no `audit.output`, or with CRLs for an unknown listener while
  a listener with mTLS has none.
- An unsupported key is refused if it would be dangerous to ignore it.

Without a file, the broker reads [environment variables](../operations/containers.md).

## Dynamic configs

Clients can change the configs that have *dynamic* after their default, for one broker or for all
brokers. [TLS and SASL configs](../operations/security.md#change-tls-and-sasl) are dynamic too, but
only with the prefix `listener.name.NAME.`. Use `IncrementalAlterConfigs` or `kafka-configs.sh`. The
new value is in effect when the response arrives:

    kafka-configs.sh --bootstrap-server 127.0.0.1:9092 --alter --entity-type brokers \\
        --entity-name 1 --add-config log.retention.ms=86400000
    kafka-configs.sh --bootstrap-server 127.0.0.1:9092 --alter --entity-type brokers \\
        --entity-default --add-config log.retention.ms=86400000

These dynamic values are stored in the cluster's metadata, not in the file, and survive restarts.
The broker uses the first value that it finds, in this order:

1. the topic's own configuration
2. the dynamic value for this broker
3. the dynamic value for all brokers
4. the file with its `--override` flags
5. the default

`kafka-configs.sh --describe --all` shows each value with all its sources. It lists the same keys as
Apache Kafka 4.3, the keys for dead letters, and the keys that only Odradek has.

Differences from Kafka:

- Fewer broker keys are dynamic: only the keys whose new value takes effect without a restart. The
  other keys are shown as read-only. A change to one of them is refused, with the reason.
- An unknown key is refused. Kafka stores and ignores it.
- `min.insync.replicas` may be set for a single broker, and a new cluster starts without a value for
  all brokers. (With eligible leader replicas, Kafka forbids a value for a single broker, and
  requires one for all brokers.)
- A topic's `retention.ms`, `segment.ms`, `segment.jitter.ms` or `flush.ms` can come from a broker
  key with a larger unit, such as `log.retention.hours`. Odradek then shows that key as the source.
  Kafka shows no source.
- Client metrics cannot be changed or listed.
";

const BY_CLUSTER_SIZE: [&str; 2] = ["default.replication.factor", "min.insync.replicas"];

const TOPICS: &str = "
## Topic configuration

You can set these keys for a topic, when you create it or later. A change takes effect at once. If
a topic does not set a key, it uses the value of the broker key. If the broker key has no effect,
the topic key has no effect either. Its value is still checked as in Kafka, stored and shown.
The broker and the tools warn when you set such a key to another value than its default.

Only Odradek has `replication.path` and `leader.racks`. Mirrors leave both alone, and a restore
brings both back. A change to these values is refused:

- `replication.path=bucket`: on an internal topic, if the active controller has no bucket for it, or
  if the registered brokers have fewer than two racks.
- A list in `leader.racks`: if it names a rack twice, or no rack of a registered broker.

| Key | Broker key or default |
|---|---|
";

const GROUPS: &str = "
## Group configuration

You can set these keys for a consumer group or a share group, even before the group exists. They
stay when the group is deleted. Classic groups ignore them.

    kafka-configs.sh --bootstrap-server 127.0.0.1:9092 --alter --entity-type groups \\
        --entity-name workers --add-config share.auto.offset.reset=earliest

If the default is a broker key, the matching `min` and `max` keys of the controller limit new
values. Each broker also holds a stored value within its own limits.

| Key | Broker key or default | Meaning |
|---|---|---|
";

const REFUSED: &str = "
## Keys that are refused

You can set these keys only to their default values.

| Key | Why |
|---|---|
";

const ACCEPTED: &str = "
## Keys without effect

The broker checks the values of these keys. It logs one warning for each key that differs from its
default.
";

/// The whole document.
pub fn document() -> String {
    let mut out = HEAD.to_owned();
    write(&mut out).expect("writing to a string does not fail");
    out
}

fn write(out: &mut String) -> fmt::Result {
    for (title, keys) in effective::SECTIONS {
        write!(
            out,
            "\n## {title}\n\n| Key | Type, range | Default | Meaning |\n|---|---|---|---|\n"
        )?;
        keys.iter().try_for_each(|key| effective_row(out, key))?;
    }
    out.push_str(TOPICS);
    TOPIC_KEYS.iter().try_for_each(|key| topic_row(out, key))?;
    out.push_str(GROUPS);
    GROUP_KEYS.iter().try_for_each(|key| group_row(out, key))?;
    out.push_str(REFUSED);
    for key in refused::KEYS {
        if let crate::table::Status::Refused(reason) = key.status {
            writeln!(out, "| `{}` | {reason} |", key.name)?;
        }
    }
    out.push_str(ACCEPTED);
    for group in accepted::GROUPS {
        write!(out, "\n**{}**\n\n", group.reason)?;
        let names: Vec<_> = group
            .keys
            .iter()
            .map(|(name, ..)| format!("`{name}`"))
            .collect();
        writeln!(out, "{}", names.join(", "))?;
    }
    Ok(())
}

fn effective_row(out: &mut String, key: &Key) -> fmt::Result {
    let range = match key.kind {
        Kind::Choice(["", words @ ..]) => format!("empty \\| {}", words.join(" \\| ")),
        Kind::Choice(words) | Kind::ChoiceList(words) => words.join(" \\| "),
        kind => kind.range(),
    };
    let separator = if range.is_empty() { "" } else { ", " };
    let default = match key.default {
        None if crate::sizing::is_derived(key.name) || BY_CLUSTER_SIZE.contains(&key.name) => {
            "auto".to_owned()
        }
        None => "unset".to_owned(),
        Some("") => "empty".to_owned(),
        Some(value) => format!("`{value}`"),
    };
    let kind = key.kind.name();
    let running = match key.update {
        Update::WhileRunning => "; *dynamic*",
        Update::AtStart => "",
    };
    let needs: Vec<_> = key.needs().iter().map(ToString::to_string).collect();
    let needs = match needs.join("; ").as_str() {
        "" => String::new(),
        list => format!(" *Needs:* {list}."),
    };
    writeln!(
        out,
        "| `{}` | {kind}{separator}{range} | {default}{running} | {}{needs} |",
        key.name, key.doc
    )
}

fn topic_row(out: &mut String, key: &TopicKey) -> fmt::Result {
    let note = key.why_ignored().map_or("", |_| "; no effect");
    match key.fallback {
        Fallback::Own(_, "") => writeln!(out, "| `{}` | empty{note} |", key.name),
        Fallback::Broker(text) | Fallback::Own(_, text) => {
            writeln!(out, "| `{}` | `{text}`{note} |", key.name)
        }
    }
}

fn group_row(out: &mut String, key: &GroupKey) -> fmt::Result {
    let name = key.name;
    let doc = key.documentation();
    let settings = Settings::defaults();
    match key.broker_key().unwrap_or_else(|| key.default(&settings)) {
        "" => writeln!(out, "| `{name}` | empty | {doc} |"),
        default => writeln!(out, "| `{name}` | `{default}` | {doc} |"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::{env, fs};

    use super::*;

    /// The environment variable with which `cargo xtask docs` asks to rewrite the file.
    const UPDATE: &str = "ODRADEK_UPDATE_DOCS";

    #[test]
    fn the_configuration_document_tells_what_the_table_says() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/configuration.md"
        );
        if env::var_os(UPDATE).is_some() {
            fs::write(path, document()).unwrap();
        }
        let written = fs::read_to_string(path).unwrap_or_default();
        assert!(written == document(), "out of date: run cargo xtask docs");
    }
}
