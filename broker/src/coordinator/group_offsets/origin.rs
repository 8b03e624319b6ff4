//! Tells the offsets that a mirror has copied from those that a group has committed here.
//!
//! **Invariant:** only a commit on this cluster shows that a group is in use here.

use odradek_metadata::MetadataImage;
use odradek_protocol::Uuid;

use super::CommittedOffset;

/// Where a committed offset comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client committed it, and the topic was no copy.
    Client,
    /// A mirror copied it.
    Copied,
    /// A client committed it in this generation of a mirror topic: the group has moved here.
    Moved(i32),
}

impl Origin {
    /// The origin of an offset that a client commits now.
    pub(crate) fn of_commit(image: &MetadataImage, topic_id: Uuid) -> Self {
        let copy = image
            .mirrors
            .topic(topic_id)
            .filter(|it| it.state.is_mirrored());
        copy.map_or(Self::Client, |it| Self::Moved(it.generation))
    }

    pub(super) const fn from_wire(number: i32) -> Self {
        match number {
            ..0 => Self::Copied,
            0 => Self::Client,
            generation => Self::Moved(generation),
        }
    }

    pub(super) const fn to_wire(self) -> i32 {
        match self {
            Self::Copied => -1,
            Self::Client => 0,
            Self::Moved(generation) => generation,
        }
    }
}

impl CommittedOffset {
    /// Whether the group committed it here since the topic last became a copy.
    pub(crate) fn has_moved(&self, image: &MetadataImage) -> bool {
        self.origin != Origin::Client && self.origin == Origin::of_commit(image, self.topic_id)
    }

    /// A copied offset ages only from the promotion on, because its group was in use elsewhere.
    pub(crate) fn was_mirrored_after(&self, image: &MetadataImage, time_ms: i64) -> bool {
        let topic = image
            .mirrors
            .topic(self.topic_id)
            .filter(|_| self.origin == Origin::Copied);
        topic.is_some_and(|topic| {
            let promotion = topic.promotion.as_ref();
            topic.state.is_mirrored() || promotion.is_some_and(|it| time_ms < it.finished_ms)
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_metadata::mirror::{MirrorTopicRecord, Promotion, TopicState};
    use odradek_protocol::group_records::OffsetValue;

    use super::*;

    #[test]
    fn only_a_copied_offset_is_kept_from_expiring_and_it_ages_from_the_promotion() {
        let is_kept = |origin: Origin, state, time_ms| {
            let promotion = Some(Promotion {
                finished_ms: 100,
                ..Promotion::default()
            });
            let topic = MirrorTopicRecord {
                state,
                promotion,
                ..MirrorTopicRecord::default()
            };
            let mut image = MetadataImage::default();
            image.apply(topic.into(), 1).unwrap();
            let value = OffsetValue {
                mirror_origin: origin.to_wire(),
                ..OffsetValue::default()
            };
            CommittedOffset::from(value).was_mirrored_after(&image, time_ms)
        };
        assert!(is_kept(Origin::Copied, TopicState::Draining, 5000));
        assert!(is_kept(Origin::Copied, TopicState::Writable, 99));
        assert!(!is_kept(Origin::Copied, TopicState::Writable, 100));
        assert!(!is_kept(Origin::Moved(1), TopicState::Draining, 0));
    }
}
