//! `kafka-features`: the levels of the features that change how brokers work together.
//!
//! Levels are changed for the whole cluster at once, and only if every broker knows the new ones.

use std::{collections::BTreeMap, fmt::Write};

use odradek_client::{
    Admin,
    admin::{
        cluster::{BrokerVersions, Feature},
        features::LevelChange,
    },
};

use crate::{ToolOutcome, connection::NodeOptions, output};

/// The feature whose levels have names.
pub(super) const METADATA_VERSION: &str = "metadata.version";

/// The names of the metadata.version levels: for each release, its first level and its number of
/// levels. Oldest first.
const METADATA_VERSIONS: &[(&str, i16, i16)] = &[
    ("3.3", 4, 4),
    ("3.4", 8, 1),
    ("3.5", 9, 3),
    ("3.6", 12, 3),
    ("3.7", 15, 5),
    ("3.8", 20, 1),
    ("3.9", 21, 1),
    ("4.0", 22, 4),
    ("4.1", 26, 2),
    ("4.2", 28, 2),
    ("4.3", 30, 1),
    ("4.4", 31, 2),
];

/// Kafka's other features: the name, the highest level, and the first metadata.version at which a
/// new cluster of Kafka has that level.
pub(super) const FEATURES: [(&str, i16, i16); 6] = [
    ("kraft.version", 1, 21),
    ("transaction.version", 2, 24),
    ("group.version", 1, 22),
    (ELIGIBLE_LEADERS, 1, 26),
    ("share.version", 1, 28),
    ("streams.version", 1, 29),
];

/// The only feature of Kafka that needs a metadata.version.
pub(super) const ELIGIBLE_LEADERS: &str = "eligible.leader.replicas.version";

/// The metadata.version from which Odradek can have kinds of groups other than classic.
const GROUPS_NEED: i16 = 28;

/// Prints the levels of the cluster's features, or changes them.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-features")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: NodeOptions,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Print every feature with the levels supported and the level in use.
    Describe,
    /// Upgrade features to higher levels.
    Upgrade {
        #[command(flatten)]
        levels: Levels,
    },
    /// Downgrade features to lower levels.
    Downgrade {
        #[command(flatten)]
        levels: Levels,
        /// Allow the change even if it loses metadata.
        #[arg(long)]
        r#unsafe: bool,
    },
    /// Switch features off.
    Disable {
        /// A feature; may be repeated.
        #[arg(long, value_name = "NAME")]
        feature: Vec<String>,
        /// Allow the change even if it loses metadata.
        #[arg(long)]
        r#unsafe: bool,
        /// Only check whether the change is possible.
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, clap::Args)]
struct Levels {
    /// A release, such as 4.0-IV3 or 4.0. An upgrade raises every feature to its level there.
    #[arg(long, value_name = "VERSION")]
    release_version: Option<String>,
    /// The level of metadata.version alone, such as 4.0-IV3 or 4.0.
    #[arg(long, value_name = "VERSION", conflicts_with = "release_version")]
    metadata: Option<String>,
    /// A feature with its new level; may be repeated.
    #[arg(long, value_name = "NAME=LEVEL")]
    feature: Vec<String>,
    /// Only check whether the change is possible.
    #[arg(long)]
    dry_run: bool,
}

