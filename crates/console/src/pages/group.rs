//! One group of any kind: its members, its offsets, and why it rebalanced.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use odradek_admin_api::Figure;

use super::{
    groups::{NO_COORDINATOR, state_badge},
    listing::Listing,
};
use crate::{
    broker::Document,
    documents::{self, Rebalance},
    kafka::groups::{self, Position},
    show::{
        Link, Tone,
        table::{Cell, Table},
        text::{list, sentence},
        units,
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::{params::topic_url, problem::Problem},
};

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let id = visit.params.required("group")?;
    let group = find(visit, id).await?;
    let mut positions = groups::positions_of(&visit.admin, &group).await?;
    let report = visit
        .document::<documents::Group>(Document::Group(id.to_owned()))
        .await
        .and_then(|report| check_rights(visit, &group, report));

    let actions = [
        ("Reset offsets", "/group/reset"),
        ("Delete group", "/group/delete"),
    ];
    let mut view = View {
        parent: Some(Link::new("Groups", "/groups")),
        actions: actions
            .iter()
            .filter_map(|(text, path)| visit.link(text, path, &[("group", id)]))
            .collect(),
        ..View::new(id)
    };
    let finding = match &report {
        Ok(report) => report
            .rebalance_reason
            .as_ref()
            .map(|it| ("The group is rebalancing", reason(visit, it))),
        Err(problem) => Some((
            "Members and rebalances are missing",
            problem.message.clone(),
        )),
    };
    let finding =
        finding.map(|(title, why)| Finding::new(Tone::Warning, title).detail(sentence(&why)));
    view.add(Block::Findings(
        finding.into_iter().chain(given_up(&positions)).collect(),
    ));
    let report = report.ok();
    let deletable = positions.iter().map(|it| it.topic.clone()).collect();
    Box::pin(add_assigned(visit, &mut positions, report.as_ref())).await?;
    let assignor = report
        .iter()
        .map(|it| &it.protocol)
        .find(|it| !it.is_empty());
    view.add(Block::Facts(vec![
        ("State", state_badge(&group)),
        ("Type", Cell::text(&group.kind)),
        (
            "Members",
            Cell::count(report.as_ref().map(|it| it.members_total)),
        ),
        (
            "Lag",
            Cell::figure(groups::lag(&positions).at_least_if(visit.misses_topics())),
        ),
        ("Assignor", Cell::optional(assignor)),
        (
            "Coordinator",
            Cell::text(format!("Broker {}", group.coordinator)),
        ),
    ]));
    let offsets = offsets(visit, &group, &positions, deletable, report.as_ref());
    view.add(Block::Table(offsets?));
    if let Some(report) = report {
        view.add(Block::Table(members(visit, &report)?));
        view.add(Block::Table(rebalances(visit, &report.rebalances)));
    }
    Ok(view)
}

/// A group that no broker lists may still exist, if its coordinator is missing.
pub(crate) async fn find(visit: &Visit<'_>, id: &str) -> Result<groups::Group, Problem> {
    match groups::find(&visit.admin, id).await {
        Err(_) if visit.broker.lacks_coordinators() => Err(Problem::unavailable(NO_COORDINATOR)),
        found => found,
    }
}

/// The consumers of one partition. A share group can have several.
fn consumers(report: Option<&documents::Group>, at: &Position) -> Cell {
    let Some(report) = report else {
        return Cell::text("–");
    };
    let owners = report.members.iter().filter(|member| {
        let assigned = member.assignment.as_ref().and_then(|it| it.get(&at.topic));
        assigned.is_some_and(|it| it.contains(&at.partition))
    });
    let is_complete = report.members.len() == report.members_total
        && report.members.iter().all(|it| it.assignment.is_some());
    match owners.collect::<Vec<_>>()[..] {
        [] if is_complete => Cell::text("none"),
        [] => Cell::text("–"),
        [one] => Cell::text(&one.client_id).notes([one.client_host.trim_start_matches('/')]),
        ref several => {
            let count = Figure::Known(several.len()).at_least_if(!is_complete);
            Cell::text(count.shown(|it| units::plural(it, "member")))
        }
    }
}

