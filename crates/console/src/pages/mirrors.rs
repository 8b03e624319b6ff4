//! The mirrors: their problems first, then the state and the lag of each mirror and topic.
//!
//! The brokers leave out the topics that the person may not describe.

use odradek_client::admin::mirrors::{MirrorProblem, MirrorState, MirrorStatus, MirrorTopic};

use super::listing::Listing;
use crate::{
    kafka::within_limit,
    show::{
        Tone,
        table::{Cell, Table},
        text::sentence,
        units::{count, duration, plural},
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::problem::Problem,
};

/// The most lines under one finding or topic. `odradek mirror describe` prints all.
const DETAILS_MAX: usize = 8;

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let mirrors = Box::pin(visit.admin.describe_mirrors()).await?;
    let mut view = View {
        is_live: true,
        ..View::new("Mirrors")
    };
    if mirrors.is_empty() {
        let advice = "A mirror copies topics from another cluster, with the same offsets. Begin \
            with “odradek mirror check”.";
        let none = Finding::new(Tone::Neutral, "The cluster has no mirrors").detail(advice);
        view.add(Block::Findings(vec![none]));
        return Ok(view);
    }
    view.filter = Some(listing.filter("Topic or mirror"));
    view.add(Block::Findings(mirrors.iter().flat_map(problems).collect()));
    view.add(Block::Table(sources(&mirrors)));
    view.add(Block::Table(topics(visit, &listing, &mirrors)));
    let noted = mirrors.iter().filter(|it| !it.notes.is_empty()).map(|it| {
        Finding::new(Tone::Neutral, format!("Notes on the mirror “{}”", it.name))
            .details(first_lines(it.notes.clone()))
    });
    view.add(Block::Findings(noted.collect()));
    Ok(view)
}

/// The problems of all mirrors, for the overview.
pub(super) async fn findings(visit: &Visit<'_>) -> Vec<Finding> {
    if !visit.broker.has_mirrors() {
        return Vec::new();
    }
    let found = match within_limit(Box::pin(visit.admin.describe_mirrors())).await {
        Ok(Ok(mirrors)) => mirrors.iter().flat_map(problems).collect(),
        _ => vec![Finding::new(
            Tone::Warning,
            "The mirrors do not report their state",
        )],
    };
    let linked = found
        .into_iter()
        .map(|it| it.link("Open the mirrors", "/mirrors"));
    linked.collect()
}

fn problems(mirror: &MirrorStatus) -> Vec<Finding> {
    let name = &mirror.name;
    let mut findings = Vec::new();
    let mut lines: Vec<_> = mirror
        .problems
        .iter()
        .map(|it| it.message.clone())
        .collect();
    for topic in &mirror.topics {
        let named = |it: &MirrorProblem| format!("“{}”: {}", topic.name, it.message);
        lines.extend(topic.problems.iter().map(named));
    }
    if !lines.is_empty() {
        let title = format!("The mirror “{name}” has {}", plural(lines.len(), "problem"));
        let lines = lines.iter().map(|it| sentence(it)).collect();
        findings.push(Finding::new(Tone::Bad, title).details(first_lines(lines)));
    }
    if mirror.is_paused && mirror.topics.iter().any(MirrorTopic::is_read_only) {
        let paused = Finding::new(Tone::Warning, format!("The mirror “{name}” is paused"));
        findings.push(paused.detail("Its topics fall behind until “odradek mirror resume”."));
    }
    findings
}

fn sources(mirrors: &[MirrorStatus]) -> Table {
    let columns = [
        "Mirror",
        "Source",
        "State",
        "#Lag",
        "#Time behind",
        "#Topics",
        "#Groups",
    ];
    Table::new("Sources", &columns).rows(mirrors.iter().map(|it| {
        vec![
            Cell::text(&it.name),
            Cell::text(&it.spec.bootstrap_servers).notes(&it.source_cluster_id),
            state(it.state),
            Cell::count(it.lag),
            time_behind(it.lag_ms),
            Cell::count(Some(it.topics.len())),
            Cell::count(Some(it.groups)),
        ]
    }))
}

fn topics(visit: &Visit<'_>, listing: &Listing<'_>, mirrors: &[MirrorStatus]) -> Table {
    let columns = [
        "Topic",
        "Mirror",
        "State",
        "#Lag",
        "#Time behind",
        "Promotion",
    ];
    let mut table = Table::new("Topics", &columns).when_empty("No topic is copied yet.");
    let mut topics: Vec<_> = mirrors
        .iter()
        .flat_map(|mirror| mirror.topics.iter().map(move |it| (&mirror.name, it)))
        .filter(|(mirror, topic)| listing.matches(mirror) || listing.matches(&topic.name))
        .collect();
    topics.sort_by_key(|&(_, it)| &it.name);
    if listing.sort == "lag" {
        topics.sort_by_key(|(_, it)| std::cmp::Reverse(it.lag));
    }
    listing.sortable(&mut table, &[("Topic", "name"), ("Lag", "lag")]);
    let shown = listing.page(&mut table, &topics);
    table.rows(shown.iter().map(|(mirror, it)| {
        let link = visit.link(&it.name, "/topic", &[("topic", &it.name)]);
        let link = link.filter(|_| visit.broker.topic(&it.name).is_some());
        vec![
            link.map_or_else(|| Cell::text(&it.name), |link| Cell::links([link])),
            Cell::text(mirror),
            state(it.state),
            Cell::count(it.lag),
            time_behind(it.lag_ms),
            promotion(it),
        ]
    }))
}

/// The kind of a promotion, with the conditions that it waits for or with its losses.
fn promotion(topic: &MirrorTopic) -> Cell {
    let Some(kind) = topic.promotion else {
        return Cell::optional(None::<&str>);
    };
    let blockers = topic.blockers.iter().map(|it| it.message.clone());
    Cell::text(kind.name()).notes(first_lines(blockers.chain(topic.losses()).collect()))
}

fn state(state: MirrorState) -> Cell {
    let tone = match state {
        MirrorState::InSync => return Cell::badge(Tone::Good, "In sync"),
        MirrorState::Failed => Tone::Bad,
        MirrorState::Unknown | MirrorState::Paused | MirrorState::Skipped => Tone::Warning,
        _ => Tone::Neutral,
    };
    Cell::badge(tone, state)
}

fn time_behind(lag_ms: Option<i64>) -> Cell {
    Cell::optional(lag_ms.map(|it| duration(it as f64)))
}

fn first_lines(mut lines: Vec<String>) -> Vec<String> {
    if DETAILS_MAX < lines.len() {
        let more = count(lines.split_off(DETAILS_MAX).len());
        lines.push(format!("And {more} more: see “odradek mirror describe”."));
    }
    lines
}
