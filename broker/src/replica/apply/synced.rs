//! A synced record is of no use without the state of its transaction, and the offsets that were
//! committed with it. So while any topic has `flush.messages=1`, the two topics of that state have
//! it too, unless they have a value of their own.

use std::{collections::BTreeSet, sync::Arc};

use odradek_metadata::{ConfigMap, ConfigResource, MetadataImage, ResourceKind, TopicImage};

const KEY: &str = "flush.messages";
const FOLLOWING: [&str; 2] = ["__transaction_state", "__consumer_offsets"];

/// The topics with `flush.messages=1`. A broker's default applies to the internal topics anyway.
#[derive(Debug, Default)]
pub(super) struct SyncedTopics(BTreeSet<Arc<str>>);

impl SyncedTopics {
    /// Reads the configs that have `changed`. Returns the topics whose logs need another config.
    pub(super) fn update(
        &mut self,
        image: &MetadataImage,
        changed: &[ConfigResource],
    ) -> Vec<Arc<TopicImage>> {
        let was_empty = self.0.is_empty();
        for topic in changed.iter().filter(|it| it.kind == ResourceKind::Topic) {
            let value = image
                .configs
                .of(topic)
                .get(KEY)
                .and_then(|it| it.trim().parse().ok());
            if value.is_some_and(|it: i64| it <= 1) && !FOLLOWING.contains(&&*topic.name) {
                self.0.insert(Arc::clone(&topic.name));
            } else {
                self.0.remove(&topic.name);
            }
        }
        let following = FOLLOWING.iter().filter(|_| was_empty != self.0.is_empty());
        following
            .filter_map(|name| image.topic(name).cloned())
            .collect()
    }

    /// Adds the key to the configs of `topic`, if it follows the others.
    pub(super) fn extend_to(&self, topic: &str, configs: &mut ConfigMap) {
        if !self.0.is_empty() && FOLLOWING.contains(&topic) {
            configs.entry(KEY.into()).or_insert_with(|| "1".into());
        }
    }
}