/// The lag of a share group does not show these records.
fn given_up(positions: &[Position]) -> Option<Finding> {
    let mut by_topic = BTreeMap::<_, usize>::new();
    for it in positions {
        if let Some(count @ 1..) = it.given_up {
            *by_topic.entry(&it.topic).or_default() += count as usize;
        }
    }
    let total = by_topic.values().sum::<usize>();
    let title = format!("The group has given up {}", units::plural(total, "record"));
    let finding = Finding::new(Tone::Warning, title)
        .detail("Rejected or at the delivery limit, since the last offset reset:")
        .details(
            by_topic
                .iter()
                .map(|(topic, count)| format!("{} in {topic}", units::count(count))),
        );
    (0 < total).then_some(finding)
}

/// Kafka describes a consumer group or a share group only to a person who may describe each
/// assigned topic.
fn check_rights(
    visit: &Visit<'_>,
    group: &groups::Group,
    report: documents::Group,
) -> Result<documents::Group, Problem> {
    let mut assigned = report
        .members
        .iter()
        .flat_map(|it| it.assignment.iter().flatten());
    if group.kind == "classic" || assigned.all(|(topic, _)| visit.sees_topic(topic)) {
        return Ok(report);
    }
    Err(Problem::denied(
        "You need Describe on each topic that the members read.",
    ))
}

/// As in the tool, an assigned partition has a row before its first commit.
async fn add_assigned(
    visit: &Visit<'_>,
    positions: &mut Vec<Position>,
    report: Option<&documents::Group>,
) -> Result<(), Problem> {
    let members = report.iter().flat_map(|it| &it.members);
    let assigned: BTreeSet<_> = members
        .flat_map(|it| it.assignment.iter().flatten())
        .filter(|(topic, _)| visit.sees_topic(topic))
        .flat_map(|(topic, partitions)| partitions.iter().map(|it| (topic.as_str(), *it)))
        .collect();
    groups::add_assigned(&visit.admin, positions, assigned.into_iter()).await
}

/// `deletable` has the topics in which the group has offsets.
fn offsets(
    visit: &Visit<'_>,
    group: &groups::Group,
    positions: &[Position],
    mut deletable: BTreeSet<String>,
    report: Option<&documents::Group>,
) -> Result<Table, Problem> {
    let offset = if group.is_share() {
        "#Start offset"
    } else {
        "#Committed offset"
    };
    let columns = [
        "Topic",
        "#Partition",
        offset,
        "#End offset",
        "#Lag",
        "Consumer",
        "Actions",
    ];
    let mut table =
        Table::new("Offsets", &columns).when_empty("The group has no offsets in your topics.");
    let listing = Listing::new(visit, "page")?;
    listing.sortable(&mut table, &[("Topic", "name"), ("Lag", "lag")]);
    let mut positions: Vec<_> = positions.iter().collect();
    if listing.sort == "lag" {
        positions.sort_by_key(|it| Reverse(it.lag));
    }
    let page = listing.page(&mut table, &positions);
    let rows = page.iter().map(|it| {
        let partition = it.partition.to_string();
        let offset = it.offset.to_string();
        let topic = ("topic", it.topic.as_str());
        let next = [
            topic,
            ("partition", &partition),
            ("from", "offset"),
            ("at", &offset),
        ];
        let records = it
            .known_offset()
            .and_then(|_| visit.link(&offset, "/records", &next));
        let subject = [topic, ("group", &group.id)];
        let delete = visit.link("Delete topic's offsets", "/group/offsets/delete", &subject);
        let is_beyond = it.lag.is_some_and(i64::is_negative);
        vec![
            Cell::link(&it.topic, topic_url(&it.topic)),
            Cell::text(&partition),
            records.map_or_else(|| Cell::optional(it.known_offset()), |it| Cell::links([it])),
            Cell::optional(it.end),
            Cell::count(it.lag).notes(is_beyond.then_some("offset out of range")),
            consumers(report, it),
            Cell::links(delete.filter(|_| deletable.remove(&it.topic))),
        ]
    });
    Ok(table.rows(rows))
}

