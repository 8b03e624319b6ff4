//! The leaders to which this broker has just lost its connection as a follower.
//!
//! Clients lose their connections at the same moment, and ask for the new leaders. This broker
//! helps the clients in two ways (docs/design/replication.md#metadata-responses-during-a-failover):
//! it delays the Metadata response until the election is over, and the response still lists the
//! failed broker.

use std::{collections::BTreeMap, time::Duration};

use odradek_protocol::BrokerId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// How long Metadata responses list a lost leader. librdkafka asks for new leaders once a second.
const LISTED_FOR: Duration = Duration::from_secs(2);

/// A leader that fails again within this time after its return is not listed. librdkafka doubles
/// its pause between connections to a listed broker, up to 10 s. It resets the pause 10 s later.
const STABLE_AFTER: Duration = Duration::from_secs(20);

/// The last change of the connection to each leader.
#[derive(Debug, Default)]
pub(crate) struct LostLeaders(Mutex<BTreeMap<BrokerId, Contact>>);

#[derive(Debug, Clone, Copy)]
enum Contact {
    Lost { at: Instant, was_stable: bool },
    Back { at: Instant },
}

impl LostLeaders {
    /// Notes that a fetch from `leader` has failed.
    pub(super) fn lose(&self, leader: BrokerId, now: Instant) {
        let mut contacts = self.0.lock();
        let was_stable = match contacts.get(&leader) {
            Some(Contact::Lost { .. }) => return,
            Some(Contact::Back { at }) => *at + STABLE_AFTER <= now,
            None => true,
        };
        contacts.insert(
            leader,
            Contact::Lost {
                at: now,
                was_stable,
            },
        );
    }

    /// Notes that `leader` has answered a fetch or a probe.
    pub(crate) fn find(&self, leader: BrokerId, now: Instant) {
        if let Some(contact @ Contact::Lost { .. }) = self.0.lock().get_mut(&leader) {
            *contact = Contact::Back { at: now };
        }
    }

    /// The leaders that have not answered since their loss, each with the time of the loss.
    pub(crate) fn lost(&self) -> Vec<(BrokerId, Instant)> {
        let contacts = self.0.lock();
        let lost = contacts.iter().filter_map(|(id, contact)| match contact {
            Contact::Lost { at, .. } => Some((*id, *at)),
            Contact::Back { .. } => None,
        });
        lost.collect()
    }

    /// The leaders that clients get in their list of brokers, even if they are fenced.
    pub(crate) fn listed(&self, now: Instant) -> Vec<BrokerId> {
        let contacts = self.0.lock();
        let listed = contacts.iter().filter(|(_, contact)| match contact {
            Contact::Lost { at, was_stable } => *was_stable && now < *at + LISTED_FOR,
            Contact::Back { .. } => false,
        });
        listed.map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: BrokerId = BrokerId(2);

    #[test]
    fn more_failed_fetches_prolong_neither_the_wait_nor_the_listing() {
        let lost = LostLeaders::default();
        let now = Instant::now();
        lost.lose(LEADER, now);
        lost.lose(LEADER, now + LISTED_FOR / 4);
        assert_eq!(lost.lost(), [(LEADER, now)]);
        assert_eq!(lost.listed(now + LISTED_FOR / 2), [LEADER]);
        assert_eq!(lost.listed(now + LISTED_FOR), []);
    }

    #[test]
    fn a_leader_that_fails_soon_after_its_return_is_awaited_but_not_listed() {
        let lost = LostLeaders::default();
        let mut now = Instant::now();
        lost.lose(LEADER, now);
        for (served, expected) in [(STABLE_AFTER / 2, 0), (STABLE_AFTER, 1)] {
            lost.find(LEADER, now);
            assert_eq!(lost.lost(), []);
            now += served;
            lost.lose(LEADER, now);
            assert_eq!(lost.lost().len(), 1);
            assert_eq!(lost.listed(now).len(), expected);
        }
    }
}
