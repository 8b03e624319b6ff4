//! A synced record is of no use without the state of its transaction, the offsets that were
//! committed with it, and the state of its share groups. So while any topic has `flush.messages=1`,
//! the topics of that state have it too, unless they have a value of their own. So do the topics
//! for dead letters, because a share group forgets a record once its letter is written.

use std::{collections::BTreeSet, sync::Arc};

use odradek_config::topic::TAKES_DEAD_LETTERS;
use odradek_metadata::{ConfigMap, ConfigResource, MetadataImage, ResourceKind, TopicImage};

const KEY: &str = "flush.messages";
const INTERNAL: [&str; 3] = [
    "__transaction_state",
    "__consumer_offsets",
    "__share_group_state",
];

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
            if value.is_some_and(|it: i64| it <= 1) && !INTERNAL.contains(&&*topic.name) {
                self.0.insert(Arc::clone(&topic.name));
            } else {
                self.0.remove(&topic.name);
            }
        }
        if was_empty == self.0.is_empty() {
            return Vec::new();
        }
        let topics = image.topics.iter();
        let following = topics.filter(|it| follows(&it.name, &image.configs.of_topic(&it.name)));
        following.cloned().collect()
    }

    /// Adds the key to the configs of `topic`, if it follows the others.
    pub(super) fn extend_to(&self, topic: &str, configs: &mut ConfigMap) {
        if !self.0.is_empty() && follows(topic, configs) {
            configs.entry(KEY.into()).or_insert_with(|| "1".into());
        }
    }
}

fn follows(topic: &str, configs: &ConfigMap) -> bool {
    let takes_dead_letters = configs.get(TAKES_DEAD_LETTERS);
    INTERNAL.contains(&topic)
        || takes_dead_letters.is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}
