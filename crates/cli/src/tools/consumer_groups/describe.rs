//! `--describe`: prints the offsets, the members or the state of each group.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Admin, Error,
    admin::{
        group_offsets::{ByPartition, CommittedOffset},
        group_state::GroupState,
        groups::GroupDescription,
        offsets::OffsetSpec,
    },
};

use super::{group_ids, tables};
use crate::tools::group_admin::{
    complain,
    failure::GroupFailure,
    found,
    partitions::Existing,
    print_table,
    selection::{Groups, Subject, View},
};

/// Describes groups. The whole command fails if a named group does not exist.
pub(super) async fn describe(
    admin: &Admin,
    groups: &Groups,
    view: View,
) -> Result<(), GroupFailure> {
    let ids = group_ids(admin, groups).await?;
    let described = found(groups, admin.describe_groups(&ids).await)?;
    match view.subject {
        Subject::Offsets => offsets(admin, &described, view.verbose).await?,
        Subject::Members => {
            for group in &described {
                warn_of_state(group);
                let classic = if view.verbose && group.epochs.is_some() {
                    admin.classic_members(&group.id).await?
                } else {
                    BTreeSet::new()
                };
                print_table(&tables::members(group, &classic, view.verbose));
            }
        }
        Subject::State => {
            for group in &described {
                warn_of_state(group);
                print_table(&tables::state(group, view.verbose));
            }
        }
    }
    Ok(())
}

async fn offsets(admin: &Admin, groups: &[GroupDescription], verbose: bool) -> Result<(), Error> {
    let mut committed = Vec::new();
    for group in groups {
        committed.push(admin.group_offsets(&group.id).await?);
    }
    let ends = ends(admin, groups, &committed).await?;
    for (group, committed) in groups.iter().zip(&committed) {
        warn_of_state(group);
        let rows = tables::positions(group, committed, &ends);
        if !rows.is_empty() {
            print_table(&tables::offsets(&group.id, &rows, verbose));
        }
    }
    Ok(())
}

/// The end offsets of all partitions that the groups are assigned or have committed. A partition is
/// left out if its topic is gone or it has no leader.
async fn ends(
    admin: &Admin,
    groups: &[GroupDescription],
    committed: &[ByPartition<CommittedOffset>],
) -> Result<ByPartition<i64>, Error> {
    let assigned = groups.iter().flat_map(|group| &group.members);
    let assigned = assigned.filter_map(|member| member.assignment.as_ref());
    let partitions = assigned.flatten();
    let partitions = partitions.chain(committed.iter().flat_map(BTreeMap::keys));
    let partitions: BTreeSet<_> = partitions.collect();
    let existing = Existing::of(admin, partitions.iter().map(|it| &*it.topic)).await?;
    let existing = partitions.into_iter().filter(|it| existing.has(it));
    let wanted = existing.map(|partition| (partition.clone(), OffsetSpec::Latest));
    let found = admin.list_offsets(&wanted.collect()).await.into_iter();
    let ends = found.filter_map(|(partition, found)| Some((partition, found.ok()?.offset?)));
    Ok(ends.collect())
}

/// Warns on standard error if the group is empty or rebalancing, which explains missing output.
fn warn_of_state(group: &GroupDescription) {
    let id = &group.id;
    match group.state {
        GroupState::Empty => complain(&format!("\nConsumer group '{id}' has no active members.")),
        GroupState::PreparingRebalance
        | GroupState::CompletingRebalance
        | GroupState::Assigning
        | GroupState::Reconciling => {
            complain(&format!("\nWarning: Consumer group '{id}' is rebalancing."));
        }
        _ => {}
    }
}
