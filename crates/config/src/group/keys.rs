//! The keys that one group may set, and their checks.
//!
//! [`check`] needs only the value, and runs in the controller's loop. [`check_change`] also needs
//! the broker's bounds.

use std::ops::RangeInclusive;

use odradek_metadata::{ConfigMap, topic_name};
use odradek_text::Excerpt;

use super::offset_reset::OffsetReset;
use crate::{
    settings::Settings,
    table::{Key, Kind},
};

/// One key that a group may set.
#[derive(Debug, PartialEq)]
pub struct GroupKey {
    /// The name in the group's configuration.
    pub name: &'static str,
    /// The type of the value. The broker's bounds narrow the range of a number.
    pub kind: Kind,
    fallback: Fallback,
}

/// The source of the value if a group does not set a key.
#[derive(Debug, PartialEq)]
enum Fallback {
    /// A broker key, and the broker keys with the lowest and the highest value.
    Broker(&'static str, Option<[&'static str; 2]>),
    /// No broker key exists.
    Own {
        default: &'static str,
        doc: &'static str,
    },
}

/// An invalid change of a group's configuration. The client gets the message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupConfigError {
    /// No group key has that name.
    #[error("Unknown group config name: {}.{hint}", Excerpt(name))]
    Unknown {
        /// The name.
        name: String,
        /// Empty, or a sentence with the name that was probably meant.
        hint: String,
    },
    /// The value does not fit the key.
    #[error(
        "Invalid value \"{}\" for {name}: it must be {expected}.",
        Excerpt(value)
    )]
    Value {
        /// The key.
        name: &'static str,
        /// The value.
        value: String,
        /// A description of the legal values.
        expected: String,
    },
    /// Each session would end before the next heartbeat.
    #[error("{session} must be greater than {heartbeat}.")]
    SessionTooShort {
        /// The key of the session timeout.
        session: &'static str,
        /// The key of the heartbeat interval.
        heartbeat: &'static str,
    },
}

const COUNT: Kind = Kind::Int(0, i32::MAX);

/// The key `KIND.NAME`. The broker has its default in `group.KIND.NAME`, and its bounds in
/// `group.KIND.min.NAME` and `group.KIND.max.NAME`.
macro_rules! bounded {
    ($kind:literal, $name:literal) => {
        GroupKey {
            name: concat!($kind, ".", $name),
            kind: COUNT,
            fallback: Fallback::Broker(
                concat!("group.", $kind, ".", $name),
                Some([
                    concat!("group.", $kind, ".min.", $name),
                    concat!("group.", $kind, ".max.", $name),
                ]),
            ),
        }
    };
}

/// A key of streams groups. Its value is stored, and has no effect.
const fn of_streams(broker_key: &'static str) -> GroupKey {
    GroupKey {
        name: broker_key.split_at("group.".len()).1,
        kind: COUNT,
        fallback: Fallback::Broker(broker_key, None),
    }
}

