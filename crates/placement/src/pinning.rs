//! The topic config `leader.racks`, and the definition of a partition's preferred leader.
//!
//! The controller, the planners and the operator all use this definition. Nothing reorders the
//! replicas when the config changes.

/// The racks that should lead a topic, the best one first. The default pins nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LeaderRacks<'a>(&'a str);

impl<'a> LeaderRacks<'a> {
    /// The key of the topic config.
    pub const KEY: &'static str = "leader.racks";

    /// Takes the value of the config: names, separated by commas.
    pub fn new(text: &'a str) -> Self {
        Self(text.trim())
    }

    /// The racks of a topic that may lack the config.
    pub fn of(value: Option<&'a impl AsRef<str>>) -> Self {
        value.map_or_else(Self::default, |it| Self::new(it.as_ref()))
    }

    /// Whether the topic is not pinned.
    pub const fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// Whether the list has this rack.
    pub fn contains(self, rack: Option<&str>) -> bool {
        self.rank(rack) != UNLISTED
    }

    /// The preferred leader: the first replica in the first listed rack that has one, or else the
    /// first replica of all.
    pub fn preferred<'r, T: Copy>(
        self,
        replicas: impl IntoIterator<Item = T>,
        rack_of: impl Fn(T) -> Option<&'r str>,
    ) -> Option<T> {
        let mut replicas = replicas.into_iter();
        if self.is_empty() {
            return replicas.next();
        }
        replicas.min_by_key(|it| self.rank(rack_of(*it)))
    }

    /// Swaps the preferred leader to the front.
    pub(crate) fn put_first<'r>(
        self,
        hosts: &mut [usize],
        rack_of: impl Fn(usize) -> Option<&'r str>,
    ) {
        if let Some(place) = self.preferred(0..hosts.len(), |place| rack_of(hosts[place])) {
            hosts.swap(0, place);
        }
    }

    /// The position of a rack in the list. All other racks share the last rank.
    pub(crate) fn rank(self, rack: Option<&str>) -> usize {
        let rack = rack.filter(|_| !self.is_empty());
        let place = rack.and_then(|rack| self.0.split(',').position(|it| it.trim() == rack));
        place.unwrap_or(UNLISTED)
    }

    /// The rank of a replica that shares its rack with so many `others`. A listed rack needs only
    /// one replica, so further ones have no priority.
    pub(crate) fn rank_beside(self, rack: Option<&str>, others: usize) -> usize {
        self.rank(rack.filter(|_| others == 0))
    }
}

const UNLISTED: usize = usize::MAX;
