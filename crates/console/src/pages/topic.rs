//! One topic: its partitions, its readers and its configuration, each on a tab.

use std::{cmp::Reverse, slice};

use odradek_admin_api::cluster::ClusterStatus;
use odradek_client::uuid_text;
use odradek_protocol::acl::{Operation, ResourceType};

use super::{
    configs,
    groups::{group_table, is_incomplete, missing_groups, state_badge, visible_groups},
    health,
    listing::Listing,
    transactions,
};
use crate::{
    broker::Document,
    kafka::{
        groups,
        topics::{self, Figures, OffsetSpec, Topic},
    },
    show::{
        Link,
        map::Map,
        table::{Cell, Table},
        text::list,
        view::{Block, View},
    },
    visit::Visit,
    web::{
        params::{Params, group_url, topic_url},
        problem::Problem,
    },
};

/// The heading, the actions and the tabs of all pages of a topic.
pub(super) fn heading(visit: &Visit<'_>, name: &str, current_tab: &str) -> View {
    let topic = [("topic", name)];
    let actions = [
        ("Produce", "/records/produce"),
        ("Redrive", "/topic/redrive"),
        ("Add partitions", "/topic/partitions"),
        ("Purge", "/topic/purge"),
        ("Delete topic", "/topic/delete"),
    ];
    let tab = |text, tab: &str| {
        Link::new(text, Params::of(&topic).with("tab", tab).url("/topic"))
            .current_if(tab == current_tab)
    };
    let tabs = [
        Some(Link::new("Partitions", topic_url(name)).current_if(current_tab == "partitions")),
        visit.link("Records", "/records", &topic),
        Some(tab("Groups", "readers")),
        visit
            .may(Operation::DescribeConfigs, ResourceType::Topic, name)
            .then(|| tab("Configuration", "configuration")),
    ];
    View {
        parent: Some(Link::new("Topics", "/topics")),
        actions: actions
            .iter()
            .filter(|it| it.1 != "/topic/redrive" || visit.broker.takes_dead_letters(name))
            .filter_map(|(text, path)| visit.link(text, path, &topic))
            .collect(),
        tabs: tabs.into_iter().flatten().collect(),
        ..View::new(name)
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let topic = topics::find(&visit.admin, visit.params.required("topic")?).await?;
    let (tab, ()) = visit.params.choice(
        "tab",
        &[("partitions", ()), ("readers", ()), ("configuration", ())],
    )?;
    let mut view = heading(visit, &topic.name, tab);
    if topic.is_internal {
        view.actions.clear();
    }
    match tab {
        "readers" => add_readers(visit, &topic.name, &mut view).await?,
        "configuration" => view.add(Block::Table(configs::of_topic(visit, &topic.name).await?)),
        _ => Box::pin(add_partitions(visit, &topic, &mut view)).await?,
    }
    Ok(view)
}

async fn add_partitions(visit: &Visit<'_>, topic: &Topic, view: &mut View) -> Result<(), Problem> {
    let admin = &visit.admin;
    let name = topic.name.as_str();
    let (starts, local_starts, ends, sizes, cluster) = tokio::join!(
        topics::offsets(admin, [topic], OffsetSpec::Start),
        local_starts(visit, topic),
        topics::offsets(admin, [topic], OffsetSpec::End),
        topics::sizes(admin, visit.sees_cluster().then_some(topic)),
        visit.document::<ClusterStatus>(Document::Cluster),
    );
    let troubled = cluster.map_or_default(|it| it.troubled_partitions);
    let mut findings = Vec::from_iter(health::of_topic_losses(visit.broker.loss_reports(), name));
    let needed = |topic: &str, replicas| visit.broker.isr_needed(topic, replicas);
    let state = health::topic_badge(topic, !findings.is_empty(), &needed);
    findings.extend(transactions::holding_back(visit, topic, &ends).await);
    view.add(Block::Findings(findings));
    // A part of an upper limit would say nothing.
    let records_before = |ends: &Figures| Cell::count(ends.records_from(&starts, topic).known());
    let mut facts = vec![
        ("State", state),
        ("Partitions", Cell::count(Some(topic.partitions.len()))),
        ("Records, at most", records_before(&ends)),
    ];
    let mut columns = vec!["Partition", "State", "Leader", "Replicas", "ISR"];
    let size = Cell::size(sizes.total(topic));
    if let Some(local_starts) = &local_starts {
        facts.push(("Remote-only records", records_before(local_starts)));
        facts.push(("Local size of one replica", size));
        columns.extend([
            "#Start offset",
            "#Local start",
            "#End offset",
            "#Local size",
        ]);
    } else {
        facts.push(("Size of one replica", size));
        columns.extend(["#Start offset", "#End offset", "#Size"]);
    }
    view.add(Block::Facts(facts));
    let mut table = Table::new("Partitions", &columns);
    let rows = Listing::new(visit, "page")?
        .page(&mut table, &topic.partitions)
        .iter()
        .map(|it| {
            let index = it.partition_index;
            let trouble = troubled
                .iter()
                .filter(|it| it.topic == name && it.partition == index);
            let mut row = vec![
                Cell::text(index),
                health::badge(name, slice::from_ref(it), &needed)
                    .notes(trouble.flat_map(health::reasons)),
                Cell::optional((0 <= it.leader_id).then(|| format!("Broker {}", it.leader_id))),
                Cell::text(list(&it.replica_nodes)),
                Cell::text(list(&it.isr_nodes)),
            ];
            let offsets = [&starts].into_iter().chain(&local_starts).chain([&ends]);
            row.extend(offsets.map(|it| Cell::optional(it.get(name, index))));
            row.push(Cell::bytes(sizes.get(name, index)));
            row
        });
    view.add(Block::Table(table.rows(rows)));
    let brokers = admin.describe_cluster_with_fenced().await?;
    view.add(Block::Map(Map::new(
        &brokers,
        topic.named_partitions().collect(),
    )));
    view.add(Block::Note(format!("Topic ID {}", uuid_text(topic.id))));
    Ok(())
}

/// `None` unless the topic is tiered. Its configuration would say so too, but needs another right.
async fn local_starts(visit: &Visit<'_>, topic: &Topic) -> Option<Figures> {
    let offsets = |place| topics::offsets(&visit.admin, [topic], place);
    let (pending, starts) = tokio::join!(
        offsets(OffsetSpec::PendingUpload),
        offsets(OffsetSpec::LocalStart)
    );
    let mut indexes = topic.partitions.iter().map(|it| it.partition_index);
    let is_tiered = indexes.any(|it| pending.get(&topic.name, it).is_some_and(|it| 0 <= it));
    is_tiered.then_some(starts)
}

async fn add_readers(visit: &Visit<'_>, topic: &str, view: &mut View) -> Result<(), Problem> {
    let listed = groups::list(&visit.admin).await?;
    let visible = visible_groups(visit, &listed.groups);
    let positions = groups::positions(&visit.admin, &visible, &|it| it == topic).await?;
    let lacks_groups = is_incomplete(visit, &listed) || positions.len() < visible.len();
    let readers = visible.into_iter().filter_map(|group| {
        let positions = positions.get(&group.id).filter(|it| !it.is_empty())?;
        Some((group, groups::lag(positions)))
    });
    let mut readers: Vec<_> = readers.collect();
    readers.sort_by_key(|(_, lag)| Reverse(lag.lower_bound()));
    let advice = "A group appears here when it has committed an offset in this topic.";
    let columns = ["Group", "Type", "State", "#Lag"];
    let mut table = group_table(readers.len(), lacks_groups, &columns, advice);
    let rows = Listing::new(visit, "page")?
        .page(&mut table, &readers)
        .iter()
        .map(|(group, lag)| {
            vec![
                Cell::link(&group.id, group_url(&group.id)),
                Cell::text(&group.kind),
                state_badge(group),
                Cell::figure(*lag),
            ]
        });
    view.add(missing_groups(visit, &listed));
    view.add(Block::Table(table.rows(rows)));
    Ok(())
}