const fn own(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> GroupKey {
    let fallback = Fallback::Own { default, doc };
    GroupKey {
        name,
        kind,
        fallback,
    }
}

pub(super) const CONSUMER_ASSIGNMENT: GroupKey = bounded!("consumer", "assignment.interval.ms");
pub(super) const CONSUMER_HEARTBEAT: GroupKey = bounded!("consumer", "heartbeat.interval.ms");
pub(super) const CONSUMER_SESSION: GroupKey = bounded!("consumer", "session.timeout.ms");
pub(super) const SHARE_ASSIGNMENT: GroupKey = bounded!("share", "assignment.interval.ms");
pub(super) const SHARE_HEARTBEAT: GroupKey = bounded!("share", "heartbeat.interval.ms");
pub(super) const SHARE_SESSION: GroupKey = bounded!("share", "session.timeout.ms");
pub(super) const LOCK_DURATION: GroupKey = bounded!("share", "record.lock.duration.ms");
pub(super) const DELIVERY_COUNT: GroupKey = bounded!("share", "delivery.count.limit");
pub(super) const RECORD_LOCKS: GroupKey = bounded!("share", "partition.max.record.locks");
pub(super) const OFFSET_RESET: GroupKey = own(
    "share.auto.offset.reset",
    Kind::Text,
    "latest",
    "Where the group begins in a partition that it has not read yet: `earliest`, `latest`, or \
     `by_duration:` with an age in ISO 8601, such as `by_duration:P1DT12H`.",
);
pub(super) const ISOLATION: GroupKey = own(
    "share.isolation.level",
    Kind::Choice(&["read_committed", "read_uncommitted"]),
    "read_uncommitted",
    "With `read_committed`, the group gets no records of open or aborted transactions.",
);
pub(super) const RENEW: GroupKey = own(
    "share.renew.acknowledge.enable",
    Kind::Boolean,
    "true",
    "Whether a member may renew the lock of a record.",
);
pub(super) const BACKOFF: GroupKey = own(
    "share.retry.backoff.ms",
    COUNT,
    "0",
    "How long a record waits after its first release or expired lock, in milliseconds. The wait \
     doubles with each delivery. Only Odradek has this key.",
);
pub(super) const BACKOFF_MAX: GroupKey = own(
    "share.retry.backoff.max.ms",
    COUNT,
    "300000",
    "The longest wait between two deliveries, in milliseconds. A value below \
     `share.retry.backoff.ms` counts as that value. Only Odradek has this key.",
);
pub(super) const DELAY: GroupKey = own(
    "share.delivery.delay.ms",
    COUNT,
    "0",
    "How long a batch waits after its largest timestamp for its first delivery, in milliseconds. \
     Only Odradek has this key.",
);
pub(super) const DEAD_LETTER_TOPIC: GroupKey = own(
    "errors.deadletterqueue.topic.name",
    Kind::Text,
    "",
    "The topic that gets a dead letter for each rejected record. If the name is empty, the group \
     only skips these records.",
);
pub(super) const DEAD_LETTER_COPY: GroupKey = own(
    "errors.deadletterqueue.copy.record.enable",
    Kind::Boolean,
    "false",
    "Whether a dead letter has the key and the value of its record. Otherwise it has only headers \
     that name the record.",
);

/// Every key of a group, in the order of names.
pub const GROUP_KEYS: &[GroupKey] = &[
    CONSUMER_ASSIGNMENT,
    CONSUMER_HEARTBEAT,
    CONSUMER_SESSION,
    DEAD_LETTER_COPY,
    DEAD_LETTER_TOPIC,
    SHARE_ASSIGNMENT,
    OFFSET_RESET,
    DELIVERY_COUNT,
    DELAY,
    SHARE_HEARTBEAT,
    ISOLATION,
    RECORD_LOCKS,
    LOCK_DURATION,
    RENEW,
    BACKOFF_MAX,
    BACKOFF,
    SHARE_SESSION,
    of_streams("group.streams.assignment.interval.ms"),
    of_streams("group.streams.heartbeat.interval.ms"),
    of_streams("group.streams.initial.rebalance.delay.ms"),
    of_streams("group.streams.num.standby.replicas"),
    of_streams("group.streams.session.timeout.ms"),
];

/// In each pair, the first value must be less than the second.
pub(super) const HEARTBEATS_AND_SESSIONS: [[&GroupKey; 2]; 2] = [
    [&CONSUMER_HEARTBEAT, &CONSUMER_SESSION],
    [&SHARE_HEARTBEAT, &SHARE_SESSION],
];

impl GroupKey {
    /// Finds a key by its exact name.
    pub fn find(name: &str) -> Option<&'static Self> {
        GROUP_KEYS.iter().find(|key| key.name == name)
    }

    /// The name of the broker key that has the default.
    pub const fn broker_key(&self) -> Option<&'static str> {
        match self.fallback {
            Fallback::Broker(name, _) => Some(name),
            Fallback::Own { .. } => None,
        }
    }

    /// The meaning of the key, or the reason why it has no effect.
    pub fn documentation(&self) -> &'static str {
        match self.fallback {
            Fallback::Broker(name, _) => Key::find(name).map_or("", Key::meaning),
            Fallback::Own { doc, .. } => doc,
        }
    }

    /// The value for a group that does not set the key.
    pub fn default<'a>(&self, settings: &'a Settings) -> &'a str {
        match self.fallback {
            Fallback::Broker(name, _) => settings.text(name).unwrap_or_default(),
            Fallback::Own { default, .. } => default,
        }
    }

    pub(super) const fn bound_keys(&self) -> Option<[&'static str; 2]> {
        match self.fallback {
            Fallback::Broker(_, bounds) => bounds,
            Fallback::Own { .. } => None,
        }
    }

    /// The numbers that a group may set. Empty if the broker's bounds contradict each other.
    pub(super) fn bounds(&self, settings: &Settings) -> RangeInclusive<u32> {
        let read = |[min, max]: [&str; 2]| settings.number(min)..=settings.number(max);
        self.bound_keys().map_or(0..=u32::MAX, read)
    }

    /// The number that applies to a group with these overrides.
    pub(super) fn number(&self, settings: &Settings, overrides: &ConfigMap) -> u32 {
        let own = overrides
            .get(self.name)
            .and_then(|it| it.parse::<u32>().ok());
        let Some(own) = own else {
            return self
                .default(settings)
                .parse()
                .expect("the default was checked");
        };
        let (min, max) = self.bounds(settings).into_inner();
        own.min(max).max(min)
    }

    fn refuse(&self, value: &str, expected: impl Into<String>) -> GroupConfigError {
        GroupConfigError::Value {
            name: self.name,
            value: value.to_owned(),
            expected: expected.into(),
        }
    }
}