/// The kind of change, named as in Kafka's tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deed {
    Upgrade,
    Downgrade,
    Disable,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let admin = options.connection.admin("kafka-features");
    let done = match options.command {
        Command::Describe => match admin.describe_features().await {
            Ok(versions) => {
                output::bytes(report(&versions).as_bytes());
                Ok(())
            }
            Err(error) => Err(error.to_string()),
        },
        Command::Upgrade { levels } => {
            change(&admin, Deed::Upgrade, LevelChange::Upgrade, &levels).await
        }
        Command::Downgrade { levels, r#unsafe } => {
            change(&admin, Deed::Downgrade, downgrade(r#unsafe), &levels).await
        }
        Command::Disable {
            feature,
            r#unsafe,
            dry_run,
        } => {
            let levels = feature.into_iter().map(|feature| (feature, 0)).collect();
            let change = downgrade(r#unsafe);
            update(&admin, Deed::Disable, change, &levels, dry_run).await
        }
    };
    match done {
        Ok(()) => ToolOutcome::Done,
        Err(problem) => {
            output::error(&problem);
            ToolOutcome::Failed
        }
    }
}

const fn downgrade(is_unsafe: bool) -> LevelChange {
    if is_unsafe {
        LevelChange::UnsafeDowngrade
    } else {
        LevelChange::SafeDowngrade
    }
}

async fn change(
    admin: &Admin,
    deed: Deed,
    change: LevelChange,
    levels: &Levels,
) -> Result<(), String> {
    let mut wanted = wanted(levels)?;
    let release = levels.release_version.as_deref().and_then(level_of);
    if let Some(release) = release.filter(|_| deed == Deed::Upgrade) {
        let present = admin
            .describe_features()
            .await
            .map_err(|it| it.to_string())?;
        for (name, level) in raised_by(release, &present) {
            wanted.entry(name.to_owned()).or_insert(level);
        }
    }
    update(admin, deed, change, &wanted, levels.dry_run).await
}

/// The other features that are below their levels in the release with this metadata.version.
fn raised_by(release: i16, present: &BrokerVersions) -> impl Iterator<Item = (&'static str, i16)> {
    FEATURES.into_iter().filter_map(move |(name, level, from)| {
        let from = if name == "group.version" {
            GROUPS_NEED
        } else {
            from
        };
        let feature = present.features.get(name)?;
        let is_due = from <= release && feature.finalized < level && level <= feature.supported_max;
        is_due.then_some((name, level))
    })
}

/// The levels that the options name.
fn wanted(options: &Levels) -> Result<BTreeMap<String, i16>, String> {
    let mut levels = BTreeMap::new();
    if let Some(version) = options
        .release_version
        .as_ref()
        .or(options.metadata.as_ref())
    {
        let level = level_of(version).ok_or_else(|| {
            let known = METADATA_VERSIONS.iter().map(|(release, ..)| *release);
            let known = known.collect::<Vec<_>>().join(", ");
            format!("Unknown metadata.version {version}. The releases known are {known}")
        })?;
        levels.insert(METADATA_VERSION.to_owned(), level);
    }
    for text in &options.feature {
        let (name, level) = text.split_once('=').ok_or_else(|| {
            format!("Can't parse feature=level string {text}: equals sign not found.")
        })?;
        let level = level.trim();
        let number = level.parse().map_err(|_| {
            format!("Can't parse feature=level string {text}: unable to parse {level} as a short.")
        })?;
        if levels.insert(name.trim().to_owned(), number).is_some() {
            return Err(format!("Feature {name} was specified more than once."));
        }
    }
    Ok(levels)
}

async fn update(
    admin: &Admin,
    deed: Deed,
    change: LevelChange,
    levels: &BTreeMap<String, i16>,
    dry_run: bool,
) -> Result<(), String> {
    let word = match deed {
        Deed::Upgrade => "upgrade",
        Deed::Downgrade => "downgrade",
        Deed::Disable => "disable",
    };
    if levels.is_empty() {
        return Err(format!("You must specify at least one feature to {word}"));
    }
    let updated = admin.update_features(change, levels, dry_run).await;
    for (feature, level) in levels {
        output::line(&match &updated {
            Ok(()) => {
                let verb = if dry_run { "can be" } else { "was" };
                match deed {
                    Deed::Disable => format!("{feature} {verb} disabled."),
                    _ => format!("{feature} {verb} {word}d to {level}."),
                }
            }
            Err(error) => {
                let verb = if dry_run { "Can not" } else { "Could not" };
                match deed {
                    Deed::Disable => format!("{verb} disable {feature}. {error}"),
                    _ => format!("{verb} {word} {feature} to {level}. {error}"),
                }
            }
        });
    }
    updated.map_err(|_| {
        let count = levels.len();
        format!("{count} out of {count} operation(s) failed.")
    })
}

/// The metadata.version level for a name such as `4.0-IV3`. `4.0` means the last level of that
/// release, and so does `4.0.1`.
pub(super) fn level_of(version: &str) -> Option<i16> {
    let (release, step) = match version.split_once("-IV") {
        Some((release, step)) => (release, Some(step.parse().ok()?)),
        None => (version, None),
    };
    let is_release = |known: &str| known.split('.').eq(release.split('.').take(2));
    let mut releases = METADATA_VERSIONS.iter();
    let (_, first, count) = releases.find(|(known, ..)| is_release(known))?;
    let step = step.unwrap_or(count - 1);
    (0..*count).contains(&step).then_some(first + step)
}

fn report(versions: &BrokerVersions) -> String {
    let epoch = versions.features_epoch.map(|epoch| epoch.to_string());
    let epoch = epoch.as_deref().unwrap_or("-");
    let mut report = String::new();
    for (name, feature) in &versions.features {
        let Feature {
            supported_min,
            supported_max,
            finalized,
        } = *feature;
        writeln!(
            report,
            "Feature: {name:<40}  SupportedMinVersion: {:<15}  SupportedMaxVersion: {:<15}  \
             FinalizedVersionLevel: {:<15}  Epoch: {epoch}",
            level(name, supported_min),
            level(name, supported_max),
            level(name, finalized),
        )
        .expect("a string takes everything");
    }
    report
}

/// A level as Kafka's tool names it.
pub(super) fn level(feature: &str, level: i16) -> String {
    if feature != METADATA_VERSION {
        return level.to_string();
    }
    let release = METADATA_VERSIONS
        .iter()
        .find(|(_, first, count)| (*first..first + count).contains(&level));
    match release {
        Some((release, first, _)) => format!("{release}-IV{}", level - first),
        None => format!("UNKNOWN [{level}]"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn features_stand_in_kafkas_columns() {
        let feature = Feature {
            supported_min: 7,
            supported_max: 30,
            finalized: 29,
        };
        let versions = BrokerVersions {
            features: [("metadata.version".to_owned(), feature)].into(),
            features_epoch: Some(1583),
            ..Default::default()
        };
        let expected = "Feature: metadata.version                          \
                        SupportedMinVersion: 3.3-IV3          \
                        SupportedMaxVersion: 4.3-IV0          \
                        FinalizedVersionLevel: 4.2-IV1          Epoch: 1583\n";
        assert_eq!(report(&versions), expected);
    }

    #[test]
    fn a_release_raises_the_features_that_the_cluster_supports_and_lowers_none() {
        let feature = |name: &str, finalized| {
            let feature = Feature {
                supported_min: 0,
                supported_max: 2,
                finalized,
            };
            (name.to_owned(), feature)
        };
        let features = [
            feature("transaction.version", 0),
            feature("group.version", 0),
            feature("share.version", 2),
        ];
        let present = BrokerVersions {
            features: features.into(),
            ..Default::default()
        };
        let raised = |release| Vec::from_iter(raised_by(release, &present));
        assert_eq!(raised(25), [("transaction.version", 2)]);
        assert_eq!(
            raised(32),
            [("transaction.version", 2), ("group.version", 1)]
        );
    }

    #[test]
    fn levels_of_metadata_have_names_and_those_of_other_features_have_none() {
        assert_eq!(level(METADATA_VERSION, 25), "4.0-IV3");
        assert_eq!(level(METADATA_VERSION, 19), "3.7-IV4");
        assert_eq!(level(METADATA_VERSION, 8), "3.4-IV0");
        assert_eq!(level(METADATA_VERSION, 99), "UNKNOWN [99]");
        assert_eq!(level("kraft.version", 8), "8");
    }

    #[test]
    fn levels_are_found_by_their_names_and_by_their_releases() {
        for name in ["3.3-IV3", "3.9-IV0", "4.0-IV2", "4.3-IV0"] {
            let found = level_of(name).map(|found| level(METADATA_VERSION, found));
            assert_eq!(found.as_deref(), Some(name));
        }
        assert_eq!(level_of("4.0"), Some(25));
        for unknown in ["4.0-IV4", "4.0-IV-1", "9.9", ""] {
            assert_eq!(level_of(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn each_feature_is_named_once_with_a_number() {
        let wanted = |release: Option<&str>, features: &[&str]| {
            wanted(&Levels {
                release_version: release.map(str::to_owned),
                metadata: None,
                feature: features.iter().map(|&it| it.to_owned()).collect(),
                dry_run: false,
            })
        };
        let both = wanted(Some("4.0"), &["a=1"]);
        let expected = [("a".to_owned(), 1), (METADATA_VERSION.to_owned(), 25)];
        assert_eq!(both, Ok(expected.into()));
        for (features, problem) in [
            (["a"].as_slice(), "equals sign not found"),
            (&["a=b"], "unable to parse b"),
            (&["a=1", "a=2"], "more than once"),
        ] {
            let refused = wanted(None, features).unwrap_err();
            assert!(refused.contains(problem), "{refused}");
        }
    }
}
