//! The command-line options, and the one action that they select.
//!
//! Combinations that clap cannot check are checked here, with the messages of Kafka's tool.

use std::{path::PathBuf, time::Duration};

use odradek_client::admin::group_state::{GroupState, GroupType};

use crate::{
    connection::ConnectionOptions,
    tools::group_admin::{
        reset_plan::Spec,
        selection::{
            BadSelection, Groups, Scope, Subject, TopicScope, View, joined, parse_names,
            parse_topics,
        },
        time::{parse_datetime, parse_duration},
    },
};

/// States that a consumer group can be in.
const STATES: &[GroupState] = &[
    GroupState::PreparingRebalance,
    GroupState::Empty,
    GroupState::CompletingRebalance,
    GroupState::Reconciling,
    GroupState::Assigning,
    GroupState::Stable,
    GroupState::Dead,
];

/// Types that a consumer group can have.
const TYPES: &[GroupType] = &[GroupType::Consumer, GroupType::Classic];

/// Lists, describes and deletes consumer groups, and moves or deletes their offsets.
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command line"
)]
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-consumer-groups")]
#[command(group(clap::ArgGroup::new("spec").requires("reset_offsets")
    .args(["to_earliest", "to_latest", "to_current", "to_offset", "shift_by", "to_datetime",
           "by_duration", "from_file"])))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(super) connection: ConnectionOptions,
    /// List all groups.
    #[arg(long)]
    list: bool,
    /// Describe groups. Prints their offsets, unless --members or --state is given.
    #[arg(long)]
    describe: bool,
    /// Reset the offsets of groups that have no members.
    #[arg(long)]
    reset_offsets: bool,
    /// Delete groups that have no members, with their offsets.
    #[arg(long)]
    delete: bool,
    /// Delete a group's offsets of topics that it does not read now.
    #[arg(long)]
    delete_offsets: bool,
    /// Check whether this regular expression is valid for a subscription.
    #[arg(long, value_name = "REGEX")]
    validate_regex: Option<String>,
    /// A group; may be repeated.
    #[arg(long, conflicts_with = "all_groups")]
    group: Vec<String>,
    /// All groups.
    #[arg(long)]
    all_groups: bool,
    /// A topic, or some of its partitions as TOPIC:0,1; may be repeated.
    #[arg(long, value_name = "TOPIC[:PARTITIONS]", conflicts_with_all = ["delete", "all_topics"])]
    topic: Vec<String>,
    /// With --reset-offsets: all partitions with a committed offset.
    #[arg(long)]
    all_topics: bool,
    /// With --describe: committed offsets and lag. This is the default.
    #[arg(long)]
    offsets: bool,
    /// With --describe: the members.
    #[arg(long)]
    members: bool,
    /// With --describe: the group's state. With --list: also print the states. With a value, list
    /// only groups in these states, separated by commas.
    #[arg(long, value_name = "STATES", num_args = 0..=1, default_missing_value = "")]
    #[arg(conflicts_with_all = ["delete", "delete_offsets", "reset_offsets"])]
    state: Option<String>,
    /// With --list: also print the types. With a value, list only groups of these types.
    #[arg(long, value_name = "TYPES", num_args = 0..=1, default_missing_value = "")]
    #[arg(conflicts_with_all = ["delete", "delete_offsets", "reset_offsets"])]
    r#type: Option<String>,
    /// With --describe: more columns.
    #[arg(long)]
    verbose: bool,
    /// Reset to the earliest offset.
    #[arg(long)]
    to_earliest: bool,
    /// Reset to the latest offset.
    #[arg(long)]
    to_latest: bool,
    /// Reset to the committed offset, or to the latest offset if there is none. Useful with
    /// --export.
    #[arg(long)]
    to_current: bool,
    /// Reset to this offset. If it is out of range, use the earliest or the latest offset.
    #[arg(long, allow_negative_numbers = true)]
    to_offset: Option<i64>,
    /// Add this number to the committed offset. A negative number moves it back.
    #[arg(long, allow_negative_numbers = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time: YYYY-MM-DDTHH:mm:SS.sss, and Z or +hh:mm.
    #[arg(long, value_parser = parse_datetime)]
    to_datetime: Option<i64>,
    /// Reset to the first record that is not older than this duration: PnDTnHnMnS.
    #[arg(long, value_parser = parse_duration)]
    by_duration: Option<Duration>,
    /// Reset to the offsets in this file, in the format of --export.
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
    /// With --reset-offsets: print the new offsets without changing anything.
    #[arg(long, conflicts_with_all = ["delete", "delete_offsets"])]
    dry_run: bool,
    /// Reset the offsets.
    #[arg(long)]
    execute: bool,
    /// Print lines of topic,partition,offset instead of a table. With several groups, each line
    /// starts with the group.
    #[arg(long)]
    export: bool,
    /// The timeout, in ms.
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) timeout: Option<u32>,
}

