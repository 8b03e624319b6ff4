//! The list of topics, with their sizes and the lag of their slowest groups.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
};

use super::{
    groups::{missing_groups, visible_groups},
    health,
    listing::Listing,
};
use crate::{
    kafka::{
        groups,
        topics::{self, Figures, Topic},
    },
    show::{
        table::{Cell, Table},
        units::plural,
        view::{Block, View},
    },
    visit::Visit,
    web::{params::topic_url, problem::Problem},
};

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

    let (mut sizes, mut lags) = (Figures::default(), HashMap::new());
    if view.figures_url.is_none() {
        let measured = match listing.sort {
            "name" => listing.page(&mut Table::default(), &topics),
            _ => &topics,
        };
        if visit.sees_cluster() {
            sizes = topics::sizes(&visit.admin, measured).await;
        }
        lags = highest_lags(visit, measured, &mut view).await?;
    }
    match listing.sort {
        "size" => topics.sort_by_cached_key(|it| Reverse(sizes.total(it))),
        "lag" => topics.sort_by_cached_key(|it| Reverse(lags.get(&it.name).copied())),
        _ => {}
    }

    let columns = [
        "Topic",
        "State",
        "#Partitions",
        "#Replication factor",
        "#Size",
        "#Lag",
    ];
    let mut table = Table::new(plural(topics.len(), "topic"), &columns)
        .when_empty("You have no topics. Create one, or ask for DESCRIBE on a topic.");
    listing.sortable(
        &mut table,
        &[("Topic", "name"), ("Size", "size"), ("Lag", "lag")],
    );
    let rows = listing.page(&mut table, &topics).iter().map(|it| {
        vec![
            Cell::link(&it.name, topic_url(&it.name)).notes(it.is_internal.then_some("internal")),
            health::badge(&it.partitions),
            Cell::count(Some(it.partitions.len())),
            Cell::count(it.partitions.first().map(|it| it.replica_nodes.len())),
            Cell::bytes(sizes.total(it)),
            Cell::count(lags.get(&it.name)),
        ]
    });
    view.add(Block::Table(table.rows(rows)));
    let note = "Size counts the leaders' local logs, and needs DESCRIBE on the cluster. Lag is \
        that of the slowest group.";
    view.add(Block::Note(note.to_owned()));
    Ok(view)
}

async fn highest_lags(
    visit: &Visit<'_>,
    topics: &[Topic],
    view: &mut View,
) -> Result<HashMap<String, i64>, Problem> {
    let names: HashSet<_> = topics.iter().map(|it| it.name.as_str()).collect();
    let listed = groups::list(&visit.admin).await?;
    view.add(missing_groups(&listed));
    let positions = groups::positions(
        &visit.admin,
        &visible_groups(visit, &listed.groups),
        &|it| names.contains(it),
    )
    .await?;
    let mut lags = HashMap::new();
    for of_topic in positions
        .values()
        .flat_map(|it| it.chunk_by(|a, b| a.topic == b.topic))
    {
        if let (Some(lag), Some(first)) = (groups::lag(of_topic), of_topic.first()) {
            let highest = lags.entry(first.topic.clone()).or_insert(lag);
            *highest = lag.max(*highest);
        }
    }
    Ok(lags)
}
