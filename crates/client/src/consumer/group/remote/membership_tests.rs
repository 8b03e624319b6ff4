#![allow(clippy::unwrap_used)]

use super::*;

const TOPIC: Uuid = Uuid::from_u128(7);
const INTERVAL: Duration = Duration::from_secs(5);

/// A membership with its clock.
struct Scene {
    member: Membership,
    now: Instant,
}

fn partitions(numbers: &[i32]) -> Partitions {
    numbers.iter().map(|number| (TOPIC, *number)).collect()
}

fn topics() -> Topics {
    Topics {
        names: ["t".to_owned()].into(),
        ..Topics::default()
    }
}

fn complete(epoch: i32, owned: &[i32]) -> Heartbeat {
    Heartbeat::Stay {
        epoch,
        topics: Some(topics()),
        owned: Some(partitions(owned)),
    }
}

fn short(epoch: i32, owned: Option<&[i32]>) -> Heartbeat {
    Heartbeat::Stay {
        epoch,
        topics: None,
        owned: owned.map(partitions),
    }
}

impl Scene {
    /// The first heartbeat is in flight.
    fn joining() -> Self {
        let backoff = Backoff {
            first: Duration::from_millis(100),
            max: Duration::from_secs(1),
        };
        let now = Instant::now();
        let random = fastrand::Rng::with_seed(1);
        let mut member = Membership::new(Duration::from_mins(1), backoff, random, now);
        member.subscribe(topics());
        assert_eq!(member.tick(now), None, "a member joins at its first poll");
        member.polled(now);
        assert_eq!(member.tick(now), Some(complete(0, &[])));
        Self { member, now }
    }

    /// The heartbeat that reports the first assignment is in flight.
    fn owning(numbers: &[i32]) -> Self {
        let mut scene = Self::joining();
        scene.reply(1, Some(numbers));
        scene.poll();
        assert_eq!(scene.tick(), Some(short(1, Some(numbers))));
        scene
    }

    fn reply(&mut self, epoch: i32, assigned: Option<&[i32]>) {
        let reply = Reply {
            epoch,
            interval: INTERVAL,
            assignment: assigned.map(partitions),
        };
        assert!(self.member.heard(Ok(reply), self.now).is_none());
    }

    fn refuse(&mut self, code: ErrorCode) -> Option<Error> {
        let error = Error::check("heartbeat", code, None).unwrap_err();
        self.member.heard(Err(error), self.now)
    }

    fn poll(&mut self) -> Notice {
        self.member.reconcile(|_| Some("t".into()));
        let (number, notice) = self.member.notice();
        let notice = notice.unwrap().clone();
        self.member.polled(self.now);
        self.member.done(number);
        notice
    }

    fn tick(&mut self) -> Option<Heartbeat> {
        self.member.reconcile(|_| Some("t".into()));
        self.member.tick(self.now)
    }

    fn later(&mut self) -> Option<Heartbeat> {
        self.now += INTERVAL;
        self.tick()
    }
}

#[test]
fn a_settled_member_sends_only_its_epoch() {
    let mut scene = Scene::owning(&[0]);
    scene.reply(2, None);
    assert_eq!(scene.tick(), None);
    assert_eq!(scene.later(), Some(short(2, None)));
}

#[test]
fn a_revoked_partition_is_reported_until_the_poll_has_given_it_up() {
    let mut scene = Scene::owning(&[0, 1]);
    scene.reply(1, Some(&[0]));
    assert_eq!(scene.later(), Some(short(1, Some(&[0, 1]))));
    scene.poll();
    scene.reply(1, None);
    assert_eq!(scene.tick(), Some(short(1, Some(&[0]))));
}

#[test]
fn a_partition_that_the_poll_is_about_to_read_counts_as_owned() {
    let mut scene = Scene::owning(&[0]);
    scene.reply(2, Some(&[0, 1]));
    scene.later();
    scene.reply(2, Some(&[0]));
    assert_eq!(scene.later(), Some(short(2, Some(&[0, 1]))));
}

#[test]
fn an_assignment_waits_for_the_name_of_its_topic() {
    let mut scene = Scene::joining();
    scene.reply(1, Some(&[3]));
    assert!(!scene.member.reconcile(|_| None));
    assert!(scene.member.notice().1.is_none());
    let expected = BTreeSet::from([TopicPartition::new("t", 3)]);
    assert!(matches!(scene.poll(), Notice::Assigned(it) if it == expected));
}

#[test]
fn without_a_coordinator_heartbeats_pause_and_are_complete() {
    let mut scene = Scene::owning(&[0]);
    for _ in 0..5 {
        assert!(scene.refuse(ErrorCode::CoordinatorNotAvailable).is_none());
        scene.member.doubt();
        assert_eq!(scene.tick(), None);
        assert!(Some(scene.now) < scene.member.wake_at());
        assert_eq!(scene.later(), Some(complete(1, &[0])));
    }
}

#[test]
fn a_removed_member_joins_after_the_poll_has_lost_its_partitions() {
    let mut scene = Scene::owning(&[0]);
    scene.refuse(ErrorCode::FencedMemberEpoch);
    assert_eq!((scene.later(), scene.member.epoch()), (None, None));
    assert!(matches!(scene.poll(), Notice::Prepare { lost: true, .. }));
    assert_eq!(scene.tick(), Some(complete(0, &[])));
}

#[test]
fn a_member_that_does_not_poll_leaves_and_ignores_late_replies() {
    let mut scene = Scene::owning(&[0]);
    scene.now += Duration::from_mins(1);
    assert_eq!(scene.tick(), None);
    assert!(matches!(scene.poll(), Notice::Prepare { lost: true, .. }));
    assert_eq!(scene.tick(), None);
    scene.reply(2, Some(&[0, 1]));
    assert_eq!(scene.tick(), Some(Heartbeat::Leave));
    scene.reply(-1, None);
    assert_eq!(scene.tick(), Some(complete(0, &[])));
}

#[test]
fn a_refused_join_reaches_the_application_and_a_fenced_instance_stays_out() {
    let mut scene = Scene::joining();
    assert!(scene.refuse(ErrorCode::GroupIdNotFound).is_some());
    assert_eq!(scene.later(), Some(complete(0, &[])));
    scene.refuse(ErrorCode::FencedInstanceId);
    for _ in 0..2 {
        assert!(matches!(
            scene.poll(),
            Notice::Failed { is_final: true, .. }
        ));
        assert_eq!(scene.later(), None);
    }
}
