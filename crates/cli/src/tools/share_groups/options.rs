//! The command-line options, and the one action that they select.

use odradek_client::admin::group_state::GroupState;

use crate::{
    connection::ConnectionOptions,
    tools::group_admin::{
        reset_plan::Spec,
        selection::{
            BadSelection, Groups, Scope, Subject, View, joined, parse_names, parse_topics,
        },
        time::parse_datetime,
    },
};

/// States that a share group can be in.
const STATES: &[GroupState] = &[GroupState::Empty, GroupState::Stable, GroupState::Dead];

/// Lists, describes and deletes share groups, and moves or deletes their start offsets.
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command line"
)]
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-share-groups")]
pub(crate) struct Options {
    #[command(flatten)]
    pub(super) connection: ConnectionOptions,
    /// List all share groups.
    #[arg(long)]
    list: bool,
    /// Describe groups. Prints their offsets, unless --members or --state is given.
    #[arg(long)]
    describe: bool,
    /// Reset the start offsets of a group that has no members.
    #[arg(long)]
    reset_offsets: bool,
    /// Delete groups that have no members, with their offsets.
    #[arg(long)]
    delete: bool,
    /// Delete the offsets of topics from a group that has no members.
    #[arg(long)]
    delete_offsets: bool,
    /// A group; may be repeated with --describe and --delete.
    #[arg(long, conflicts_with_all = ["all_groups", "list"])]
    group: Vec<String>,
    /// With --describe and --delete: all share groups.
    #[arg(long)]
    all_groups: bool,
    /// A topic, or for a reset some of its partitions as TOPIC:0,1; may be repeated.
    #[arg(long, value_name = "TOPIC[:PARTITIONS]")]
    #[arg(conflicts_with_all = ["all_topics", "list", "describe"])]
    topic: Vec<String>,
    /// With --reset-offsets: all partitions of the group.
    #[arg(long, conflicts_with = "delete")]
    all_topics: bool,
    /// With --describe: start offsets and lag. This is the default.
    #[arg(long, requires = "describe")]
    offsets: bool,
    /// With --describe: the members.
    #[arg(long, requires = "describe")]
    members: bool,
    /// With --describe: the group's state. With --list: also print the states. With a value, list
    /// only groups in these states, separated by commas.
    #[arg(long, value_name = "STATES", num_args = 0..=1, default_missing_value = "")]
    #[arg(conflicts_with_all = ["delete", "delete_offsets", "reset_offsets"])]
    state: Option<String>,
    /// With --describe: also the epochs.
    #[arg(long, requires = "describe")]
    verbose: bool,
    /// With --describe: also the number of records that were rejected or reached the delivery
    /// limit. Kafka's tool does not have this option.
    #[arg(long, requires = "describe", conflicts_with_all = ["members", "state"])]
    pub(super) given_up: bool,
    /// Reset to the earliest offset.
    #[arg(long, group = "spec")]
    to_earliest: bool,
    /// Reset to the latest offset.
    #[arg(long, group = "spec")]
    to_latest: bool,
    /// Reset to the first record at or after this time: YYYY-MM-DDTHH:mm:SS.sss, and Z or +hh:mm.
    #[arg(long, group = "spec", value_parser = parse_datetime)]
    to_datetime: Option<i64>,
    /// With --reset-offsets: print the new offsets without changing anything.
    #[arg(long, conflicts_with_all = ["delete", "delete_offsets"])]
    dry_run: bool,
    /// Reset the offsets.
    #[arg(long)]
    execute: bool,
    /// The timeout, in ms.
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) timeout: Option<u32>,
}

/// The action that the options select.
#[derive(Debug)]
pub(super) enum Action {
    /// `Some` adds the STATE column. An empty list matches all states.
    List(Option<Vec<GroupState>>),
    Describe(Groups, View),
    Reset(Reset),
    Delete(Groups),
    DeleteOffsets {
        group: String,
        topics: Vec<String>,
    },
}

/// The options of `--reset-offsets`.
#[derive(Debug)]
pub(super) struct Reset {
    pub(super) group: String,
    pub(super) scope: Scope,
    pub(super) spec: Spec,
    pub(super) execute: bool,
}

