//! The status of a mirror as lines of text, and as JSON. Pure.

use odradek_client::{
    admin::mirrors::{
        MirrorProblem, MirrorSpec, MirrorState, MirrorStatus, MirrorTopic, Promotion,
    },
    uuid_text,
};
use serde_json::{Value, json};

use crate::{table::Table, words::size};

pub(super) fn text(mirror: &MirrorStatus, with_partitions: bool) -> Vec<String> {
    let MirrorStatus {
        name,
        state,
        spec,
        groups,
        acls,
        quotas,
        ..
    } = mirror;
    let id = mirror.source_cluster_id.as_deref().unwrap_or("unknown");
    let mut lines = vec![
        format!("Mirror:  {name}"),
        format!("State:   {state}"),
        format!("Source:  {} (cluster id {id})", spec.bootstrap_servers),
        format!("Selects: {}", settings(spec)),
        format!("Copied:  {groups} group(s), {acls} ACL(s), {quotas} quota(s)"),
    ];
    lines.extend(mirror.is_owner.map(|is_ours| {
        let owner = if is_ours {
            "this cluster"
        } else {
            "the source"
        };
        format!("Owner:   {owner}, of the ACLs and quotas that name no topic")
    }));
    let mut section = |more: Vec<String>| {
        lines.extend((!more.is_empty()).then(String::new));
        lines.extend(more);
    };
    if !mirror.topics.is_empty() {
        section(topics(&mirror.topics).lines(true));
    }
    if with_partitions {
        section(partitions(&mirror.topics).lines(true));
    }
    let mut remarks = problems(mirror);
    for topic in &mirror.topics {
        remarks.extend(about(topic, &topic.blockers).map(|it| format!("Waiting: {it}")));
        remarks.extend(topic.losses().iter().map(|it| format!("Lost: {it}")));
    }
    remarks.extend(mirror.notes.iter().map(|it| format!("Note: {it}")));
    section(remarks);
    lines
}