/// The action that the options select.
#[derive(Debug)]
pub(super) enum Action {
    List(Listing),
    Describe(Groups, View),
    Reset(Reset),
    Delete(Groups),
    DeleteOffsets {
        group: String,
        topics: Vec<TopicScope>,
    },
    ValidateRegex(String),
}

/// The filters and the columns of `--list`.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// `Some` adds the STATE column. An empty list matches all states.
    pub(super) states: Option<Vec<GroupState>>,
    /// `Some` adds the TYPE column. An empty list matches all types.
    pub(super) types: Option<Vec<GroupType>>,
}

/// The options of `--reset-offsets`.
#[derive(Debug)]
pub(super) struct Reset {
    pub(super) groups: Groups,
    pub(super) target: Target,
    pub(super) execute: bool,
    pub(super) export: bool,
}

/// The source of the partitions and offsets of a reset.
#[derive(Debug)]
pub(super) enum Target {
    File(PathBuf),
    Spec(Scope, Spec),
}

/// Conflicting or missing options.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Misuse {
    #[error(
        "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, \
         --delete-offsets, --validate-regex"
    )]
    Actions,
    #[error("Option \"[{0}]\" can't be used with option \"[list]\"")]
    WithList(&'static str),
    #[error("Option [{0}] takes one of these options: [all-groups], [group]")]
    NoGroup(&'static str),
    #[error(transparent)]
    Selection(#[from] BadSelection),
    #[error("Option [delete-offsets] takes the following options: [group], [topic]")]
    DeleteOffsets,
    #[error("Option [reset-offsets] only accepts one of [execute] and [dry-run]")]
    ExecuteAndDryRun,
    #[error("One of the reset scopes should be defined: --all-topics, --topic.")]
    NoScope,
    #[error(
        "Option '[reset-offsets]' requires one of the following scenarios: [[to-datetime], \
         [from-file], [shift-by], [to-offset], [to-earliest], [to-current], [to-latest], \
         [by-duration]]"
    )]
    NoSpec,
    #[error("Invalid state list '{0}'. Valid states are: {names}", names = joined(STATES))]
    States(String),
    #[error("Invalid types list '{0}'. Valid types are: {names}", names = joined(TYPES))]
    Types(String),
}

impl Options {
    /// The action, if the options select exactly one.
    pub(super) fn action(self) -> Result<Action, Misuse> {
        let actions = [
            self.list,
            self.describe,
            self.reset_offsets,
            self.delete,
            self.delete_offsets,
            self.validate_regex.is_some(),
        ];
        if actions.iter().filter(|given| **given).count() != 1 {
            return Err(Misuse::Actions);
        }
        if self.list {
            self.listing().map(Action::List)
        } else if self.describe {
            let view = self.view();
            Ok(Action::Describe(self.groups("describe")?, view?))
        } else if self.reset_offsets {
            self.reset().map(Action::Reset)
        } else if self.delete {
            self.groups("delete").map(Action::Delete)
        } else if let Some(regex) = self.validate_regex {
            Ok(Action::ValidateRegex(regex))
        } else {
            match (self.group.as_slice(), self.topic.is_empty()) {
                ([group], false) => Ok(Action::DeleteOffsets {
                    group: group.clone(),
                    topics: parse_topics(&self.topic)?,
                }),
                _ => Err(Misuse::DeleteOffsets),
            }
        }
    }

    fn listing(self) -> Result<Listing, Misuse> {
        if !self.group.is_empty() {
            return Err(Misuse::WithList("group"));
        }
        if self.all_groups {
            return Err(Misuse::WithList("all-groups"));
        }
        let states = self
            .state
            .map(|text| parse_names(&text, STATES).ok_or(Misuse::States(text)));
        let types = self
            .r#type
            .map(|text| parse_names(&text, TYPES).ok_or(Misuse::Types(text)));
        Ok(Listing {
            states: states.transpose()?,
            types: types.transpose()?,
        })
    }

    fn view(&self) -> Result<View, Misuse> {
        let subject = Subject::of(self.offsets, self.members, self.state.is_some())?;
        Ok(View {
            subject,
            verbose: self.verbose,
        })
    }

    fn groups(self, action: &'static str) -> Result<Groups, Misuse> {
        match (self.all_groups, self.group.is_empty()) {
            (true, _) => Ok(Groups::All),
            (false, false) => Ok(Groups::Named(self.group)),
            (false, true) => Err(Misuse::NoGroup(action)),
        }
    }

    fn reset(mut self) -> Result<Reset, Misuse> {
        if self.execute && self.dry_run {
            return Err(Misuse::ExecuteAndDryRun);
        }
        let execute = self.execute;
        let export = self.export;
        let target = self.target();
        Ok(Reset {
            groups: self.groups("reset-offsets")?,
            target: target?,
            execute,
            export,
        })
    }

    fn target(&mut self) -> Result<Target, Misuse> {
        if let Some(path) = self.from_file.take() {
            return Ok(Target::File(path));
        }
        let spec = self.spec().ok_or(Misuse::NoSpec)?;
        let topics = parse_topics(&self.topic)?;
        let scope = match (self.all_topics, topics.is_empty()) {
            (true, _) => Scope::Committed,
            (false, false) => Scope::Topics(topics),
            (false, true) => return Err(Misuse::NoScope),
        };
        Ok(Target::Spec(scope, spec))
    }

