//! The tables about share groups. Pure.

use std::collections::BTreeMap;

use odradek_client::{
    Error,
    admin::{
        group_offsets::ByPartition,
        groups::GroupListing,
        share_groups::{ShareGroupDescription, ShareOffset},
    },
};

use crate::{
    table::{Column, Table},
    tools::group_admin::{
        cells::{assignment, or_dash},
        failure::sentence,
    },
};

const GROUP: Column = Column::growing("GROUP", 15);
const TOPIC: Column = Column::growing("TOPIC", 15);

pub(super) fn states(groups: impl Iterator<Item = GroupListing>) -> Table {
    let mut table = Table::new(vec![GROUP, Column::fixed("STATE", 0)]);
    for group in groups {
        table.push(vec![group.id, group.state.to_string()]);
    }
    table
}

pub(super) fn offsets(
    group: &str,
    offsets: &ByPartition<ShareOffset>,
    verbose: bool,
    given_up: bool,
) -> Table {
    let mut columns = vec![GROUP, TOPIC, Column::fixed("PARTITION", 10)];
    columns.extend(verbose.then(|| Column::fixed("LEADER-EPOCH", 13)));
    columns.push(Column::fixed("START-OFFSET", 13));
    columns.extend(given_up.then(|| Column::fixed("GIVEN-UP", 10)));
    columns.push(Column::fixed("LAG", 0));
    let mut table = Table::new(columns);
    for (at, offset) in offsets {
        // Without a start offset, the other numbers have no meaning.
        let start = offset.start_offset;
        let mut cells = vec![
            group.to_owned(),
            at.topic.to_string(),
            at.partition.to_string(),
        ];
        cells.extend(verbose.then(|| or_dash(start.and(offset.leader_epoch))));
        cells.push(or_dash(start));
        cells.extend(given_up.then(|| or_dash(offset.given_up)));
        cells.push(or_dash(start.and(offset.lag)));
        table.push(cells);
    }
    table
}

pub(super) fn members(group: &ShareGroupDescription, verbose: bool) -> Table {
    let mut columns = vec![
        GROUP,
        Column::growing("CONSUMER-ID", 15),
        Column::growing("HOST", 15),
        Column::growing("CLIENT-ID", 15),
        Column::fixed("#PARTITIONS", 12),
    ];
    columns.extend(verbose.then(|| Column::fixed("MEMBER-EPOCH", 13)));
    columns.push(Column::fixed("ASSIGNMENT", 0));
    let mut table = Table::new(columns);
    let mut members: Vec<_> = group.members.iter().collect();
    members.sort_by_key(|member| &member.id);
    for member in members {
        let names = [&group.id, &member.id, &member.host, &member.client_id];
        let mut cells = names.map(String::clone).to_vec();
        cells.push(member.assignment.len().to_string());
        cells.extend(verbose.then(|| member.epoch.to_string()));
        cells.push(match member.assignment.as_slice() {
            [] => String::new(),
            partitions => assignment(partitions.iter()),
        });
        table.push(cells);
    }
    table
}

pub(super) fn state(group: &ShareGroupDescription, verbose: bool) -> Table {
    let mut columns = vec![
        GROUP,
        Column::growing("COORDINATOR (ID)", 25),
        Column::fixed("STATE", 15),
    ];
    let coordinator = format!("{}  ({})", group.coordinator.address, group.coordinator.id);
    let mut cells = vec![group.id.clone(), coordinator, group.state.to_string()];
    if verbose {
        columns.push(Column::fixed("GROUP-EPOCH", 12));
        columns.push(Column::fixed("ASSIGNMENT-EPOCH", 17));
        cells.extend([group.epochs.group, group.epochs.assignment].map(|it| it.to_string()));
    }
    columns.push(Column::fixed("#MEMBERS", 0));
    cells.push(group.members.len().to_string());
    let mut table = Table::new(columns);
    table.push(cells);
    table
}

/// The result of `--delete-offsets` for each topic.
pub(super) fn statuses(results: &BTreeMap<String, Result<(), Error>>) -> Table {
    let mut table = Table::new(vec![TOPIC, Column::fixed("STATUS", 0)]);
    for (topic, result) in results {
        let status = match result {
            Ok(()) => "Successful".to_owned(),
            Err(error) => format!("Error: {}", sentence(error)),
        };
        table.push(vec![topic.clone(), status]);
    }
    table
}
