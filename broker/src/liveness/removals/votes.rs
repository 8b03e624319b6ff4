//! Decides who takes over the vote of a broker that leaves, and warns of a weak quorum. Pure.
//!
//! A vote is handed over in two changes: an observer becomes a voter, and the leaving broker stops
//! being one. The even number of voters in between tells a new controller which change is next.

use std::time::Duration;

use odradek_metadata::{Duty, MetadataImage};
use odradek_protocol::BrokerId;
use odradek_quorum::Member;

/// An observer gets a vote only if it has answered within this time.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(1);

/// An observer counts as stopped when it has not answered for this time.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The broker that gets the vote of a leaving broker.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Successor<'a> {
    /// This observer.
    Ready(&'a Member),
    /// An observer may still answer.
    Awaited,
    /// Nobody can take the vote, or the quorum has one vote too many.
    Nobody,
}

/// Chooses the successor of a leaving voter. This controller has been active for `active_for`.
pub(super) fn successor<'a>(
    members: &'a [Member],
    image: &MetadataImage,
    active_for: Duration,
) -> Successor<'a> {
    let voters = count(members);
    if 3 < voters && voters.is_multiple_of(2) {
        return Successor::Nobody;
    }
    let duty = |member: &Member| image.duty(BrokerId(member.key.node_id));
    let candidates = members.iter().filter(|member| {
        !member.is_voter
            && serves(member, image)
            && duty(member) != Duty::Leaving
            && member.last_contact.unwrap_or(active_for) < SILENCE_MAX
    });
    // A drained broker may be stopped soon, so it comes last.
    match candidates.min_by_key(|member| (!answers(member), duty(member))) {
        Some(member) if answers(member) => Successor::Ready(member),
        Some(_) => Successor::Awaited,
        None => Successor::Nobody,
    }
}

/// Whether the quorum should get the vote of a broker back whose removal was cancelled.
pub(super) fn lacks_voter(members: &[Member]) -> bool {
    let voters = count(members);
    voters < 3 || voters.is_multiple_of(2)
}

/// Whether the member has answered a moment ago. Only the leader of the quorum knows that.
pub(super) fn answers(member: &Member) -> bool {
    member.last_contact.is_some_and(|ago| ago < CONTACT_AGE_MAX)
}

/// Whether the member's node is active, and has the log directory with which it joined the quorum.
pub(crate) fn serves(member: &Member, image: &MetadataImage) -> bool {
    let id = BrokerId(member.key.node_id);
    if let Some(controller) = image.controllers.get(&id) {
        return !controller.fenced && controller.directory_id == member.key.directory_id;
    }
    image.brokers.get(&id).is_some_and(|broker| {
        let directories = &broker.directories;
        broker.is_active()
            && (directories.is_empty() || directories.contains(&member.key.directory_id))
    })
}

/// A warning with its remedy, if one more voter would let the cluster survive one more failure, or
/// if several brokers depend on a single voter.
pub(crate) fn warning(members: &[Member], image: &MetadataImage) -> Option<String> {
    let stays = |id: &&BrokerId| image.duty(**id) != Duty::Leaving;
    let problem = match count(members) {
        1 if 1 < image.brokers.keys().filter(stays).count() => {
            "only one voter, so the cluster does not survive its loss".to_owned()
        }
        2 => "only two voters, so the cluster does not survive the loss of either".to_owned(),
        even @ 4.. if even.is_multiple_of(2) => {
            format!(
                "{even} voters, and tolerates no more failures than {}",
                even - 1
            )
        }
        _ => return None,
    };
    Some(format!(
        "the metadata quorum has {problem}. To add a voter, start a broker with \
         process.roles=broker,controller and a listener for controllers, and run \
         kafka-metadata-quorum.sh add-controller with its configuration"
    ))
}

