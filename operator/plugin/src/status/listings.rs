//! Reads the output of Kafka's tools, whose formats are Apache Kafka's. Pure.
//!
//! A line of another form is skipped.

use std::collections::BTreeMap;

use serde_json::Value;

/// The state of a cluster, as one of its brokers sees it.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) partitions: Vec<Partition>,
    /// The id of the active controller.
    pub(super) controller: Option<i32>,
    pub(super) sizes: Sizes,
    pub(super) groups: anyhow::Result<BTreeMap<String, Group>>,
}

/// For each broker that has answered, the bytes of its replica of each partition.
pub(super) type Sizes = BTreeMap<i32, BTreeMap<String, u64>>;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Partition {
    /// `orders-3`
    pub(super) name: String,
    pub(super) leader: Option<i32>,
    /// The preferred leader comes first, unless the topic is pinned.
    pub(super) replicas: Vec<i32>,
    pub(super) isr: Vec<i32>,
    pub(super) min_isr: usize,
    /// Whether its topic has `leader.racks`.
    pub(super) is_pinned: bool,
}

/// The sums over the partitions of a consumer group.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) is_active: bool,
    pub(super) lag: u64,
    /// The partition with the most lag.
    pub(super) worst: Option<(u64, String)>,
    /// Partitions with a committed offset whose leader has not told their end.
    pub(super) unknown: usize,
}

impl Partition {
    /// The brokers whose replicas are not in sync.
    pub(super) fn behind(&self) -> impl Iterator<Item = i32> {
        let replicas = self.replicas.iter().copied();
        replicas.filter(|id| !self.isr.contains(id))
    }
}

/// Reads `kafka-topics.sh --describe`.
pub(super) fn partitions(printed: &str) -> Vec<Partition> {
    let mut min_isr = 1;
    let mut is_pinned = false;
    let partition = |line: &str| {
        let field = |name: &str| {
            let mut fields = line.split('\t');
            fields.find_map(|it| Some(it.strip_prefix(name)?.strip_prefix(':')?.trim()))
        };
        if let Some(configs) = field("Configs") {
            let mut configs = configs.split(',');
            let racks = configs
                .clone()
                .find_map(|it| it.strip_prefix("leader.racks="));
            is_pinned = racks.is_some_and(|it| !it.is_empty());
            let value = configs.find_map(|it| it.strip_prefix("min.insync.replicas="));
            min_isr = value.and_then(|it| it.parse().ok()).unwrap_or(1);
        }
        let ids = |text: &str| text.split(',').filter_map(|id| id.parse().ok()).collect();
        Some(Partition {
            name: format!("{}-{}", field("Topic")?, field("Partition")?),
            leader: field("Leader")?.parse().ok(),
            replicas: ids(field("Replicas")?),
            isr: ids(field("Isr")?),
            min_isr,
            is_pinned,
        })
    };
    printed.lines().filter_map(partition).collect()
}

/// Reads `kafka-metadata-quorum.sh describe --status`.
pub(super) fn controller(printed: &str) -> Option<i32> {
    let id = printed.lines().find_map(|it| it.strip_prefix("LeaderId:"));
    id?.trim().parse().ok().filter(|id| 0 <= *id)
}

/// Reads `kafka-log-dirs.sh --describe`.
pub(super) fn sizes(printed: &str) -> Sizes {
    fn items(list: &Value) -> impl Iterator<Item = &Value> {
        list.as_array().into_iter().flatten()
    }
    let line = printed.lines().find(|line| line.starts_with('{'));
    let report: Value = serde_json::from_str(line.unwrap_or_default()).unwrap_or_default();
    let size = |it: &Value| Some((it["partition"].as_str()?.to_owned(), it["size"].as_u64()?));
    let of_broker = |broker: &Value| {
        let replicas = items(&broker["logDirs"]).flat_map(|folder| items(&folder["partitions"]));
        let id = broker["broker"].as_i64()? as i32;
        Some((id, replicas.filter_map(size).collect()))
    };
    items(&report["brokers"]).filter_map(of_broker).collect()
}

/// Reads `kafka-consumer-groups.sh --describe --all-groups`.
pub(super) fn groups(printed: &str) -> BTreeMap<String, Group> {
    let mut groups = BTreeMap::<String, Group>::new();
    // A group id may have blanks, so only the titles of its table show where it ends.
    let mut id_width = 0;
    for line in printed.lines() {
        if line
            .split_whitespace()
            .take(3)
            .eq(["GROUP", "TOPIC", "PARTITION"])
        {
            id_width = line.find("TOPIC").unwrap_or(0);
            continue;
        }
        let Some((end_of_id, _)) = line.char_indices().nth(id_width) else {
            continue;
        };
        let (id, rest) = line.split_at(end_of_id);
        let cells: Vec<_> = rest.split_whitespace().collect();
        let [topic, partition, committed, _, lag, member, ..] = cells[..] else {
            continue;
        };
        if partition.parse::<u32>().is_err() {
            continue;
        }
        let group = groups.entry(id.trim_end().to_owned()).or_default();
        group.is_active |= member != "-";
        match lag.parse::<i64>() {
            Ok(lag @ 1..) => {
                group.lag = group.lag.saturating_add(lag as u64);
                let this = Some((lag as u64, format!("{topic}-{partition}")));
                group.worst = group.worst.take().max(this);
            }
            Err(_) if committed != "-" => group.unknown += 1,
            _ => {}
        }
    }
    groups
}
