//! `--delete` and `--delete-offsets`: deletes groups, or some of their committed offsets.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{Admin, Error, TopicPartition};

use super::group_ids;
use crate::{
    ToolOutcome, output,
    table::{Column, Table},
    tools::group_admin::{
        failure::{GroupFailure, exception, sentence},
        partitions::Existing,
        print_error, report_deletion,
        selection::{Groups, TopicScope},
    },
};

pub(super) async fn groups(admin: &Admin, groups: &Groups) -> Result<ToolOutcome, GroupFailure> {
    let ids = group_ids(admin, groups).await?;
    let results = admin.delete_groups(&ids).await.into_iter();
    let results = results.map(|(group, it)| (group, it.map_err(|error| exception(&error))));
    Ok(report_deletion("consumer", results))
}

/// The result for each partition, or for a topic whose partitions are unknown.
type Statuses = BTreeMap<(String, Option<i32>), Result<(), Error>>;

fn told_of(partition: &TopicPartition) -> (String, Option<i32>) {
    (partition.topic.to_string(), Some(partition.partition))
}

pub(super) async fn offsets(
    admin: &Admin,
    group: &str,
    topics: &[TopicScope],
) -> Result<ToolOutcome, GroupFailure> {
    let existing = Existing::of(admin, topics.iter().map(|it| it.topic.as_str())).await?;
    let mut statuses = Statuses::new();
    let mut partitions = BTreeSet::new();
    for scope in topics {
        match existing.meant(scope) {
            Ok(meant) => partitions.extend(meant),
            Err(error) => {
                statuses.insert((scope.topic.clone(), None), Err(error));
            }
        }
    }
    let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
    let mut problem = None;
    match admin.delete_group_offsets(group, &partitions).await {
        Ok(results) => {
            let each = results.into_iter();
            statuses.extend(each.map(|(it, result)| (told_of(&it), result)));
        }
        Err(error @ Error::Refused { .. }) => {
            problem = Some(sentence(&error));
            let each = partitions.into_iter();
            let failed = each.map(|it| (told_of(&it), Err(error.clone())));
            statuses.extend(failed);
        }
        Err(error) => return Err(error.into()),
    }
    let has_failed = statuses.values().any(Result::is_err);
    if problem.is_none() && has_failed {
        let text = "Encountered some partition-level error, see the follow-up details.";
        problem = Some(text.to_owned());
    }
    match &problem {
        Some(problem) => print_error(problem),
        None => output::line(&format!(
            "Request succeeded for deleting offsets from group {group}."
        )),
    }
    output::line("");
    output::table(&table(&statuses));
    Ok(if has_failed {
        ToolOutcome::Failed
    } else {
        ToolOutcome::Done
    })
}

fn table(statuses: &Statuses) -> Table {
    let mut table = Table::new(vec![
        Column::growing("TOPIC", 15),
        Column::fixed("PARTITION", 10),
        Column::fixed("STATUS", 15),
    ]);
    for ((topic, partition), status) in statuses {
        let partition = partition.map_or_else(|| "-".to_owned(), |it| it.to_string());
        let status = match status {
            Ok(()) => "Successful".to_owned(),
            Err(error) => format!("Error: {}", exception(error)),
        };
        table.push(vec![topic.clone(), partition, status]);
    }
    table
}
