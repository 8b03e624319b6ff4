//! The result of a check. The field names are those of its JSON. Pure.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{table::Table, tools::mirror::report::number, words::size};

/// `None` is a figure that the source did not give.
#[derive(Debug, Default, Serialize)]
pub(super) struct Findings {
    pub(super) cluster_id: Option<String>,
    pub(super) brokers: usize,
    pub(super) topics: Vec<Topic>,
    /// The selected groups with offsets in the selected topics.
    pub(super) groups: Vec<String>,
    pub(super) acls: Option<usize>,
    pub(super) quotas: Option<usize>,
    pub(super) scram_users: Vec<String>,
    pub(super) missing_permissions: Vec<String>,
    pub(super) problems: Vec<String>,
    pub(super) notes: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) partitions: i32,
    pub(super) replicas: usize,
    pub(super) offsets: Option<i64>,
    /// Of one replica, without tiered segments.
    pub(super) bytes: Option<u64>,
    /// From the first batch of each partition.
    pub(super) estimated_bytes: Option<u64>,
    pub(super) cleanup_policy: Option<String>,
    /// The configs that the copy would have.
    #[serde(skip)]
    pub(super) configs: BTreeMap<String, String>,
    /// The configs that it would not get from the source.
    #[serde(skip)]
    pub(super) other_configs: BTreeMap<String, String>,
}

impl Findings {
    pub(super) fn lines(&self) -> Vec<String> {
        let bytes = |bytes: Option<u64>| bytes.map_or_else(|| "-".to_owned(), size);
        let mut table = Table::titled(&["TOPIC", "PARTITIONS", "OFFSETS", "SIZE", "CLEANUP"]);
        for topic in &self.topics {
            table.push(vec![
                topic.name.clone(),
                topic.partitions.to_string(),
                number(topic.offsets),
                bytes(topic.bytes),
                topic.cleanup_policy.as_deref().unwrap_or("-").to_owned(),
            ]);
        }
        let id = self.cluster_id.as_deref().unwrap_or("without an id");
        let head = format!(
            "The source is cluster {id}, with {} broker(s).",
            self.brokers
        );
        let mut lines = vec![head, String::new()];
        lines.extend(table.lines(true));
        lines.extend([String::new(), self.summary()]);
        for (kind, texts) in [
            ("Note", &self.notes),
            ("Missing permission", &self.missing_permissions),
            ("Problem", &self.problems),
        ] {
            lines.extend(texts.iter().map(|text| format!("{kind}: {text}")));
        }
        lines
    }

    fn summary(&self) -> String {
        let partitions: i32 = self.topics.iter().map(|it| it.partitions).sum();
        let bytes: Option<u64> = self.topics.iter().map(|it| it.bytes).sum();
        let mut parts = vec![
            format!("{} topic(s)", self.topics.len()),
            format!("{partitions} partition(s)"),
        ];
        parts.extend(bytes.map(|it| format!("{} before replication", size(it))));
        parts.push(format!("the offsets of {} group(s)", self.groups.len()));
        parts.extend(self.acls.map(|it| format!("up to {it} ACL(s)")));
        parts.extend(
            self.quotas
                .map(|it| format!("the quotas of {it} client(s)")),
        );
        format!("A mirror would copy {}.", parts.join(", "))
    }
}
