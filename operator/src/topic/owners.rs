//! Records which namespace owns each topic, in a ConfigMap in the cluster's namespace. Pure.
//!
//! Each key is the name of a topic. Its value is a namespace, followed by the words of [`Entry`].
//! The cluster's owner gives a topic to a namespace by writing only the namespace.
//! When a name gets a new topic, the entry of the old one moves to its [`id_key`], for restores.
//!
//! Invariants:
//! - Nothing that another namespace can write decides who owns an existing topic.
//! - A topic without a matching entry belongs to the cluster's namespace. So a lost or corrupt
//!   record gives nothing to anybody else.
//! - The name of a deleted topic stays with its namespace for [`RESERVATION`].

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use k8s_openapi::jiff::Timestamp;
use odradek_client::{Uuid, cluster::image::Topic, uuid_text};
use serde_json::{Map, Value};

use crate::{brokers::topics::Existing, crd::conditions::TIME};

/// How long no other namespace gets the name of a deleted topic. Clients of the old topic may still
/// run, and its KafkaTopic may be applied again.
const RESERVATION: Duration = Duration::from_hours(7 * 24);

/// A ConfigMap holds 1 MiB.
const BYTES_MAX: usize = 1_000_000;
/// No single namespace can fill the ConfigMap.
const BYTES_PER_NAMESPACE_MAX: usize = 300_000;
/// The most bytes that the words after the namespace need.
const WORDS_BYTES_MAX: usize = 64;

/// No KafkaTopic can have a name with this beginning.
const ID_PREFIX: &str = "__id.";
/// A namespace that recreates its topics all day keeps room for new names.
const IDS_PER_NAMESPACE_MAX: usize = 1_000;

/// The key for the owner of the topic with this id, whatever has its name now.
pub fn id_key(id: &str) -> String {
    format!("{ID_PREFIX}{id}")
}

/// The owners of the topics of one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Owners(BTreeMap<String, Entry>);

/// The owner of one name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Entry {
    namespace: String,
    /// `id=ID`: the topic. Another topic of the same name is not the namespace's topic.
    id: Option<String>,
    /// `creating`: the operator has asked the brokers for this topic, or is about to.
    is_creating: bool,
    /// `until=TIME`: the topic is gone, and its name is reserved until this time.
    until: Option<Timestamp>,
}

impl Entry {
    fn new(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            ..Self::default()
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let mut entry = Self::new(words.next()?);
        for word in words {
            match word.split_once('=').unwrap_or((word, "")) {
                ("id", id) => entry.id = Some(id.to_owned()),
                ("creating", "") => entry.is_creating = true,
                ("until", time) => entry.until = Some(time.parse().ok()?),
                _ => return None,
            }
        }
        Some(entry)
    }

    /// Whether a person has written this entry. It then holds for any topic of that name.
    fn is_grant(&self) -> bool {
        self.id.is_none() && !self.is_creating && self.until.is_none()
    }

    fn covers(&self, topic: &Topic) -> bool {
        self.is_grant() || self.id.as_deref() == Some(uuid_text(topic.id).as_str())
    }

    fn bind(&mut self, id: Uuid) {
        self.id = Some(uuid_text(id));
        self.is_creating = false;
        self.until = None;
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.namespace)?;
        if let Some(id) = &self.id {
            write!(formatter, " id={id}")?;
        }
        if self.is_creating {
            formatter.write_str(" creating")?;
        }
        match self.until {
            Some(time) => write!(formatter, " until={}", time.strftime(TIME)),
            None => Ok(()),
        }
    }
}

/// The topics that resources name, by namespace and topic. The value says whether an existing topic
/// is exactly as a resource describes it.
pub type Wishes<'a> = BTreeMap<(&'a str, &'a str), bool>;

impl Owners {
    /// Reads the ConfigMap. Corrupt entries count as missing.
    pub fn read(config_map: Option<&Value>) -> Self {
        let data = config_map.and_then(|it| it["data"].as_object());
        let entry =
            |(name, text): (&String, &Value)| Some((name.clone(), Entry::parse(text.as_str()?)?));
        Self(data.into_iter().flatten().filter_map(entry).collect())
    }

    /// The topics with their namespaces, without names that are only reserved.
    pub fn namespaces(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self.0.iter();
        entries
            .filter(|(name, _)| !name.starts_with(ID_PREFIX))
            .filter(|(_, it)| it.is_grant() || it.id.is_some() && it.until.is_none())
            .map(|(name, it)| (name.as_str(), it.namespace.as_str()))
    }

    /// All names with their namespaces, whether or not their topics exist.
    pub fn names(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self.0.iter();
        entries.map(|(name, it)| (name.as_str(), it.namespace.as_str()))
    }

