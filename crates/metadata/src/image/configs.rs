//! Configs set explicitly, by resource. Defaults and `server.properties` are not here.

use std::sync::Arc;

use imbl::OrdMap;
use odradek_protocol::BrokerId;

/// The kind of resource that a config belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceKind {
    /// A topic, by name.
    Topic,
    /// A broker, by id in decimal; the empty name is the default of all brokers.
    Broker,
    /// A group, by id. The group need not exist.
    Group,
}

impl ResourceKind {
    /// Kafka's number for it, on the wire and in records.
    pub const fn code(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Broker => 4,
            Self::Group => 32,
        }
    }

    /// The kind with that number.
    pub const fn from_code(code: i8) -> Option<Self> {
        match code {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            32 => Some(Self::Group),
            _ => None,
        }
    }
}

/// One resource that can carry configs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// Topic, broker or group.
    pub kind: ResourceKind,
    /// Topic name, broker id or group id.
    pub name: Arc<str>,
}

impl ConfigResource {
    /// The resource of a topic.
    pub fn topic(name: impl Into<Arc<str>>) -> Self {
        Self {
            kind: ResourceKind::Topic,
            name: name.into(),
        }
    }

    /// The resource of a group.
    pub fn group(id: impl Into<Arc<str>>) -> Self {
        Self {
            kind: ResourceKind::Group,
            name: id.into(),
        }
    }

    /// The resource of the defaults of all brokers.
    pub fn all_brokers() -> Self {
        Self {
            kind: ResourceKind::Broker,
            name: "".into(),
        }
    }

    /// The resource of a broker.
    pub fn broker(id: BrokerId) -> Self {
        Self {
            kind: ResourceKind::Broker,
            name: id.to_string().into(),
        }
    }
}

/// The configs of one resource: key to value as text, sorted by key.
pub type ConfigMap = OrdMap<Arc<str>, Arc<str>>;

/// All explicitly set configs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConfigsImage {
    by_resource: OrdMap<ConfigResource, ConfigMap>,
}

impl ConfigsImage {
    /// The configs set on `resource`; empty when there are none.
    pub fn of(&self, resource: &ConfigResource) -> ConfigMap {
        self.by_resource.get(resource).cloned().unwrap_or_default()
    }

    /// The configs set on `resource`, if there are any.
    pub(crate) fn get(&self, resource: &ConfigResource) -> Option<&ConfigMap> {
        self.by_resource.get(resource)
    }

    /// The configs set on the topic `name`.
    pub fn of_topic(&self, name: &str) -> ConfigMap {
        self.of(&ConfigResource::topic(name))
    }

    /// The resources of one kind that have configs, sorted by name.
    pub fn of_kind(
        &self,
        kind: ResourceKind,
    ) -> impl Iterator<Item = (&ConfigResource, &ConfigMap)> {
        let name = "".into();
        let from_first = self.by_resource.range(ConfigResource { kind, name }..);
        from_first.take_while(move |(resource, _)| resource.kind == kind)
    }

    /// The configs of single brokers and the defaults of all brokers, if they are set.
    pub(crate) fn of_brokers(&self) -> impl Iterator<Item = &ConfigMap> {
        let brokers = self.of_kind(ResourceKind::Broker);
        brokers.map(|(_, configs)| configs)
    }

    /// The configs of single brokers, where there are any.
    pub(crate) fn of_single_brokers(&self) -> impl Iterator<Item = (BrokerId, &ConfigMap)> {
        let brokers = self.of_kind(ResourceKind::Broker);
        brokers.filter_map(|(resource, configs)| {
            Some((BrokerId(resource.name.parse().ok()?), configs))
        })
    }

    /// Every resource that has configs, with its configs.
    pub fn iter(&self) -> impl Iterator<Item = (&ConfigResource, &ConfigMap)> {
        self.by_resource.iter()
    }

    /// Sets a key, or removes it when `value` is absent.
    pub(crate) fn set(
        &mut self,
        resource: &ConfigResource,
        key: Arc<str>,
        value: Option<Arc<str>>,
    ) {
        let mut configs = self.of(resource);
        match value {
            Some(value) => configs.insert(key, value),
            None => configs.remove(&key),
        };
        if configs.is_empty() {
            self.by_resource.remove(resource);
        } else {
            self.by_resource.insert(resource.clone(), configs);
        }
    }

    pub(crate) fn remove(&mut self, resource: &ConfigResource) {
        self.by_resource.remove(resource);
    }

    /// The resources whose configs differ from `older`.
    pub fn changed_since(&self, older: &Self) -> Vec<ConfigResource> {
        use imbl::ordmap::DiffItem;
        older
            .by_resource
            .diff(&self.by_resource)
            .map(|item| match item {
                DiffItem::Add(resource, _)
                | DiffItem::Remove(resource, _)
                | DiffItem::Update {
                    new: (resource, _), ..
                } => resource.clone(),
            })
            .collect()
    }
}
