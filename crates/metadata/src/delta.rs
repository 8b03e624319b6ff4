//! `Delta`: the differences between two images, for modules that must apply them.
//!
//! A watch channel may skip images. So a delta compares the last image that a reader has applied
//! with the newest one. Images share the parts that did not change, and the comparison skips these.

use std::sync::Arc;

use crate::image::{ConfigResource, MetadataImage, TopicImage};

/// The difference between two images.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Delta {
    /// New topics. A topic that was deleted and created again under its name is in both lists.
    pub created: Vec<Arc<TopicImage>>,
    /// Deleted topics, from the older image.
    pub deleted: Vec<Arc<TopicImage>>,
    /// Topics that are in both images, with different partitions.
    pub changed: Vec<TopicChange>,
    /// Resources with changed configs, including created and deleted topics.
    pub configs: Vec<ConfigResource>,
}

/// One topic before and after.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicChange {
    /// The topic in the older image.
    pub before: Arc<TopicImage>,
    /// The topic in the newer image.
    pub after: Arc<TopicImage>,
}

impl Delta {
    /// The changes that lead from `older` to `newer`.
    pub fn between(older: &MetadataImage, newer: &MetadataImage) -> Self {
        let mut delta = Self::default();
        newer
            .topics
            .diff(&older.topics, |before, after| match (before, after) {
                (None, Some(after)) => delta.created.push(Arc::clone(after)),
                (Some(before), None) => {
                    // Brokers delete the logs of this topic, which nothing can undo.
                    assert!(
                        newer.topic_by_id(before.id).is_none(),
                        "the topic still exists"
                    );
                    delta.deleted.push(Arc::clone(before));
                }
                (Some(before), Some(after)) => delta.changed.push(TopicChange {
                    before: Arc::clone(before),
                    after: Arc::clone(after),
                }),
                (None, None) => {}
            });
        delta.configs = newer.configs.changed_since(&older.configs);
        delta
    }

    /// Whether there are no differences.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use uuid::Uuid;

    use super::*;
    use crate::records::{RemoveTopicRecord, TopicRecord};

    #[test]
    fn a_delta_names_the_right_topic_wherever_it_is_among_many() {
        let mut all = MetadataImage::default();
        let ids = (1..=500).map(Uuid::from_u128);
        for topic_id in ids.clone() {
            let name = topic_id.to_string();
            all.apply(TopicRecord { name, topic_id }.into(), 0).unwrap();
        }
        for topic_id in ids {
            let mut fewer = all.clone();
            fewer
                .apply(RemoveTopicRecord { topic_id }.into(), 0)
                .unwrap();
            let topic = [Arc::clone(all.topic_by_id(topic_id).unwrap())];
            assert_eq!(Delta::between(&all, &fewer).deleted, topic);
            assert_eq!(Delta::between(&fewer, &all).created, topic);
        }
    }
}