/// Checks an override, and returns it in the form in which it is stored.
pub fn check(name: &str, value: &str) -> Result<String, GroupConfigError> {
    let key = GroupKey::find(name).ok_or_else(|| GroupConfigError::Unknown {
        hint: nearest(name).map_or_else(String::new, |key| format!(" Did you mean {key}?")),
        name: name.to_owned(),
    })?;
    let value = key
        .kind
        .canonical(value)
        .map_err(|it| key.refuse(value, it))?;
    if *key == OFFSET_RESET && OffsetReset::parse(&value).is_none() {
        return Err(key.refuse(&value, "earliest, latest or by_duration:PnDTnHnMn.nS"));
    }
    let is_topic = || topic_name::check(&value).is_ok() && !value.starts_with("__");
    if *key == DEAD_LETTER_TOPIC && !value.is_empty() && !is_topic() {
        return Err(key.refuse(&value, "a topic name that does not begin with __"));
    }
    Ok(value)
}

/// Suggests a group key for `name`, which may have a typo or be the matching broker key.
fn nearest(name: &str) -> Option<&'static str> {
    const EDITS_MAX: usize = 2;
    let name = name.strip_prefix("group.").unwrap_or(name);
    let keys = GROUP_KEYS.iter().map(|key| key.name);
    keys.filter(|key| key.len().abs_diff(name.len()) <= EDITS_MAX)
        .find(|key| strsim::damerau_levenshtein(name, key) <= EDITS_MAX)
}

/// Checks the changed values against the broker's bounds. An unchanged value may be outside of
/// them, because the bounds can change later.
pub fn check_change(
    settings: &Settings,
    before: &ConfigMap,
    after: &ConfigMap,
) -> Result<(), GroupConfigError> {
    let is_changed = |key: &&GroupKey| before.get(key.name) != after.get(key.name);
    for key in GROUP_KEYS.iter().filter(is_changed) {
        if let (Some(value), Some(bounds)) = (after.get(key.name), key.bound_keys())
            && !value
                .parse()
                .is_ok_and(|it| key.bounds(settings).contains(&it))
        {
            let [min, max] = bounds.map(|name| {
                let bound = settings.shown(&[name], settings.number::<u32>(name));
                format!("{bound} ({name})")
            });
            return Err(key.refuse(value, format!("in the range {min} to {max}")));
        }
    }
    for pair in HEARTBEATS_AND_SESSIONS {
        let [heartbeat_ms, session_ms] = pair.map(|key| key.number(settings, after));
        if pair.iter().any(is_changed) && session_ms <= heartbeat_ms {
            let [heartbeat, session] = pair.map(|key| key.name);
            return Err(GroupConfigError::SessionTooShort { session, heartbeat });
        }
    }
    Ok(())
}
