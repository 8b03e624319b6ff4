//! `kafka-consumer-groups`: list, describe and delete groups of consumers, move their offsets.
//!
//! - `options`: the command line, and the one action that it selects
//! - `list`; `describe` with `tables`; `reset`; `delete`: the actions
//!
//! Lines that scripts parse match those of Kafka's tool. Where Kafka's tool prints "Error" and
//! exits with 0, this tool exits with 1.

mod delete;
mod describe;
mod list;
mod options;
mod reset;
mod tables;

use odradek_client::{
    Admin,
    admin::{group_state::GroupType, groups::GroupFilter},
};
use regex::Regex;

use self::options::Action;
pub(crate) use self::options::Options;
use super::group_admin::{self, failure::GroupFailure, selection::Groups};
use crate::{ToolOutcome, output, usage};

/// The warning of Kafka's tool for a reset with neither `--dry-run` nor `--execute`.
const UNDECIDED: &str = "WARN: No action will be performed as the --execute option is missing. In \
                         version 5.0, this command will require either --dry-run or --execute to \
                         be specified. You should add the --dry-run option explicitly if you are \
                         scripting this command and want to keep the current default behavior \
                         without prompting.";

pub(crate) async fn run(options: Options) -> ToolOutcome {
    if options.is_undecided_reset() {
        output::error(UNDECIDED);
    }
    let admin = group_admin::admin("consumer", &options.connection, options.timeout);
    let action = match options.action() {
        Ok(action) => action,
        Err(misuse) => return usage::refuse::<Options>(&misuse.to_string()),
    };
    match perform(&admin, action).await {
        Ok(outcome) => outcome,
        // Kafka's tool treats this as a usage error.
        Err(failure @ GroupFailure::NothingCommitted(_)) => {
            output::flush();
            usage::refuse::<Options>(&failure.to_string())
        }
        Err(failure) => group_admin::fail("consumer", &failure.to_string()),
    }
}

async fn perform(admin: &Admin, action: Action) -> Result<ToolOutcome, GroupFailure> {
    match action {
        Action::List(listing) => return list::list(admin, &listing).await,
        Action::Describe(groups, view) => describe::describe(admin, &groups, view).await?,
        Action::Reset(reset) => return reset::reset(admin, &reset).await,
        Action::Delete(groups) => return delete::groups(admin, &groups).await,
        Action::DeleteOffsets { group, topics } => {
            return delete::offsets(admin, &group, &topics).await;
        }
        Action::ValidateRegex(regex) => return Ok(validate(&regex)),
    }
    Ok(ToolOutcome::Done)
}

/// Prints whether this project's consumer accepts `regex` for a subscription. Kafka's brokers
/// accept nearly the same syntax.
fn validate(regex: &str) -> ToolOutcome {
    match Regex::new(regex) {
        Ok(_) => {
            output::line(&format!("The regular expression `{regex}` is valid."));
            ToolOutcome::Done
        }
        Err(error) => {
            let text = error.to_string();
            // The last line is the reason. The lines above it show the expression and the position.
            let reason = text.lines().last().unwrap_or_default();
            let reason = reason.strip_prefix("error: ").unwrap_or(reason);
            output::line(&format!(
                "The regular expression `{regex}` is invalid: {reason}."
            ));
            ToolOutcome::Failed
        }
    }
}

/// The ids of the selected groups.
async fn group_ids(admin: &Admin, groups: &Groups) -> Result<Vec<String>, GroupFailure> {
    match groups {
        Groups::Named(ids) => Ok(ids.clone()),
        Groups::All => {
            let filter = GroupFilter {
                types: vec![GroupType::Classic, GroupType::Consumer],
                ..Default::default()
            };
            let groups = admin.list_groups(&filter).await?.into_values();
            let consumers = groups.filter(list::is_of_consumers);
            Ok(consumers.map(|group| group.id).collect())
        }
    }
}