    /// The namespace that may create a topic of this name; `None` if the name is free.
    pub fn of_name(&self, name: &str) -> Option<&str> {
        Some(&self.0.get(name)?.namespace)
    }

    /// The namespace that owns an existing topic. `home` is the namespace of the cluster.
    pub fn of_topic<'a>(&'a self, topic: &Topic, home: &'a str) -> &'a str {
        self.entry(topic).map_or(home, |it| &it.namespace)
    }

    /// Whether an entry names the owner of an existing topic.
    pub fn has_topic(&self, topic: &Topic) -> bool {
        self.entry(topic).is_some()
    }

    fn entry(&self, topic: &Topic) -> Option<&Entry> {
        let entry = self.0.get(&*topic.name);
        entry.filter(|it| it.covers(topic) && !topic.internal)
    }

    /// Whether an entry gives exactly this topic to a namespace. The topic may be deleted.
    pub fn has_owned(&self, namespace: &str, name: &str, id: Uuid) -> bool {
        let id = uuid_text(id);
        let by_name = self.0.get(name).filter(|it| it.id.as_ref() == Some(&id));
        let mut entries = by_name.into_iter().chain(self.0.get(&id_key(&id)));
        entries.any(|it| it.namespace == namespace)
    }

    /// Keeps the owners of the topics of `earlier` whose names have other topics now.
    pub fn keep_ids_of(&mut self, earlier: &Self, now: Timestamp) {
        let mut room = self.room();
        for (name, entry) in &earlier.0 {
            let is_replaced = self.0.get(name).is_some_and(|it| it.id != entry.id);
            let Some(key) = entry.id.as_deref().filter(|_| is_replaced).map(id_key) else {
                continue;
            };
            if self.forget_surplus_id(&entry.namespace) || room.take(&entry.namespace, &key) {
                self.0.entry(key).or_insert_with(|| Entry {
                    is_creating: false,
                    until: Some(now + RESERVATION),
                    ..entry.clone()
                });
            }
        }
    }

    /// Removes the oldest id of a namespace that is at its limit. Returns whether it did.
    fn forget_surplus_id(&mut self, namespace: &str) -> bool {
        let ids = self.0.range(ID_PREFIX.to_owned()..);
        let ids = ids.take_while(|(key, _)| key.starts_with(ID_PREFIX));
        let ids = ids.filter(|(_, it)| it.namespace == namespace);
        let ids: Vec<_> = ids.filter_map(|(key, it)| Some((it.until?, key))).collect();
        let oldest = ids
            .iter()
            .min()
            .filter(|_| IDS_PER_NAMESPACE_MAX <= ids.len());
        let oldest = oldest.map(|(_, key)| (*key).clone());
        oldest.is_some_and(|key| self.0.remove(&key).is_some())
    }

    /// Whether the operator has asked for this topic, and has not seen it yet.
    pub fn is_creating(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|it| it.is_creating)
    }

    /// Records the ids of new topics, reserves the names of deleted ones, and ends reservations.
    pub fn settle(&mut self, existing: &Existing, wishes: &Wishes<'_>, now: Timestamp) {
        self.0.retain(|name, entry| {
            let wish = wishes
                .get(&(entry.namespace.as_str(), name.as_str()))
                .copied();
            if let Some(topic) = existing.topics.get(name) {
                // A topic with other settings was created by somebody else in the meantime.
                if entry.covers(topic) || entry.is_creating && wish == Some(true) {
                    entry.bind(topic.id);
                    return true;
                }
                entry.is_creating = false;
                if entry.id.is_none() {
                    return false;
                }
            } else if entry.id.is_none() && entry.until.is_none() {
                return true;
            }
            let until = *entry.until.get_or_insert(now + RESERVATION);
            now < until || wish.is_some()
        });
    }

    /// Records topics of the cluster's own namespace, so that their names are reserved later.
    /// Without room they are left out: they belong to this namespace anyway.
    pub fn add_own<'a>(&mut self, home: &str, topics: impl Iterator<Item = &'a Topic>) {
        let mut room = self.room();
        for topic in topics {
            let name = &*topic.name;
            let is_key = !name.starts_with("..");
            if is_key && !self.0.contains_key(name) && room.take(home, name) {
                self.0.insert(name.to_owned(), Entry::new(home));
            }
            if let Some(entry) = self.0.get_mut(name).filter(|it| it.namespace == home) {
                entry.bind(topic.id);
            }
        }
    }

    /// Notes that exactly these topics are being created, each for this namespace.
    pub fn set_creating(&mut self, creations: &BTreeMap<&str, &str>) {
        self.0.retain(|name, entry| {
            let ends = entry.is_creating && !creations.contains_key(name.as_str());
            entry.is_creating &= !ends;
            !ends || entry.id.is_some()
        });
        for (name, namespace) in creations {
            self.add_creating(name, namespace);
        }
    }

    /// Notes that one more topic is being created.
    pub fn add_creating(&mut self, name: &str, namespace: &str) {
        let is_new = !self.0.contains_key(name);
        let entry = self.0.entry(name.to_owned());
        let entry = entry.or_insert_with(|| Entry::new(namespace));
        entry.is_creating = is_new || !entry.is_grant();
    }

    /// Notes the id that the brokers gave to the topic of a recorded name.
    pub fn set_created(&mut self, name: &str, id: Uuid) {
        if let Some(entry) = self.0.get_mut(name) {
            entry.bind(id);
        }
    }

    /// The room for new names.
    pub fn room(&self) -> Room {
        let mut room = Room::default();
        for (name, namespace) in self.names() {
            room.add(namespace, name);
        }
        room
    }

    /// The merge patch for the data of a ConfigMap that holds `earlier`.
    pub fn changes_since(&self, earlier: &Self) -> Map<String, Value> {
        let names: BTreeSet<&String> = self.0.keys().chain(earlier.0.keys()).collect();
        let changed = names.into_iter().filter_map(|name| {
            let [present, earlier] = [self, earlier].map(|it| it.0.get(name));
            (present != earlier).then(|| (name.clone(), present.map(Entry::to_string).into()))
        });
        changed.collect()
    }
}

