//! Which replica should lead a partition, with and without `leader.racks`.
//!
//! **Invariant:** the racks only choose among in-sync replicas on brokers that are not drained.

use std::sync::Arc;

use odradek_placement::LeaderRacks;
use odradek_protocol::BrokerId;

use crate::{
    duty::Duty,
    image::{ConfigMap, ConfigResource, MetadataImage, PartitionImage, ResourceKind, TopicImage},
};

/// The `leader.racks` among the configs of a topic.
pub(crate) fn racks_in(configs: &ConfigMap) -> LeaderRacks<'_> {
    LeaderRacks::of(configs.get(LeaderRacks::KEY))
}

impl MetadataImage {
    /// The replica to which a preferred election would move the leadership now. `None` if the
    /// leadership would not move.
    pub fn better_leader(&self, topic: &TopicImage, index: i32) -> Option<BrokerId> {
        self.better_leader_in(self.leader_racks(topic), topic.partition(index)?, None)
    }

    /// Whether any topic has `leader.racks`.
    pub fn has_pinned_topics(&self) -> bool {
        self.pinned_topics().next().is_some()
    }

    /// The number of partitions whose leader is in none of their topic's `leader.racks`.
    pub fn leaders_outside_racks(&self) -> usize {
        let counts = self.pinned_topics().map(|(topic, racks)| {
            let leaders = topic.partitions.iter().filter_map(|it| it.leader);
            leaders
                .filter(|id| !racks.contains(self.rack_name(*id)))
                .count()
        });
        counts.sum()
    }

    pub(crate) fn leader_racks(&self, topic: &TopicImage) -> LeaderRacks<'_> {
        let configs = self
            .configs
            .get(&ConfigResource::topic(Arc::clone(&topic.name)));
        configs.map_or_default(racks_in)
    }

    /// The replica that leads when all replicas can.
    pub(crate) fn preferred_leader(
        &self,
        racks: LeaderRacks<'_>,
        partition: &PartitionImage,
    ) -> Option<BrokerId> {
        racks.preferred(partition.replicas.iter().copied(), |id| self.rack_name(id))
    }

    /// The preferred one of the `usable` replicas, if any of them is in a listed rack.
    pub(crate) fn pinned_leader(
        &self,
        racks: LeaderRacks<'_>,
        usable: impl Iterator<Item = BrokerId>,
    ) -> Option<BrokerId> {
        if racks.is_empty() {
            return None;
        }
        let best = racks.preferred(usable, |id| self.rack_name(id));
        best.filter(|id| racks.contains(self.rack_name(*id)))
    }

    /// With `candidates`, no other broker may take over.
    pub(crate) fn better_leader_in(
        &self,
        racks: LeaderRacks<'_>,
        partition: &PartitionImage,
        candidates: Option<&[BrokerId]>,
    ) -> Option<BrokerId> {
        let is_follower = |id: &BrokerId| partition.leader != Some(*id);
        let preferred = self
            .preferred_leader(racks, partition)
            .filter(is_follower)?;
        let is_usable = |id: &BrokerId| self.duty(*id) < Duty::Drained;
        let may_lead =
            |id: &BrokerId| !is_follower(id) || candidates.is_none_or(|it| it.contains(id));
        let usable = partition
            .isr
            .iter()
            .copied()
            .filter(is_usable)
            .filter(may_lead);
        let best = self.pinned_leader(racks, usable).unwrap_or(preferred);
        let wins = is_follower(&best)
            && may_lead(&best)
            && partition.isr.contains(&best)
            && (is_usable(&best) || !partition.isr.iter().any(is_usable));
        wins.then_some(best)
    }

    fn pinned_topics(&self) -> impl Iterator<Item = (&Arc<TopicImage>, LeaderRacks<'_>)> {
        let configured = self.configs.of_kind(ResourceKind::Topic);
        configured
            .map(|(resource, configs)| (resource, racks_in(configs)))
            .filter(|(_, racks)| !racks.is_empty())
            .filter_map(move |(resource, racks)| Some((self.topic(&resource.name)?, racks)))
    }

    fn rack_name(&self, broker: BrokerId) -> Option<&str> {
        self.brokers.get(&broker)?.rack.as_deref()
    }
}
