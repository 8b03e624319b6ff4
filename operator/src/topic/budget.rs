//! Counts what each namespace uses, and refuses the changes that exceed its budget. Pure.
//!
//! Invariants:
//! - After a change that makes a topic larger in any way, its namespace is within all its limits.
//! - Every other change is allowed. A budget never deletes a topic or shortens a retention.
//!
//! Storage is reserved when a topic is configured, because no produce may wait for the operator.

use std::collections::BTreeMap;

use super::{granted, owners::Owners};
use crate::{
    brokers::topics::Existing,
    crd::{
        budget::{Budget, BudgetStatus},
        cluster::KafkaCluster,
        conditions::Finding,
    },
    kubernetes::difference::thousandths,
};

/// The reason of a resource that its namespace has no room for.
pub(crate) const OVER_BUDGET: &str = "OverBudget";
/// `WithinBudgets`: no namespace uses more than its budget.
const WITHIN_BUDGETS: &str = "WithinBudgets";

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

type Config = BTreeMap<String, String>;

/// A topic as it is, or as a resource wants it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape<'a> {
    pub(super) partitions: usize,
    /// The replicas of all partitions.
    pub(super) replicas: usize,
    pub(super) config: &'a Config,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Usage {
    topics: u64,
    partitions: u64,
    bytes: u64,
}

impl Usage {
    fn zip(self, other: Self, join: fn(u64, u64) -> u64) -> Self {
        Self {
            topics: join(self.topics, other.topics),
            partitions: join(self.partitions, other.partitions),
            bytes: join(self.bytes, other.bytes),
        }
    }

    /// The limits that it exceeds, such as `12 of 10 topics`.
    fn excesses(self, budget: &Budget) -> Vec<String> {
        let counts = [
            (self.topics, budget.topics, "topics"),
            (self.partitions, budget.partitions, "partitions"),
        ];
        let counts = counts.into_iter().filter_map(|(used, limit, unit)| {
            let limit = limit.filter(|it| i128::from(*it) < used.into())?;
            Some(format!("{used} of {limit} {unit}"))
        });
        let is_exceeded = |limit: &&String| {
            thousandths(&limit.as_str().into()).is_some_and(|it| it / 1000 < self.bytes.into())
        };
        let storage = budget.storage.as_ref().filter(is_exceeded);
        let storage = storage.map(|it| format!("{} of {it} storage", quantity(self.bytes)));
        counts.chain(storage).collect()
    }
}

/// The most that a topic keeps on the volumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bound {
    Bytes(u64),
    /// Its size follows from its keys, and no config limits it.
    Compacted,
    /// It lacks `retention.bytes`.
    Missing,
}

/// The usage of all namespaces with a budget, while the resources of one cluster are decided.
pub struct Budgets<'a> {
    cluster: &'a KafkaCluster,
    existing: &'a Existing,
    used: BTreeMap<String, Usage>,
}

impl<'a> Budgets<'a> {
    /// Counts the existing topics. One that a client has created counts for the namespace whose
    /// grant allows that.
    pub fn new(cluster: &'a KafkaCluster, owners: &Owners, existing: &'a Existing) -> Self {
        let mut budgets = Self {
            cluster,
            existing,
            used: BTreeMap::new(),
        };
        let allowed = cluster.spec.allowed_namespaces.as_ref();
        let Some(allowed) = allowed.filter(|it| !it.budgets.is_empty()) else {
            return budgets;
        };
        for (name, topic) in existing.topics.iter().filter(|(_, it)| !it.internal) {
            let is_recorded = owners.has_topic(topic);
            let creator = granted::creator(allowed, name).filter(|_| !is_recorded);
            let namespace = creator.unwrap_or_else(|| owners.of_topic(topic, budgets.home()));
            if budgets.of(namespace).is_some() {
                let (usage, _) = budgets.present(name);
                let sum = budgets.used.entry(namespace.to_owned()).or_default();
                *sum = sum.zip(usage, u64::saturating_add);
            }
        }
        budgets
    }

    /// Takes the room for a KafkaTopic's change. The error is the message of its refusal.
    pub(super) fn take(
        &mut self,
        namespace: &str,
        topic: &str,
        wanted: Shape<'_>,
    ) -> Result<(), String> {
        let (present, bound) = self.present(topic);
        // A topic from before the budget may stay as large as it is.
        let is_kept = bound == Some(Bound::Missing)
            && self.usage(topic, wanted).zip(present, u64::max) == present;
        if let Some(storage) = self.of(namespace).and_then(|it| it.storage.as_ref())
            && self.bound(wanted) == Bound::Missing
            && !is_kept
        {
            return Err(format!(
                "this namespace has a budget of {storage} storage, so the topic needs a limit: set \
                 retention.bytes in spec.config. Each replica of each partition counts with \
                 retention.bytes plus segment.bytes"
            ));
        }
        self.take_as_it_is(namespace, topic, wanted)
    }

