//! The list of groups of all kinds, with their lag.

use std::cmp::Reverse;

use futures_util::future::join_all;
use odradek_admin_api::Figure;
use odradek_protocol::acl::{Operation, ResourceType};

use super::listing::Listing;
use crate::{
    broker::Document,
    documents,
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

pub(super) const NO_COORDINATOR: &str =
    "A partition of __consumer_offsets is offline, so its groups have no coordinator.";

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let mut listed = groups::list(&visit.admin).await?;
    let mut view = View {
        filter: Some(listing.filter("Name contains")),
        figures_url: listing.figures_url(),
        ..View::new("Groups")
    };
    view.add(missing_groups(visit, &listed));
    let lacks_groups = is_incomplete(visit, &listed);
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
    let is_partial = visit.misses_topics();
    let lag = |group: &Group| {
        positions.get(&group.id).map_or(Figure::Unknown, |it| {
            groups::lag(it).at_least_if(is_partial)
        })
    };
    if listing.sort == "lag" {
        groups.sort_by_cached_key(|it| Reverse(lag(it).lower_bound()));
    }

    let columns = [
        "Group",
        "Type",
        "State",
        "Coordinator",
        "#Members",
        "#Partitions",
        "#Lag",
    ];
    let advice = "No group was found. Start a consumer with a group.id, and it appears here.";
    let mut table = group_table(groups.len(), lacks_groups, &columns, advice);
    listing.sortable(&mut table, &[("Group", "name"), ("Lag", "lag")]);
    let page = listing.page(&mut table, groups);
    let has_figures = view.figures_url.is_none();
    let members = join_all(page.iter().map(|it| members(visit, it, has_figures))).await;
    let rows = page.iter().zip(members).map(|(it, members)| {
        vec![
            Cell::link(&it.id, group_url(&it.id)),
            Cell::text(&it.kind),
            state_badge(it),
            Cell::text(format!("Broker {}", it.coordinator)),
            Cell::count(members),
            Cell::count(positions.get(&it.id).map(Vec::len)),
            Cell::figure(lag(it)),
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

async fn members(visit: &Visit<'_>, group: &Group, may_ask: bool) -> Option<usize> {
    if group.is_idle() {
        return Some(0);
    }
    let document = may_ask.then(|| Document::Group(group.id.clone()))?;
    let report: documents::Group = visit.document(document).await.ok()?;
    Some(report.members_total)
}

/// Whether there may be groups that no broker has listed.
pub(super) fn is_incomplete(visit: &Visit<'_>, listed: &groups::Listing) -> bool {
    !listed.failures.is_empty() || visit.broker.lacks_coordinators() || visit.broker.lacks_quorum()
}

/// `advice` is for a list that is complete and empty.
pub(super) fn group_table(
    count: usize,
    lacks_groups: bool,
    columns: &[&'static str],
    advice: &str,
) -> Table {
    let count = Figure::Known(count).at_least_if(lacks_groups);
    let table = Table::new(count.shown(|it| plural(it, "group")), columns);
    table.when_empty(if lacks_groups {
        "No group was found, but not all coordinators have answered."
    } else {
        advice
    })
}

pub(super) fn missing_groups(visit: &Visit<'_>, listed: &groups::Listing) -> Block {
    let of_brokers = listed.failures.iter().map(|(id, problem)| {
        let title = format!("The groups of broker {id} are missing");
        Finding::new(Tone::Warning, title).detail(&problem.message)
    });
    let offline = visit
        .broker
        .lacks_coordinators()
        .then(|| Finding::new(Tone::Warning, "Some groups are missing").detail(NO_COORDINATOR));
    Block::Findings(of_brokers.chain(offline).collect())
}

pub(super) fn state_badge(group: &Group) -> Cell {
    let tone = match group.state.as_str() {
        "Stable" => Tone::Good,
        "Empty" | "Dead" => Tone::Neutral,
        _ => Tone::Warning,
    };
    Cell::badge(tone, &group.state)
}