    fn spec(&self) -> Option<Spec> {
        if self.to_earliest {
            Some(Spec::Earliest)
        } else if self.to_latest {
            Some(Spec::Latest)
        } else if self.to_current {
            Some(Spec::Current)
        } else {
            let spec = self.to_offset.map(Spec::Offset);
            spec.or_else(|| self.shift_by.map(Spec::ShiftBy))
                .or_else(|| self.to_datetime.map(Spec::Time))
                .or_else(|| self.by_duration.map(Spec::Ago))
        }
    }

    /// Whether `--reset-offsets` is given with neither `--execute` nor `--dry-run`.
    pub(super) fn is_undecided_reset(&self) -> bool {
        self.reset_offsets && !self.execute && !self.dry_run
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;

    use super::*;

    fn action(arguments: &str) -> Result<Action, Misuse> {
        let arguments = format!("kafka-consumer-groups --bootstrap-server h:1 {arguments}");
        Options::try_parse_from(arguments.split_whitespace())
            .unwrap()
            .action()
    }

    fn refused(arguments: &str) -> Misuse {
        action(arguments).unwrap_err()
    }

    #[test]
    fn a_list_may_be_of_states_and_types_or_show_them() {
        let Ok(Action::List(listing)) = action("--list --state stable,EMPTY --type") else {
            panic!("it is a list");
        };
        let states = [GroupState::Stable, GroupState::Empty];
        assert_eq!(listing.states.as_deref(), Some(&states[..]));
        assert_eq!(listing.types, Some(Vec::new()));
        let text = refused("--list --state bogus").to_string();
        let expected = "Invalid state list 'bogus'. Valid states are: PreparingRebalance, Empty, \
                        CompletingRebalance, Reconciling, Assigning, Stable, Dead";
        assert_eq!(text, expected);
        assert_eq!(
            refused("--list --type share"),
            Misuse::Types("share".to_owned())
        );
    }

    #[test]
    fn a_reset_wants_groups_partitions_and_a_target() {
        let of = |rest: &str| refused(&format!("--reset-offsets {rest}"));
        assert_eq!(
            of("--topic t --to-earliest"),
            Misuse::NoGroup("reset-offsets")
        );
        assert_eq!(of("--group g --topic t"), Misuse::NoSpec);
        assert_eq!(of("--group g --to-latest"), Misuse::NoScope);
        let both = of("--group g --topic t --to-latest --execute --dry-run");
        assert_eq!(both, Misuse::ExecuteAndDryRun);
        for fine in [
            "--all-groups --all-topics --shift-by -3",
            "--group g --from-file f",
        ] {
            assert!(action(&format!("--reset-offsets {fine}")).is_ok(), "{fine}");
        }
    }

    #[test]
    fn offsets_are_deleted_of_one_group_and_of_named_topics() {
        assert!(action("--delete-offsets --group g --topic t").is_ok());
        for wrong in ["--group g", "--topic t", "--group g --group h --topic t"] {
            let refused = refused(&format!("--delete-offsets {wrong}"));
            assert_eq!(refused, Misuse::DeleteOffsets, "{wrong}");
        }
        assert_eq!(refused("--delete"), Misuse::NoGroup("delete"));
    }

    #[test]
    fn a_change_is_refused_with_an_option_that_would_not_narrow_it() {
        for wrong in [
            "--delete --group g --topic t",
            "--delete --all-groups --state Empty",
            "--delete --all-groups --type classic",
            "--delete --group g --dry-run",
            "--delete-offsets --group g --topic t --dry-run",
            "--reset-offsets --all-groups --state Empty --all-topics --to-latest",
            "--reset-offsets --group g --topic t --all-topics --to-latest",
        ] {
            let arguments = format!("kafka-consumer-groups --bootstrap-server h:1 {wrong}");
            let error = Options::try_parse_from(arguments.split_whitespace()).unwrap_err();
            assert_eq!(
                error.kind(),
                clap::error::ErrorKind::ArgumentConflict,
                "{wrong}"
            );
        }
    }

    #[test]
    fn there_is_one_action_no_more_and_no_less() {
        assert_eq!(refused("--group g"), Misuse::Actions);
        assert_eq!(refused("--group g --describe --delete"), Misuse::Actions);
        assert_eq!(refused("--group g --list"), Misuse::WithList("group"));
        assert_eq!(
            refused("--all-groups --list"),
            Misuse::WithList("all-groups")
        );
    }

    #[test]
    fn one_thing_is_described_at_a_time() {
        for two in [
            "--offsets --members",
            "--members --state",
            "--state --offsets",
        ] {
            assert_eq!(
                refused(&format!("--group g --describe {two}")),
                BadSelection::Views.into(),
                "{two}"
            );
        }
        assert!(action("--group g --describe --offsets").is_ok());
    }
}