fn count(members: &[Member]) -> usize {
    members.iter().filter(|member| member.is_voter).count()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_metadata::{
        duty::{DRAINED, LEAVING},
        records::{ConfigRecord, RegisterBrokerRecord},
    };
    use odradek_quorum::ReplicaKey;
    use uuid::Uuid;

    use super::*;

    const DIRECTORY: Uuid = Uuid::from_u128(1);

    /// Members 1 to `all`, which have just answered. The first `voters` of them vote.
    fn members(voters: i32, all: i32) -> Vec<Member> {
        let member = |node_id| Member {
            key: ReplicaKey {
                node_id,
                directory_id: DIRECTORY,
            },
            address: bytes::Bytes::new(),
            is_voter: node_id <= voters,
            log_end: None,
            last_contact: Some(Duration::ZERO),
        };
        (1..=all).map(member).collect()
    }

    fn register(image: &mut MetadataImage, broker_id: i32, directory: Uuid, fenced: bool) {
        let broker = RegisterBrokerRecord {
            broker_id,
            fenced,
            directories: vec![directory],
            ..Default::default()
        };
        image.apply(broker.into(), 1).unwrap();
    }

    /// Brokers 1 to `brokers`. `duties` has the keys that are true.
    fn image(brokers: i32, duties: &[(i32, &str)]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for id in 1..=brokers {
            register(&mut image, id, DIRECTORY, false);
        }
        for (id, key) in duties {
            let configured = ConfigRecord {
                resource_type: 4,
                resource_name: id.to_string(),
                key: (*key).to_owned(),
                value: Some("true".to_owned()),
            };
            image.apply(configured.into(), 1).unwrap();
        }
        image
    }

    fn chosen(members: &[Member], image: &MetadataImage) -> Option<i32> {
        match successor(members, image, Duration::ZERO) {
            Successor::Ready(member) => Some(member.key.node_id),
            Successor::Awaited => panic!("every member has answered"),
            Successor::Nobody => None,
        }
    }

    #[test]
    fn an_observer_takes_the_vote_unless_the_quorum_has_one_too_many() {
        let image = image(7, &[(1, LEAVING)]);
        let successors = [2, 3, 4, 5, 6].map(|voters| chosen(&members(voters, 7), &image));
        assert_eq!(successors, [Some(3), Some(4), None, Some(6), None]);
        assert_eq!(chosen(&members(3, 3), &image), None);
    }

    #[test]
    fn only_a_broker_that_serves_and_stays_takes_a_vote() {
        let mut image = image(8, &[(4, LEAVING), (7, DRAINED)]);
        register(&mut image, 5, DIRECTORY, true);
        register(&mut image, 6, Uuid::from_u128(2), false);
        assert_eq!(chosen(&members(3, 6), &image), None);
        assert_eq!(chosen(&members(3, 7), &image), Some(7));
        assert_eq!(chosen(&members(3, 8), &image), Some(8));
    }

    #[test]
    fn a_new_controller_waits_some_seconds_for_the_answer_of_an_observer() {
        let mut members = members(3, 4);
        let image = image(4, &[]);
        members[3].last_contact = None;
        let after = |time| successor(&members, &image, time);
        assert_eq!(after(Duration::ZERO), Successor::Awaited);
        assert_eq!(after(SILENCE_MAX), Successor::Nobody);
    }

    #[test]
    fn a_cancelled_removal_never_makes_a_good_quorum_even() {
        let lacks = [1, 2, 3, 4, 5].map(|voters| lacks_voter(&members(voters, 6)));
        assert_eq!(lacks, [true, true, false, true, false]);
    }

    #[test]
    fn a_weak_quorum_is_reported_with_the_remedy() {
        let told = |voters, brokers| warning(&members(voters, brokers), &image(brokers, &[]));
        assert_eq!([told(1, 1), told(3, 4), told(5, 5)], [None, None, None]);
        for (voters, text) in [(1, "one voter"), (2, "two voters"), (4, "4 voters")] {
            let told = told(voters, 5).unwrap();
            assert!(
                told.contains(text) && told.contains("add-controller"),
                "{told}"
            );
        }
    }
}
