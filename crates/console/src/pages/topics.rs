//! The list of topics, with their sizes, their retention and the lag of their slowest groups.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
};

use odradek_admin_api::Figure;
use odradek_protocol::acl::{Operation, ResourceType};

use super::{
    groups::{is_incomplete, missing_groups, visible_groups},
    health,
    listing::Listing,
};
use crate::{
    kafka::{
        groups,
        topics::{self, Figures, OffsetSpec, Topic},
    },
    show::{
        table::{Cell, Table},
        units::{bytes, duration, plural},
        view::{Block, View},
    },
    visit::Visit,
    web::{params::topic_url, problem::Problem},
};

const POLICY: &str = "cleanup.policy";
const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";

const COLUMNS: [&str; 9] = [
    "Topic",
    "State",
    "#Partitions",
    "#Replication factor",
    "Cleanup policy",
    "Retention",
    "#Records",
    "#Size",
    "#Lag",
];

/// The parts of the list that take more requests than the metadata.
#[derive(Debug, Default)]
struct TopicFigures {
    sizes: Figures,
    lags: HashMap<String, Figure>,
    starts: Figures,
    ends: Figures,
    configs: HashMap<String, HashMap<String, String>>,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let mut topics = topics::list(&visit.admin, None).await?;
    topics.retain(|it| listing.matches(&it.name));
    let mut view = View {
        actions: Vec::from_iter(visit.link("Create a topic", "/topics/create", &[])),
        filter: Some(listing.filter("Name contains")),
        figures_url: listing.figures_url(),
        ..View::new("Topics")
    };
    if visit.settings.has_bucket {
        view.actions
            .extend(visit.link("Deleted topics", "/topics/deleted", &[]));
    }

    let mut figures = TopicFigures::default();
    let has_figures = view.figures_url.is_none();
    if has_figures {
        let measured = match listing.sort {
            "name" => listing.page(&mut Table::default(), &topics),
            _ => &topics,
        };
        let sized = measured.iter().filter(|_| visit.sees_cluster());
        let sizes = topics::sizes(&visit.admin, sized);
        let (sizes, lags) = tokio::join!(sizes, highest_lags(visit, measured, &mut view));
        figures.sizes = sizes;
        figures.lags = lags?;
    }
    match listing.sort {
        "size" => topics.sort_by_cached_key(|it| Reverse(figures.sizes.total(it).lower_bound())),
        "lag" => topics.sort_by_cached_key(|it| Reverse(figures.lag(it).lower_bound())),
        _ => {}
    }

    let mut table = Table::new(plural(topics.len(), "topic"), &COLUMNS)
        .when_empty("You have no topics. Create one, or ask for DESCRIBE on a topic.");
    listing.sortable(
        &mut table,
        &[("Topic", "name"), ("Size", "size"), ("Lag", "lag")],
    );
    let page = listing.page(&mut table, &topics);
    if has_figures {
        Box::pin(figures.add_details(visit, page)).await;
    }
    let reports = visit.broker.loss_reports();
    let rows = page.iter().map(|topic| {
        let has_loss = reports.iter().any(|it| it.topic == topic.name);
        let needed = |topic: &str, replicas| visit.broker.isr_needed(topic, replicas);
        figures.row(topic, health::topic_badge(topic, has_loss, &needed))
    });
    view.add(Block::Table(table.rows(rows)));
    let note = "Records counts offsets, so it includes compacted records and transaction markers. \
        Size counts the leaders' local logs, and needs DESCRIBE on the cluster. Lag is that of the \
        slowest group.";
    view.add(Block::Note(note.to_owned()));
    Ok(view)
}

impl TopicFigures {
    /// Adds the figures by which the list cannot be sorted.
    async fn add_details(&mut self, visit: &Visit<'_>, page: &[Topic]) {
        let admin = &visit.admin;
        let readable = page
            .iter()
            .filter(|it| visit.may(Operation::DescribeConfigs, ResourceType::Topic, &it.name));
        (self.starts, self.ends, self.configs) = tokio::join!(
            topics::offsets(admin, page, OffsetSpec::Start),
            topics::offsets(admin, page, OffsetSpec::End),
            topics::config_values(admin, readable, &[POLICY, RETENTION_MS, RETENTION_BYTES]),
        );
    }

    fn lag(&self, topic: &Topic) -> Figure {
        self.lags.get(&topic.name).copied().unwrap_or_default()
    }

    fn row(&self, topic: &Topic, state: Cell) -> Vec<Cell> {
        let name = &topic.name;
        let partitions = &topic.partitions;
        let configs = self.configs.get(name);
        vec![
            Cell::link(name, topic_url(name)).notes(topic.is_internal.then_some("internal")),
            state,
            Cell::count(Some(partitions.len())),
            Cell::count(partitions.first().map(|it| it.replica_nodes.len())),
            Cell::optional(configs.and_then(|it| it.get(POLICY))),
            Cell::optional(configs.and_then(retention)),
            Cell::figure(self.ends.records_from(&self.starts, topic)),
            Cell::size(self.sizes.total(topic)),
            Cell::figure(self.lag(topic)),
        ]
    }
}

/// The limits after which records are deleted.
fn retention(configs: &HashMap<String, String>) -> Option<String> {
    let limit = |key| {
        configs
            .get(key)?
            .parse::<f64>()
            .ok()
            .filter(|it| 0.0 <= *it)
    };
    if !configs.get(POLICY)?.contains("delete") {
        return Some("unlimited".to_owned());
    }
    let size = limit(RETENTION_BYTES).map(|it| format!("{} per partition", bytes(it)));
    Some(match (limit(RETENTION_MS).map(duration), size) {
        (Some(time), Some(size)) => format!("{time} or {size}"),
        (time, size) => time.or(size).unwrap_or_else(|| "unlimited".to_owned()),
    })
}

async fn highest_lags(
    visit: &Visit<'_>,
    topics: &[Topic],
    view: &mut View,
) -> Result<HashMap<String, Figure>, Problem> {
    let names: HashSet<_> = topics.iter().map(|it| it.name.as_str()).collect();
    let listed = groups::list(&visit.admin).await?;
    view.add(missing_groups(visit, &listed));
    let visible = visible_groups(visit, &listed.groups);
    let positions = groups::positions(&visit.admin, &visible, &|it| names.contains(it)).await?;
    // The brokers list all groups only for a person who may describe the cluster.
    let lists_all =
        visit.sees_cluster() || visit.may(Operation::Describe, ResourceType::Group, "*");
    let lacks_groups =
        !lists_all || is_incomplete(visit, &listed) || positions.len() < listed.groups.len();
    let mut lags = HashMap::<_, Figure>::new();
    for of_topic in positions
        .values()
        .flat_map(|it| it.chunk_by(|a, b| a.topic == b.topic))
    {
        if let Some(first) = of_topic.iter().find(|it| it.known_offset().is_some()) {
            let lag = groups::lag(of_topic).at_least_if(lacks_groups);
            let highest = lags.entry(first.topic.clone()).or_insert(lag);
            *highest = highest.combine(lag, i64::max);
        }
    }
    Ok(lags)
}
