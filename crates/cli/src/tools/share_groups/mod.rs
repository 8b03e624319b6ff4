//! `kafka-share-groups`: lists, describes and deletes share groups, and moves their start offsets.
//!
//! - `options`: the command line, and the one action that it selects
//! - `tables`: the output
//!
//! Where Kafka's tool prints "Error" and exits with 0, this tool exits with 1.

mod options;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Admin, Error, ErrorCode,
    admin::{
        group_state::{GroupState, GroupType},
        groups::{GroupFilter, GroupListing},
        listing::Listing,
    },
};

pub(crate) use self::options::Options;
use self::options::{Action, Reset};
use super::group_admin::{
    self, complain,
    failure::{GroupFailure, exception, sentence},
    planning, print_error, print_table,
    selection::{Groups, Scope, Subject, View},
};
use super::print_listing;
use crate::{ToolOutcome, output, usage};

const KIND: &str = "share";

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let admin = &group_admin::admin(KIND, &options.connection, options.timeout);
    let given_up = options.given_up;
    let performed = match options.action() {
        Ok(Action::List(states)) => list(admin, states).await,
        Ok(Action::Describe(groups, view)) => describe(admin, &groups, view, given_up).await,
        Ok(Action::Reset(wanted)) => reset(admin, &wanted).await,
        Ok(Action::Delete(groups)) => delete(admin, groups).await,
        Ok(Action::DeleteOffsets { group, topics }) => delete_offsets(admin, &group, topics).await,
        Err(misuse) => return usage::refuse::<Options>(&misuse.to_string()),
    };
    performed.unwrap_or_else(|failure| group_admin::fail(KIND, &failure.to_string()))
}

/// The share groups in these states, or in any state if the list is empty.
async fn listed(
    admin: &Admin,
    states: Vec<GroupState>,
) -> Result<Listing<BTreeMap<String, GroupListing>>, Error> {
    let types = vec![GroupType::Share];
    admin
        .list_known_groups(&GroupFilter { states, types })
        .await
}

async fn list(admin: &Admin, states: Option<Vec<GroupState>>) -> Result<ToolOutcome, GroupFailure> {
    let listed = listed(admin, states.clone().unwrap_or_default()).await?;
    Ok(print_listing(listed, |groups| match states {
        Some(_) => output::table(&tables::states(groups.into_values())),
        None => groups.keys().for_each(|id| output::line(id)),
    }))
}

async fn describe(
    admin: &Admin,
    groups: &Groups,
    view: View,
    given_up: bool,
) -> Result<ToolOutcome, GroupFailure> {
    let ids = match groups {
        Groups::Named(ids) => ids.clone(),
        Groups::All => {
            let listed = listed(admin, Vec::new()).await?;
            listed.complete()?.into_keys().collect()
        }
    };
    for group in group_admin::found(groups, admin.describe_share_groups(&ids).await)? {
        let id = &group.id;
        if group.state == GroupState::Empty && !matches!(view.subject, Subject::Offsets) {
            complain(&format!("\nShare group '{id}' has no active members."));
        }
        match view.subject {
            Subject::State => print_table(&tables::state(&group, view.verbose)),
            Subject::Members if group.members.is_empty() => {}
            Subject::Members => print_table(&tables::members(&group, view.verbose)),
            Subject::Offsets => {
                let offsets = admin.share_group_offsets(id).await?;
                if offsets.is_empty() {
                    output::line(&format!("\nShare group '{id}' has no offset information."));
                } else {
                    print_table(&tables::offsets(id, &offsets, view.verbose, given_up));
                }
            }
        }
    }
    Ok(ToolOutcome::Done)
}

async fn reset(admin: &Admin, reset: &Reset) -> Result<ToolOutcome, GroupFailure> {
    let group = &reset.group;
    let described = admin.describe_share_groups(std::slice::from_ref(group));
    match described.await.remove(group) {
        Some(Ok(described)) if !described.members.is_empty() => {
            return Ok(refuse(&format!("Share group '{group}' is not empty.")));
        }
        Some(Err(error)) if error.code() != Some(ErrorCode::GroupIdNotFound) => {
            return Err(error.into());
        }
        // The reset creates a missing group.
        _ => {}
    }
    let mut current = BTreeMap::new();
    if matches!(reset.scope, Scope::Committed) {
        let offsets = admin.share_group_offsets(group).await?.into_iter();
        current.extend(offsets.map(|(at, it)| (at, it.start_offset)));
    }
    let plan = planning::of_spec(admin, &current, &reset.scope, reset.spec).await?;
    if reset.execute && !plan.is_empty() {
        let results = admin.alter_share_group_offsets(group, &plan).await;
        if let Err(error) = results.and_then(|all| all.into_values().collect::<Result<(), _>>()) {
            return Ok(refuse(&sentence(&error)));
        }
    }
    print_table(&planning::table(&[(group.clone(), plan)].into()));
    Ok(ToolOutcome::Done)
}

fn refuse(reason: &str) -> ToolOutcome {
    complain(reason);
    ToolOutcome::Failed
}

/// Deletes only groups that are listed as share groups, because the request deletes any kind.
async fn delete(admin: &Admin, groups: Groups) -> Result<ToolOutcome, GroupFailure> {
    let listed = listed(admin, Vec::new()).await?;
    // Only a complete list proves that a group does not exist.
    let known = match &groups {
        Groups::Named(ids) if ids.iter().all(|it| listed.known.contains_key(it)) => listed.known,
        _ => listed.complete()?,
    };
    let ids: BTreeSet<String> = match groups {
        Groups::Named(ids) => ids.into_iter().collect(),
        Groups::All => known.keys().cloned().collect(),
    };
    let mut empty = Vec::new();
    let mut results = BTreeMap::new();
    for id in ids {
        let refusal = match known.get(&id).map(|group| &group.state) {
            Some(GroupState::Empty) => {
                empty.push(id);
                continue;
            }
            Some(_) => format!(
                "org.apache.kafka.common.errors.GroupNotEmptyException: Share group '{id}' is not \
                 EMPTY."
            ),
            None => {
                format!("java.lang.IllegalArgumentException: Group '{id}' is not a share group.")
            }
        };
        results.insert(id, Err(refusal));
    }
    for (id, result) in admin.delete_groups(&empty).await {
        results.insert(id, result.map_err(|error| exception(&error)));
    }
    Ok(group_admin::report_deletion(KIND, results.into_iter()))
}

async fn delete_offsets(
    admin: &Admin,
    group: &str,
    mut topics: Vec<String>,
) -> Result<ToolOutcome, GroupFailure> {
    topics.sort();
    topics.dedup();
    let results = match admin.delete_share_group_offsets(group, &topics).await {
        Ok(results) => results,
        Err(error @ Error::Refused { .. }) => {
            print_error(&sentence(&error));
            let failed = |topic| (topic, Err(error.clone()));
            topics.into_iter().map(failed).collect()
        }
        Err(error) => return Err(error.into()),
    };
    print_table(&tables::statuses(&results));
    Ok(if results.values().all(Result::is_ok) {
        ToolOutcome::Done
    } else {
        ToolOutcome::Failed
    })
}
