//! Decides the requests of clients that the topic policy limits, and counts and logs its refusals.
//! The same requests must pass [`zone_configs`].
//!
//! Mirrors, restores and the controller's own moves do not come through here, so they are exempt.

use odradek_config::schema::Schema;
use odradek_metadata::{
    ConfigMap, MetadataImage,
    decide::{
        Refusal,
        alter_configs::{Alteration, alter_configs},
        create_partitions::{Growth, create_partitions},
        create_topics::{CreatedTopic, NewTopic, TopicRules, create_topics},
        election::ElectionRules,
        mirror,
        policy_rules::Violation,
        reassign_partitions::{Reassignment, reassign_partitions},
        topic_policy::TopicPolicy,
        zone_configs,
    },
    records::Record,
};
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};

use super::request::TopicSettings;
use crate::{machine::random::Random, telemetry::log_limiter::KeyedLogLimiter};

type Decision = Result<Vec<Record>, Refusal>;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RuleLabels {
    rule: &'static str,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct PolicyGuard {
    file: ConfigMap,
    has_relay_store: bool,
    refusals: Family<RuleLabels, Counter>,
    lines: KeyedLogLimiter,
}

impl PolicyGuard {
    /// `file` is the result of `Config::topic_policy`.
    pub(crate) fn new(file: ConfigMap, has_relay_store: bool, registry: &mut Registry) -> Self {
        let refusals = Family::<RuleLabels, Counter>::default();
        registry.register(
            "odradek_topic_policy_refusals",
            "Changes that this controller refused, by the config key of the rule",
            refusals.clone(),
        );
        Self {
            file,
            has_relay_store,
            refusals,
            lines: KeyedLogLimiter::default(),
        }
    }

    pub(super) fn create_topics(
        &self,
        image: &MetadataImage,
        topics: &[NewTopic],
        settings: TopicSettings,
        random: &Random,
    ) -> Vec<Result<CreatedTopic, Refusal>> {
        let rules = TopicRules {
            default_partitions: settings.default_partitions,
            default_replication_factor: settings.default_replication_factor,
            schema: &Schema,
        };
        let policy = TopicPolicy::new(image, &self.file);
        let decided = create_topics(image, topics, rules, || random.uuid());
        let each = decided.into_iter().map(|topic| {
            let topic = topic?;
            zone_configs::check(image, &topic.records, self.has_relay_store)?;
            self.report(policy.check_creation(&topic)).map(|()| topic)
        });
        each.collect()
    }

    pub(super) fn create_partitions(
        &self,
        image: &MetadataImage,
        topics: &[Growth],
    ) -> Vec<Decision> {
        let policy = TopicPolicy::new(image, &self.file);
        let decided = create_partitions(image, topics);
        let each = topics.iter().zip(decided).map(|(growth, records)| {
            let records = records?;
            self.report(policy.check_growth(growth)).map(|()| records)
        });
        each.collect()
    }

    pub(super) fn alter_configs(
        &self,
        image: &MetadataImage,
        alterations: &[Alteration],
    ) -> Vec<Decision> {
        let mut policy = TopicPolicy::new(image, &self.file);
        let decided = alter_configs(image, alterations, &Schema);
        let each = alterations.iter().zip(decided).map(|(asked, records)| {
            let records = records?;
            zone_configs::check(image, &records, self.has_relay_store)?;
            mirror::check_client_configs(image, &asked.resource, &records)?;
            let checked = policy.admit_configs(&asked.resource, &records);
            self.report(checked).map(|()| records)
        });
        each.collect()
    }

    /// The policy comes first here, because a reassignment builds on the earlier reassignments of
    /// its request.
    pub(super) fn reassign(
        &self,
        image: &MetadataImage,
        wanted: Vec<Reassignment>,
        may_change_factor: bool,
        rules: ElectionRules,
    ) -> Vec<Decision> {
        let policy = TopicPolicy::new(image, &self.file);
        let mut checks = Vec::new();
        let mut allowed = Vec::new();
        for reassignment in wanted {
            let checked = self.report(policy.check_reassignment(&reassignment));
            checks.push(checked.map(|()| allowed.push(reassignment)));
        }
        let mut decided =
            reassign_partitions(image, &allowed, may_change_factor, rules).into_iter();
        let each = checks.into_iter().map(|checked| {
            checked.and_then(|()| decided.next().expect("each allowed move has a result"))
        });
        each.collect()
    }

    /// A Metadata response has no message, so only the log explains a refused automatic creation.
    fn report(&self, checked: Result<(), Violation>) -> Result<(), Refusal> {
        checked.map_err(|violation| {
            let rule = violation.rule.key();
            let reason = violation.message.as_str();
            self.refusals.get_or_create(&RuleLabels { rule }).inc();
            if let Some(left_out) = self.lines.permit(reason) {
                tracing::warn!(reason, "the topic policy refused a change{left_out}");
            }
            Refusal::from(violation)
        })
    }
}