/// Counts the bytes that names take in the ConfigMap.
#[derive(Debug, Default)]
pub struct Room {
    bytes: usize,
    by_namespace: BTreeMap<String, usize>,
}

impl Room {
    /// Takes the room for a new name, if there is enough.
    pub fn take(&mut self, namespace: &str, name: &str) -> bool {
        let own = self.by_namespace.get(namespace).copied().unwrap_or(0);
        let more = Self::cost(namespace, name);
        let fits = own + more <= BYTES_PER_NAMESPACE_MAX && self.bytes + more <= BYTES_MAX;
        if fits {
            self.add(namespace, name);
        }
        fits
    }

    fn add(&mut self, namespace: &str, name: &str) {
        let bytes = Self::cost(namespace, name);
        self.bytes += bytes;
        *self.by_namespace.entry(namespace.to_owned()).or_default() += bytes;
    }

    fn cost(namespace: &str, name: &str) -> usize {
        name.len() + namespace.len() + WORDS_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_entry_is_written_as_it_is_read_and_fits_its_room() {
        let longest = "shop id=AAAAAAAAAAAAAAAAAAAABw creating until=2026-01-08T00:00:00Z";
        for text in ["shop", "shop creating", longest] {
            assert_eq!(Entry::parse(text).unwrap().to_string(), text);
        }
        assert!(longest.len() <= Room::cost("shop", ""));
    }

    #[test]
    fn only_a_grant_or_a_known_topic_counts_as_owned() {
        let data = json!({ "data": {
            "granted": "shop",
            "known": "shop id=a",
            "asked": "shop creating",
            "deleted": "shop id=a until=2026-01-08T00:00:00Z",
            "empty": "",
            "damaged": "shop i=a",
        }});
        let owners = Owners::read(Some(&data));
        let owned: Vec<_> = owners.namespaces().collect();
        assert_eq!(owned, [("granted", "shop"), ("known", "shop")]);
    }

    #[test]
    fn a_name_that_is_recreated_all_day_keeps_its_newest_ids() {
        let mut owners = Owners::default();
        let id = |nth| Uuid::from_u64_pair(1, nth);
        owners.add_creating("a", "shop");
        for nth in 0..=1_001 {
            let earlier = owners.clone();
            owners.set_created("a", id(nth));
            owners.keep_ids_of(&earlier, Timestamp::UNIX_EPOCH + Duration::from_secs(nth));
        }
        let owned = [0, 1, 1_001].map(|nth| owners.has_owned("shop", "a", id(nth)));
        assert_eq!(owned, [false, true, true]);
        assert!(!owners.has_owned("bank", "a", id(1)));
        assert!(owners.room().take("shop", "b"));
    }

    #[test]
    fn a_namespace_that_has_used_its_room_leaves_room_for_others() {
        let mut room = Room::default();
        let name = "a".repeat(249);
        let taken = (0..10_000).take_while(|_| room.take("shop", &name));
        assert!((900..1_000).contains(&taken.count()));
        assert!(room.take("bank", &name));
    }
}