fn members(visit: &Visit<'_>, report: &documents::Group) -> Result<Table, Problem> {
    let members = &report.members;
    let title = if members.len() < report.members_total {
        format!("The first {}", units::plural(members.len(), "member"))
    } else {
        "Members".to_owned()
    };
    let mut table = Table::new(title, &["Client ID", "Host", "Assignment"])
        .when_empty("No consumer is in this group now.");
    let rows = Listing::new(visit, "members")?
        .page(&mut table, members)
        .iter()
        .map(|it| {
            let assigned = it
                .assignment
                .iter()
                .flatten()
                .filter(|(topic, _)| visit.sees_topic(topic));
            let assigned: Vec<_> = assigned
                .map(|(topic, it)| format!("{topic}: {}", list(it)))
                .collect();
            vec![
                Cell::text(&it.client_id)
                    .notes([&it.id])
                    .notes(it.instance_id.iter().map(|it| format!("instance {it}"))),
                Cell::text(it.client_host.trim_start_matches('/')),
                Cell::optional((!assigned.is_empty()).then(|| assigned.join("\n"))),
            ]
        });
    Ok(table.rows(rows))
}

fn rebalances(visit: &Visit<'_>, rebalances: &[Rebalance]) -> Table {
    let rows = rebalances.iter().map(|it| {
        let changes = it.changes.members.iter().map(|it| {
            let host = it.client_host.trim_start_matches('/');
            let why = reason(visit, &it.why);
            let why = if why == it.what { "" } else { &why };
            let colon = if why.is_empty() { "" } else { ": " };
            format!("{} ({host}) {}{colon}{why}", it.member_id, it.what)
        });
        let tone = if it.outcome == "interrupted" {
            Tone::Warning
        } else {
            Tone::Neutral
        };
        vec![
            Cell::text(units::time(it.began_ms)).notes([format!("generation {}", it.generation)]),
            Cell::text(sentence(&reason(visit, &it.reason))).notes(changes),
            Cell::badge(tone, &it.outcome),
            Cell::count(Some(it.members)),
            Cell::text(units::duration(it.joining_ms + it.assigning_ms)),
        ]
    });
    Table::new(
        "Why it rebalanced",
        &["Began (UTC)", "Reason", "Outcome", "#Members", "#Took"],
    )
    .when_empty("The group has not rebalanced since this broker became its coordinator.")
    .rows(rows)
}

fn reason(visit: &Visit<'_>, text: &str) -> String {
    without_topics(text, |topic| visit.sees_topic(topic))
}

/// Clients write reasons in free text, and list topics and partitions there in brackets or braces.
/// Each such name needs Describe. Whether its topic exists does not count, and so stays secret.
fn without_topics(text: &str, sees: impl Fn(&str) -> bool) -> String {
    let ends_name = |it: char| !it.is_ascii_alphanumeric() && !matches!(it, '.' | '_' | '-');
    let is_number = |word: &str| word.bytes().all(|it| it.is_ascii_digit());
    let mut shown = String::new();
    let mut depth = 0_usize;
    for part in text.split_inclusive(ends_name) {
        let (word, end) = part.split_at(part.trim_end_matches(ends_name).len());
        let is_visible = depth == 0 || is_number(word) || sees(word);
        shown.extend([if is_visible { word } else { "(hidden)" }, end]);
        match end {
            "[" | "{" => depth += 1,
            "]" | "}" => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_loses_only_the_names_of_hidden_topics() {
        let shown = without_topics("é {pay=3, payday=1} [pay-0]", |word| word == "payday");
        assert_eq!(shown, "é {(hidden)=3, payday=1} [(hidden)]");
    }
}