/// `topics a,b; groups .*; ACLs`
pub(super) fn settings(spec: &MirrorSpec) -> String {
    let list =
        |what, all: &[String]| (!all.is_empty()).then(|| format!("{what} {}", all.join(",")));
    let rate = spec.bytes_per_second.cast_unsigned();
    let parts = [
        list("topics", &spec.topics).or_else(|| Some("no topics".to_owned())),
        list("except", &spec.excluded_topics),
        list("groups", &spec.groups).or_else(|| Some("no groups".to_owned())),
        spec.acls.then(|| "ACLs".to_owned()),
        spec.quotas.then(|| "quotas".to_owned()),
        list("nothing of", &spec.excluded_principals),
        (0 < rate).then(|| format!("at most {}/s", size(rate))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// The problems of a mirror and of its topics.
pub(super) fn problems(mirror: &MirrorStatus) -> Vec<String> {
    let own = mirror.problems.iter().map(|it| it.message.clone());
    let all = own.chain(mirror.topics.iter().flat_map(|it| about(it, &it.problems)));
    all.map(|it| format!("Problem: {it}")).collect()
}

/// The problems and blockers of a topic, or else its state. Never empty.
pub(super) fn progress(topic: &MirrorTopic) -> Vec<String> {
    let reasons = about(topic, &topic.problems).chain(about(topic, &topic.blockers));
    let mut reasons: Vec<_> = reasons.collect();
    reasons.dedup();
    if reasons.is_empty() {
        let lag = topic.lag.map(|it| format!(", with a lag of {it}"));
        reasons.push(format!(
            "{} is {}{}",
            topic.name,
            topic.state,
            lag.unwrap_or_default()
        ));
    }
    reasons
}

/// Whether the source has got records since the promotion of a topic, which nothing will copy.
pub(super) fn lacks_records(topic: &MirrorTopic) -> bool {
    let mut reasons = topic.problems.iter().map(|it| it.reason.as_str());
    reasons.any(|it| ["LateWrites", "SourceTopicRecreated"].contains(&it))
}

/// Whether a promoted topic and its source both accept writes, as after a drill.
pub(super) fn is_split(topic: &MirrorTopic) -> bool {
    topic
        .problems
        .iter()
        .any(|it| it.reason == "SourceNotFenced")
        || topic.state == MirrorState::Promoted
            && topic.promotion == Some(Promotion::Forced)
            && lacks_records(topic)
}

/// Puts the mirror's own problems before the reasons to wait, if there are reasons.
pub(super) fn with_causes(mirror: &MirrorStatus, reasons: Vec<String>) -> Vec<String> {
    if reasons.is_empty() {
        return reasons;
    }
    let causes = mirror.problems.iter().map(|it| it.message.clone());
    causes.chain(reasons).collect()
}

fn about(topic: &MirrorTopic, problems: &[MirrorProblem]) -> impl Iterator<Item = String> {
    problems
        .iter()
        .map(|it| format!("{}: {}", topic.name, it.message))
}

pub(super) fn topics<'a>(topics: impl IntoIterator<Item = &'a MirrorTopic>) -> Table {
    let mut table = Table::titled(&["TOPIC", "STATE", "PARTITIONS", "LAG", "LAG-MS", "PROMOTION"]);
    for topic in topics {
        table.push(vec![
            topic.name.clone(),
            topic.state.to_string(),
            topic.partitions.len().to_string(),
            number(topic.lag),
            number(topic.lag_ms),
            topic.promotion.map_or("-", Promotion::name).to_owned(),
        ]);
    }
    table
}

fn partitions(topics: &[MirrorTopic]) -> Table {
    let mut table = Table::titled(&["TOPIC", "PARTITION", "END", "SOURCE-END", "PROMOTED-AT"]);
    for topic in topics {
        for partition in &topic.partitions {
            table.push(vec![
                topic.name.clone(),
                partition.partition.to_string(),
                number(partition.end_offset),
                number(partition.source_end_offset),
                number(partition.promoted_offset),
            ]);
        }
    }
    table
}

/// A cell for a number that may be unknown.
pub(super) fn number(number: Option<i64>) -> String {
    number.map_or_else(|| "-".to_owned(), |it| it.to_string())
}

pub(super) fn json(mirrors: &[MirrorStatus]) -> Value {
    json!({ "mirrors": mirrors.iter().map(mirror_json).collect::<Value>() })
}

fn mirror_json(mirror: &MirrorStatus) -> Value {
    let spec = &mirror.spec;
    json!({
        "name": mirror.name,
        "source": spec.bootstrap_servers,
        "source_cluster_id": mirror.source_cluster_id,
        "state": mirror.state.name(),
        "paused": mirror.is_paused,
        "coordinator": mirror.coordinator,
        "lag": mirror.lag,
        "lag_ms": mirror.lag_ms,
        "groups": mirror.groups,
        "acls": mirror.acls,
        "quotas": mirror.quotas,
        "settings": {
            "topics": spec.topics,
            "excluded_topics": spec.excluded_topics,
            "groups": spec.groups,
            "acls": spec.acls,
            "quotas": spec.quotas,
            "excluded_principals": spec.excluded_principals,
            "bytes_per_second": spec.bytes_per_second,
            "owner": spec.owner,
        },
        "problems": problems_json(&mirror.problems),
        "notes": mirror.notes,
        "topics": mirror.topics.iter().map(topic_json).collect::<Value>(),
    })
}

fn topic_json(topic: &MirrorTopic) -> Value {
    let partitions = topic.partitions.iter().map(|partition| {
        let aborted = partition.aborted.iter();
        let aborted = aborted
            .map(|it| json!({ "producer_id": it.producer_id, "first_offset": it.first_offset }));
        json!({
            "partition": partition.partition,
            "end_offset": partition.end_offset,
            "source_end_offset": partition.source_end_offset,
            "promoted_offset": partition.promoted_offset,
            "promoted_source_offset": partition.promoted_source_offset,
            "diverged_offset": partition.diverged_offset,
            "aborted": aborted.collect::<Value>(),
        })
    });
    let [id, source_id] =
        [topic.id, topic.source_id].map(|it| (!it.is_nil()).then(|| uuid_text(it)));
    json!({
        "name": topic.name,
        "id": id,
        "source_id": source_id,
        "state": topic.state.name(),
        "promotion": topic.promotion.map(Promotion::name),
        "fenced": topic.is_fenced,
        "lag": topic.lag,
        "lag_ms": topic.lag_ms,
        "problems": problems_json(&topic.problems),
        "blockers": problems_json(&topic.blockers),
        "losses": topic.losses(),
        "partitions": partitions.collect::<Value>(),
    })
}

fn problems_json(problems: &[MirrorProblem]) -> Value {
    let each = problems.iter();
    each.map(|it| json!({ "reason": it.reason, "message": it.message }))
        .collect()
}
