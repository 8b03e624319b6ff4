//! `--reset-offsets`: plans the new offsets of every group first, then sets them, then shows them.

use std::{collections::BTreeSet, path::Path};

use odradek_client::{
    Admin, ErrorCode,
    admin::{
        group_offsets::{ByPartition, CommittedOffset},
        group_state::GroupState,
    },
};
use odradek_text::Excerpt;

use super::{
    group_ids,
    options::{Reset, Target},
};
use crate::{
    ToolOutcome, output,
    tools::group_admin::{
        complain,
        failure::GroupFailure,
        offsets_file::{self, Plans},
        planning, print_error, print_table,
        selection::Groups,
    },
};

pub(super) async fn reset(admin: &Admin, reset: &Reset) -> Result<ToolOutcome, GroupFailure> {
    let groups = group_ids(admin, &reset.groups).await?;
    let from_file = match &reset.target {
        Target::File(path) => read(path, &reset.groups)?,
        Target::Spec(..) => Plans::new(),
    };
    warn_of_other_groups(&from_file, &groups);
    let (idle, mut outcome) = idle(admin, &groups).await?;
    let mut plans = Plans::new();
    for group in idle {
        let plan = match &reset.target {
            Target::Spec(scope, spec) => {
                let committed = admin.group_offsets(&group).await?.into_iter();
                let committed = committed.map(|(at, it)| (at, Some(it.offset))).collect();
                planning::of_spec(admin, &committed, scope, *spec).await?
            }
            Target::File(_) => {
                let Some(wanted) = from_file.get(&group) else {
                    print_error(&format!("No reset plan for group {group} found"));
                    outcome = ToolOutcome::Failed;
                    continue;
                };
                planning::of_file(admin, wanted).await?
            }
        };
        plans.insert(group, plan);
    }
    if reset.execute {
        for (group, plan) in &plans {
            set(admin, group, plan).await?;
        }
    }
    show(reset, &plans);
    Ok(outcome)
}

fn read(path: &Path, groups: &Groups) -> Result<Plans, GroupFailure> {
    let text = odradek_text::read_keeping_line_ends(path, offsets_file::BYTES_MAX)?;
    let only = match groups {
        Groups::Named(groups) if groups.len() == 1 => groups.first().map(String::as_str),
        _ => None,
    };
    offsets_file::parse(&text, only).map_err(|error| GroupFailure::File {
        path: path.to_owned(),
        error,
    })
}

/// A misspelled group would otherwise lose its rows unnoticed.
fn warn_of_other_groups(from_file: &Plans, selected: &[String]) {
    let selected: BTreeSet<_> = selected.iter().collect();
    let others = from_file.keys().filter(|group| !selected.contains(group));
    let others: Vec<_> = others.map(|group| offsets_file::quoted(group)).collect();
    if !others.is_empty() {
        complain(&format!(
            "WARN The file's rows for other groups are ignored: {} (kafka-consumer-groups)",
            Excerpt(&others.join(", "))
        ));
    }
}

/// The groups without members, including groups that do not exist yet. Prints an error for each
/// other group, because its members would continue from their current positions.
async fn idle(
    admin: &Admin,
    groups: &[String],
) -> Result<(Vec<String>, ToolOutcome), GroupFailure> {
    let mut idle = Vec::new();
    let mut outcome = ToolOutcome::Done;
    for (group, described) in admin.describe_groups(groups).await {
        let state = match described {
            Ok(described) => described.state,
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => GroupState::Dead,
            Err(error) => return Err(error.into()),
        };
        if matches!(state, GroupState::Empty | GroupState::Dead) {
            idle.push(group);
        } else {
            print_error(&format!(
                "Assignments can only be reset if the group '{group}' is inactive, but the \
                 current state is {state}."
            ));
            outcome = ToolOutcome::Failed;
        }
    }
    Ok((idle, outcome))
}

async fn set(admin: &Admin, group: &str, plan: &ByPartition<i64>) -> Result<(), GroupFailure> {
    if plan.is_empty() {
        return Ok(());
    }
    let positions = plan.iter().map(|(partition, offset)| {
        let committed = CommittedOffset {
            offset: *offset,
            leader_epoch: None,
            metadata: String::new(),
        };
        (partition.clone(), committed)
    });
    let results = admin
        .alter_group_offsets(group, &positions.collect())
        .await?;
    for result in results.into_values() {
        result?;
    }
    Ok(())
}

fn show(reset: &Reset, plans: &Plans) {
    if reset.export {
        let several = match &reset.groups {
            Groups::All => true,
            Groups::Named(groups) => groups.len() != 1,
        };
        output::bytes(&offsets_file::format(plans, several));
        output::line("");
        return;
    }
    print_table(&planning::table(plans));
}
