//! The parts of the tools that administer groups. `kind` is `consumer` or `share`.
//!
//! - `selection`: the groups, partitions and views of a command line; `time`: times and durations
//! - `partitions`: finds the existing partitions
//! - `planning`: plans a reset; `reset_plan`: computes one new offset; `offsets_file`: reads and
//!   writes plans as a file
//! - `cells`: formats the cells of tables
//! - `failure`: errors

pub(crate) mod cells;
pub(crate) mod failure;
pub(crate) mod offsets_file;
pub(crate) mod partitions;
pub(crate) mod planning;
pub(crate) mod reset_plan;
pub(crate) mod selection;
pub(crate) mod time;

use odradek_client::{Admin, ClientConfig, ErrorCode, admin::by_coordinator::ByGroup};

use self::{
    failure::{GroupFailure, sentence},
    selection::Groups,
};
use crate::{ToolOutcome, connection::ConnectionOptions, output, table::Table};

/// The admin client of a tool, with the limit of `--timeout`.
pub(crate) fn admin(kind: &str, connection: &ConnectionOptions, timeout_ms: Option<u32>) -> Admin {
    let mut properties = connection.properties(&format!("kafka-{kind}-groups"));
    if let Some(timeout_ms) = timeout_ms {
        properties = properties.with("default.api.timeout.ms", timeout_ms.to_string());
    }
    let config = ClientConfig::from_properties(properties)
        .expect("addresses and a file that were read before, and keys of our own");
    Admin::new(config)
}

/// The descriptions of the selected groups. Fails if a named group does not exist.
pub(crate) fn found<T>(groups: &Groups, results: ByGroup<T>) -> Result<Vec<T>, GroupFailure> {
    let mut described = Vec::new();
    for result in results.into_values() {
        match result {
            Ok(group) => described.push(group),
            // The group was deleted after the listing. The other groups are still shown.
            Err(error)
                if matches!(groups, Groups::All)
                    && error.code() == Some(ErrorCode::GroupIdNotFound) =>
            {
                complain(&format!("\nWarning: {}", sentence(&error)));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(described)
}

/// Prints which groups were deleted, and why the other groups were not.
pub(crate) fn report_deletion(
    kind: &str,
    results: impl Iterator<Item = (String, Result<(), String>)>,
) -> ToolOutcome {
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for (group, result) in results {
        match result {
            Ok(()) => deleted.push(format!("'{group}'")),
            Err(error) => failed.push((group, error)),
        }
    }
    let deleted = deleted.join(", ");
    if failed.is_empty() {
        output::line(&format!(
            "Deletion of requested {kind} groups ({deleted}) was successful."
        ));
        return ToolOutcome::Done;
    }
    print_error(&format!("Deletion of some {kind} groups failed:"));
    for (group, error) in failed {
        output::line(&format!(
            "* Group '{group}' could not be deleted due to: {error}"
        ));
    }
    if !deleted.is_empty() {
        output::line(&format!(
            "\nThese {kind} groups were deleted successfully: {deleted}"
        ));
    }
    ToolOutcome::Failed
}

/// Reports that the whole command has failed.
pub(crate) fn fail(kind: &str, reason: &str) -> ToolOutcome {
    print_error(&format!(
        "Executing {kind} group command failed due to {reason}"
    ));
    complain(&format!("ERROR {reason} (kafka-{kind}-groups)"));
    ToolOutcome::Failed
}

/// Prints a table after an empty line.
pub(crate) fn print_table(table: &Table) {
    output::line("");
    output::table(table);
}

/// Prints an error as Kafka's tool does: on standard output, after an empty line.
pub(crate) fn print_error(text: &str) {
    output::line(&format!("\nError: {text}"));
}

/// Flushes standard output, then prints a line on standard error.
pub(crate) fn complain(text: &str) {
    output::flush();
    output::error(text);
}