/// Conflicting or missing options, with the messages of Kafka's tool.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Misuse {
    #[error(
        "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, \
         --delete-offsets."
    )]
    Actions,
    #[error("Option [describe] takes one of these options: [all-groups], [group]")]
    NothingToDescribe,
    #[error("Option [describe] does not take a value for [state]")]
    StateValue,
    #[error("Option [delete] takes the options [group] or [all-groups]")]
    NothingToDelete,
    #[error("Option [delete] does not take the option: [topic]")]
    DeleteTopic,
    #[error("Option [delete-offsets] takes the following options: [group], [topic]")]
    DeleteOffsets,
    #[error("Option [reset-offsets] only accepts one of [execute] and [dry-run]")]
    ExecuteAndDryRun,
    #[error("Option [reset-offsets] takes the option: {0}")]
    ResetNeeds(&'static str),
    #[error("Option [reset-offsets] takes one of these options: {0}")]
    ResetNeedsOneOf(&'static str),
    #[error("Found multiple arguments for option group, but you asked for only one")]
    SeveralGroups,
    #[error("Invalid state list '{0}'. Valid states are: {names}", names = joined(STATES))]
    States(String),
    #[error(transparent)]
    Selection(#[from] BadSelection),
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
        ];
        if actions.iter().filter(|given| **given).count() != 1 {
            return Err(Misuse::Actions);
        }
        if self.list {
            let parse = |text: String| parse_names(&text, STATES).ok_or(Misuse::States(text));
            self.state.map(parse).transpose().map(Action::List)
        } else if self.describe {
            let groups = self.groups().ok_or(Misuse::NothingToDescribe)?;
            Ok(Action::Describe(groups, self.view()?))
        } else if self.reset_offsets {
            self.reset().map(Action::Reset)
        } else if self.delete {
            let action = Action::Delete(self.groups().ok_or(Misuse::NothingToDelete)?);
            self.topic
                .is_empty()
                .then_some(action)
                .ok_or(Misuse::DeleteTopic)
        } else {
            let group = self.only_group()?.filter(|_| !self.topic.is_empty());
            Ok(Action::DeleteOffsets {
                group: group.ok_or(Misuse::DeleteOffsets)?,
                topics: self.topic,
            })
        }
    }

    fn groups(&self) -> Option<Groups> {
        if self.all_groups {
            return Some(Groups::All);
        }
        (!self.group.is_empty()).then(|| Groups::Named(self.group.clone()))
    }

    fn only_group(&self) -> Result<Option<String>, Misuse> {
        match self.group.as_slice() {
            [_, _, ..] => Err(Misuse::SeveralGroups),
            groups => Ok(groups.first().cloned()),
        }
    }

    fn view(&self) -> Result<View, Misuse> {
        let subject = Subject::of(self.offsets, self.members, self.state.is_some())?;
        if self.state.as_ref().is_some_and(|it| !it.is_empty()) {
            return Err(Misuse::StateValue);
        }
        Ok(View {
            subject,
            verbose: self.verbose,
        })
    }

    fn reset(&self) -> Result<Reset, Misuse> {
        let execute = match (self.execute, self.dry_run) {
            (true, true) => return Err(Misuse::ExecuteAndDryRun),
            (false, false) => return Err(Misuse::ResetNeeds("[execute] or [dry-run]")),
            (execute, _) => execute,
        };
        let group = self.only_group()?.ok_or(Misuse::ResetNeeds("[group]"))?;
        let scope = match (self.all_topics, self.topic.is_empty()) {
            (true, _) => Scope::Committed,
            (false, false) => Scope::Topics(parse_topics(&self.topic)?),
            (false, true) => return Err(Misuse::ResetNeedsOneOf("[all-topics], [topic]")),
        };
        let spec = self
            .to_datetime
            .map(Spec::Time)
            .or_else(|| self.to_earliest.then_some(Spec::Earliest))
            .or_else(|| self.to_latest.then_some(Spec::Latest))
            .ok_or(Misuse::ResetNeedsOneOf(
                "[to-datetime], [to-earliest], [to-latest]",
            ))?;
        Ok(Reset {
            group,
            scope,
            spec,
            execute,
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn is_accepted(arguments: &str) -> bool {
        let arguments = format!("kafka-share-groups --bootstrap-server h:1 {arguments}");
        Options::try_parse_from(arguments.split_whitespace()).is_ok_and(|it| it.action().is_ok())
    }

    #[test]
    fn a_change_is_refused_unless_the_options_describe_it_exactly() {
        let reset = "--reset-offsets --group g --topic t:0 --to-latest --execute";
        for (complete, extra) in [
            (reset, "--dry-run"),
            (reset, "--group h"),
            (reset, "--all-topics"),
            (reset, "--to-earliest"),
            ("--delete --group g", "--topic t"),
            ("--delete --group g", "--dry-run"),
            ("--delete --all-groups", "--state Dead"),
            ("--delete-offsets --group g --topic t", "--group h"),
        ] {
            assert!(is_accepted(complete), "{complete}");
            assert!(!is_accepted(&format!("{complete} {extra}")), "{extra}");
        }
        for needed in ["--group g", "--topic t:0", "--to-latest", "--execute"] {
            assert!(!is_accepted(&reset.replace(needed, "")), "{needed}");
        }
    }
}