    /// The same for a topic whose configs the resource cannot choose, because it is restored.
    pub(super) fn take_as_it_is(
        &mut self,
        namespace: &str,
        topic: &str,
        wanted: Shape<'_>,
    ) -> Result<(), String> {
        let Some(budget) = self.of(namespace) else {
            return Ok(());
        };
        let (present, bound) = self.present(topic);
        let mut more = self.usage(topic, wanted).zip(present, u64::saturating_sub);
        if budget.storage.is_none() {
            more.bytes = 0;
        }
        let used = self.used.get(namespace).copied().unwrap_or_default();
        let sum = used.zip(more, u64::saturating_add);
        let excesses = sum.excesses(budget);
        // Any limit makes a topic without one smaller, although it counts with more.
        let is_first_limit = bound == Some(Bound::Missing)
            && matches!(self.bound(wanted), Bound::Bytes(_))
            && (self.shape(topic)).is_some_and(|it| {
                wanted.partitions <= it.partitions && wanted.replicas <= it.replicas
            });
        if sum != used && !is_first_limit && !excesses.is_empty() {
            return Err(format!(
                "this namespace would use {}: ask for fewer partitions or a lower retention.bytes \
                 and segment.bytes, delete other topics, or ask the cluster's owner to raise \
                 spec.allowedNamespaces.budgets. A deleted topic counts until its grace period \
                 ends",
                excesses.join(" and ")
            ));
        }
        self.used.insert(namespace.to_owned(), sum);
        Ok(())
    }

    /// The cluster's `status.budgets`.
    pub(super) fn status(&self) -> Vec<BudgetStatus> {
        let number = |it: u64| i64::try_from(it).unwrap_or(i64::MAX);
        let all = self.used.iter().map(|(namespace, used)| BudgetStatus {
            namespace: namespace.clone(),
            topics: number(used.topics),
            partitions: number(used.partitions),
            storage: (self.of(namespace))
                .and_then(|it| it.storage.as_ref())
                .map(|_| quantity(used.bytes)),
        });
        all.collect()
    }

    /// The cluster's condition about namespaces that use too much.
    pub(super) fn finding(&self) -> Finding {
        let over = self.used.iter().filter_map(|(namespace, used)| {
            let excesses = used.excesses(self.of(namespace)?);
            (!excesses.is_empty()).then(|| format!("{namespace} uses {}", excesses.join(" and ")))
        });
        let over: Vec<_> = over.collect();
        if over.is_empty() {
            let message = "no namespace uses more than its budget";
            return Finding::new(WITHIN_BUDGETS, true, "NoBudgetExceeded", message);
        }
        let message = format!(
            "{}. Nothing is deleted, but their KafkaTopics cannot grow",
            over.join("; ")
        );
        Finding::new(WITHIN_BUDGETS, false, "BudgetExceeded", message)
    }

    fn home(&self) -> &'a str {
        self.cluster.metadata.namespace.as_deref().unwrap_or("")
    }

    fn of(&self, namespace: &str) -> Option<&'a Budget> {
        self.cluster.budget(namespace)
    }

    /// The present usage of a topic, and its bound if it exists.
    fn present(&self, name: &str) -> (Usage, Option<Bound>) {
        (self.shape(name)).map_or_default(|it| (self.usage(name, it), Some(self.bound(it))))
    }

    fn shape(&self, name: &str) -> Option<Shape<'a>> {
        let topic = self.existing.topics.get(name)?;
        Some(Shape {
            partitions: topic.partitions.len(),
            replicas: topic.partitions.values().map(|it| it.replicas.len()).sum(),
            config: (self.existing.configs.get(name)).unwrap_or(const { &Config::new() }),
        })
    }

    fn usage(&self, name: &str, shape: Shape<'_>) -> Usage {
        let replicas = shape.replicas as u64;
        let reserved = match self.bound(shape) {
            Bound::Bytes(each) => each.saturating_mul(replicas),
            Bound::Compacted | Bound::Missing => 0,
        };
        // A higher replication factor copies what the topic holds.
        let stored = self.existing.sizes.get(name).map_or(0, |bytes| {
            bytes.saturating_mul(replicas.div_ceil(shape.partitions.max(1) as u64))
        });
        Usage {
            topics: 1,
            partitions: shape.partitions as u64,
            bytes: reserved.max(stored),
        }
    }

    /// Retention deletes whole segments, so a replica keeps up to one segment more.
    fn bound(&self, shape: Shape<'_>) -> Bound {
        let value = |key: &str| {
            let inherited = || self.cluster.spec.config.get(&format!("log.{key}"));
            let own = shape.config.get(key).cloned();
            own.or_else(|| inherited().map(ToString::to_string))
        };
        let bytes = |key| value(key)?.trim().parse::<u64>().ok();
        let policy = value("cleanup.policy").unwrap_or_else(|| "delete".to_owned());
        let has = |wanted| policy.split(',').any(|it| it.trim() == wanted);
        let is_tiered = value("remote.storage.enable").is_some_and(|it| it == "true")
            && value("remote.log.copy.disable").is_none_or(|it| it != "true");
        let local = bytes("local.retention.bytes").filter(|_| is_tiered);
        let segment = bytes("segment.bytes").unwrap_or(GIB);
        match local.or_else(|| bytes("retention.bytes")) {
            Some(kept) if has("delete") => Bound::Bytes(kept.saturating_add(segment)),
            _ if has("compact") => Bound::Compacted,
            _ => Bound::Missing,
        }
    }
}

/// Rounds up, and coarsely enough that a busy topic does not change the status all the time.
fn quantity(bytes: u64) -> String {
    if bytes < 10 * GIB {
        return format!("{}Mi", bytes.div_ceil(MIB));
    }
    format!("{}Gi", bytes.div_ceil(GIB))
}
