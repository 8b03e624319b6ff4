//! The list of groups of all kinds, with their lag.

use std::cmp::Reverse;

use odradek_protocol::acl::{Operation, ResourceType};

use super::listing::Listing;
use crate::{
    kafka::groups::{self, Group, Positions},
    show::{
        Tone,
        table::{Cell, Table},
        units::plural,
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::{params::group_url, problem::Problem},
};

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let mut listed = groups::list(&visit.admin).await?;
    let mut view = View {
        filter: Some(listing.filter("Name contains")),
        figures_url: listing.figures_url(),
        ..View::new("Groups")
    };
    view.add(missing_groups(&listed));
    let groups = &mut listed.groups;
    groups.retain(|it| listing.matches(&it.id));

    let mut positions = Positions::new();
    if view.figures_url.is_none() {
        let measured = match listing.sort {
            "lag" => &groups[..],
            _ => listing.page(&mut Table::default(), groups),
        };
        positions =
            groups::positions(&visit.admin, &visible_groups(visit, measured), &|_| true).await?;
    }
    let lag = |group: &Group| groups::lag(positions.get(&group.id)?);
    if listing.sort == "lag" {
        groups.sort_by_cached_key(|it| Reverse(lag(it)));
    }

    let columns = [
        "Group",
        "Type",
        "State",
        "Coordinator",
        "#Partitions",
        "#Lag",
    ];
    let mut table = Table::new(plural(groups.len(), "group"), &columns)
        .when_empty("No group was found. Start a consumer with a group.id, and it appears here.");
    listing.sortable(&mut table, &[("Group", "name"), ("Lag", "lag")]);
    let rows = listing.page(&mut table, groups).iter().map(|it| {
        vec![
            Cell::link(&it.id, group_url(&it.id)),
            Cell::text(&it.kind),
            state_badge(it),
            Cell::text(format!("Broker {}", it.coordinator)),
            Cell::count(positions.get(&it.id).map(Vec::len)),
            Cell::count(lag(it)),
        ]
    });
    view.add(Block::Table(table.rows(rows)));
    Ok(view)
}

/// Describe on the cluster lists all groups. A request for their offsets would log a denial each.
pub(super) fn visible_groups<'a>(visit: &Visit<'_>, groups: &'a [Group]) -> Vec<&'a Group> {
    groups
        .iter()
        .filter(|it| visit.may(Operation::Describe, ResourceType::Group, &it.id))
        .collect()
}

pub(super) fn missing_groups(listed: &groups::Listing) -> Block {
    let findings = listed.failures.iter().map(|(id, problem)| {
        let title = format!("The groups of broker {id} are missing");
        Finding::new(Tone::Warning, title).detail(&problem.message)
    });
    Block::Findings(findings.collect())
}

pub(super) fn state_badge(group: &Group) -> Cell {
    let tone = match group.state.as_str() {
        "Stable" => Tone::Good,
        "Empty" | "Dead" => Tone::Neutral,
        _ => Tone::Warning,
    };
    Cell::badge(tone, &group.state)
}
