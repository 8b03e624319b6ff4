#![allow(clippy::unwrap_used)]
use std::time::Duration;

use super::{
    test_support::{A, REBALANCE, SESSION, World, beat},
    *,
};
use crate::{
    assign::Partitions,
    group::{Claim, GroupError, OffsetsAge},
    history::RebalanceOutcome,
};

/// The epoch and the partition numbers of the answer.
fn got(world: &mut World, request: Heartbeat) -> (i32, Vec<i32>) {
    let answer = world.send(request).unwrap();
    (
        answer.epoch,
        answer.assignment.unwrap().iter().map(|it| it.1).collect(),
    )
}

fn refusal(world: &mut World, request: Heartbeat) -> String {
    format!("{:?}", world.send(request).unwrap_err())
}

/// `x` has all partitions in epoch 2, and must give two of them to `y`.
fn rebalancing() -> World {
    let mut world = World::new(Kind::Consumer);
    assert_eq!(got(&mut world, beat("x", 0, &[])), (2, vec![0, 1, 2, 3]));
    assert_eq!(got(&mut world, beat("y", 0, &[])), (3, vec![]));
    assert_eq!(
        got(&mut world, beat("x", 2, &[0, 1, 2, 3])),
        (2, vec![0, 1])
    );
    world
}

#[test]
fn a_partition_moves_only_after_its_owner_has_let_go() {
    let mut world = rebalancing();
    let waiting = world.send(beat("y", 3, &[])).unwrap();
    assert_eq!(waiting.assignment, Some(Partitions::new()));
    assert_eq!(waiting.interval, Duration::from_secs(2));
    assert_eq!(world.group.state_name(), "Reconciling");
    assert_eq!(got(&mut world, beat("x", 2, &[0, 1])), (3, vec![0, 1]));
    assert_eq!(got(&mut world, beat("y", 3, &[])), (3, vec![2, 3]));
    let last = world.history.last().unwrap();
    assert_eq!(
        (&*last.reason, last.outcome),
        ("member y joined", RebalanceOutcome::Stable)
    );
}

#[test]
fn the_previous_epoch_passes_only_with_partitions_that_the_member_still_has() {
    let mut world = rebalancing();
    for _lost in 0..3 {
        assert_eq!(got(&mut world, beat("x", 2, &[0, 1])), (3, vec![0, 1]));
    }
    for wrong in [beat("x", 2, &[0, 3]), beat("x", 1, &[]), beat("x", 4, &[])] {
        assert_eq!(refusal(&mut world, wrong), "FencedEpoch");
    }
    assert_eq!(refusal(&mut world, beat("z", 3, &[])), "UnknownMember");
}

#[test]
fn an_old_epoch_commits_only_partitions_that_the_member_has_held_since() {
    let mut world = rebalancing();
    let may_commit = |world: &World, generation, index| {
        let claim = Claim {
            member_id: "x",
            instance_id: None,
            generation,
        };
        world
            .group
            .validate_commit(claim, [(A, index)].into_iter())
            .is_ok()
    };
    assert!(may_commit(&world, 2, 3));
    got(&mut world, beat("x", 2, &[0, 1]));
    assert!(may_commit(&world, 2, 0) && !may_commit(&world, 2, 3));
    world.send(beat("y", LEAVE, &[])).unwrap();
    assert_eq!(
        got(&mut world, beat("x", 3, &[0, 1])),
        (4, vec![0, 1, 2, 3])
    );
    world.fail_over(|| true);
    assert!(may_commit(&world, 2, 0) && may_commit(&world, 4, 3));
    assert!(!may_commit(&world, 3, 3) && !may_commit(&world, 5, 0) && !may_commit(&world, -1, 0));
}

#[test]
fn a_member_that_keeps_its_partitions_is_removed_after_its_rebalance_timeout() {
    let mut world = rebalancing();
    world.wait(REBALANCE / 2);
    got(&mut world, beat("x", 2, &[0, 1, 2, 3]));
    got(&mut world, beat("y", 3, &[]));
    world.wait(REBALANCE / 2);
    assert_eq!(got(&mut world, beat("y", 3, &[])), (4, vec![0, 1, 2, 3]));
    assert!(
        world
            .history
            .last()
            .unwrap()
            .reason
            .contains("give up partitions within 60000 ms")
    );
    world.wait(SESSION);
    world.store();
    assert_eq!(world.group.offsets_age(), OffsetsAge::SinceEmpty(7));
}

#[test]
fn a_static_member_comes_back_without_a_rebalance() {
    let mut world = World::new(Kind::Consumer);
    let fixed = |id, epoch| Heartbeat {
        instance_id: Some("i".to_owned()),
        ..beat(id, epoch, &[])
    };
    let first = got(&mut world, fixed("x", 0));
    assert_eq!(refusal(&mut world, fixed("y", 0)), "UnreleasedInstance");
    assert_eq!(world.send(fixed("x", AWAY)).unwrap().epoch, AWAY);
    assert_eq!(got(&mut world, fixed("y", 0)), first);
    assert_eq!(refusal(&mut world, fixed("x", 2)), "FencedInstance");
}

#[test]
fn a_failed_write_undoes_its_changes_and_those_behind_it() {
    let mut world = rebalancing();
    let before = world.group.state.clone();
    for request in [beat("x", LEAVE, &[]), beat("z", 0, &[])] {
        world.on(|group, cx| group.heartbeat(request, cx)).unwrap();
    }
    assert_eq!(world.group.unstored(), Some(Unstored::UntilNextWrite));
    world.end_write(false);
    assert_eq!(
        (&world.group.state, world.group.unstored()),
        (&before, None)
    );
    world.wait(SESSION);
    assert!(
        world.group.is_empty(),
        "the restored member has a session again"
    );
}

#[test]
fn members_with_one_pattern_get_only_the_topics_that_each_may_describe() {
    let mut world = World::new(Kind::Consumer);
    world.add_partition("secret");
    let matching = |id, epoch| {
        let names = ["a", "secret"].map(Arc::<str>::from).into_iter();
        let (visible, hidden) = names.partition(|it| id == "x" || **it == *"a");
        Heartbeat {
            topics: None,
            pattern: Some(".*".to_owned()),
            matches: Some(Matches {
                pattern: ".*".to_owned(),
                applied_index: 5,
                visible,
                hidden,
            }),
            ..beat(id, epoch, &[])
        }
    };
    assert_eq!(got(&mut world, matching("x", 0)).1.len(), 5);
    let (epoch, _) = got(&mut world, matching("y", 0));
    assert_eq!(got(&mut world, matching("y", epoch)).0, epoch);
    assert!(world.group.is_subscribed_to("secret"));
    world.send(beat("x", LEAVE, &[])).unwrap();
    world.fail_over(|| true);
    assert!(world.group.outdated_pattern("y", 5).is_some());
    assert_eq!(got(&mut world, matching("y", epoch)).1, [0, 1, 2, 3]);
    assert!(!world.group.is_subscribed_to("secret"));
}

#[test]
fn a_full_group_and_bad_requests_change_nothing() {
    let mut world = World::new(Kind::Consumer);
    for number in 0..20 {
        got(&mut world, beat(&number.to_string(), 0, &[]));
    }
    let before = world.group.state.clone();
    assert_eq!(refusal(&mut world, beat("x", 0, &[])), "Full");
    for bad in [
        beat("", 0, &[]),
        beat(&"x".repeat(1025), 0, &[]),
        beat("1", 0, &[1]),
        beat("1", AWAY, &[]),
        beat("1", -3, &[]),
        Heartbeat {
            topics: None,
            ..beat("1", 0, &[])
        },
    ] {
        assert!(refusal(&mut world, bad).starts_with("InvalidRequest"));
    }
    assert_eq!(world.group.state, before);
}

#[test]
fn a_share_group_assigns_only_ready_partitions_and_admits_nobody_during_a_reset() {
    let mut world = World::new(Kind::Share);
    assert_eq!(got(&mut world, beat("x", 0, &[])), (2, vec![]));
    let claimed = world.group.claim_unready().unwrap();
    assert!(world.group.claim_unready().is_none());
    world.on(|group, cx| group.mark(&claimed.partitions[..3], true, cx));
    drop(claimed);
    assert_eq!(got(&mut world, beat("x", 2, &[])), (3, vec![0, 1, 2]));
    world.fail_over(|| true);
    assert_eq!(world.group.claim_unready().unwrap().partitions, [(A, 3)]);
    let reset = |world: &mut World| world.on(|group, cx| group.claim_to_change(vec![(A, 0)], cx));
    assert!(matches!(reset(&mut world), Err(GroupError::NotEmpty)));
    world.send(beat("x", LEAVE, &[])).unwrap();
    let _claimed = reset(&mut world).unwrap();
    assert_eq!(refusal(&mut world, beat("x", 0, &[])), "Busy");
}

#[test]
fn writes_that_keep_failing_keep_no_dead_member_alive() {
    let mut world = rebalancing();
    for _ in 0..10 {
        world
            .on(|group, cx| group.heartbeat(beat("z", 0, &[]), cx))
            .unwrap();
        world.end_write(false);
        world.wait(SESSION / 9);
        world.store();
    }
    assert!(world.group.is_empty());
}

#[test]
fn a_member_on_a_new_connection_gets_its_assignment_again() {
    let mut world = rebalancing();
    for (connection, is_sent) in [(0, false), (1, true), (1, false)] {
        let silent = Heartbeat {
            member_id: "x".into(),
            epoch: 2,
            connection,
            ..Heartbeat::default()
        };
        assert_eq!(world.send(silent).unwrap().assignment.is_some(), is_sent);
    }
}

#[test]
fn a_removed_classic_member_cannot_come_back_with_its_partitions() {
    let joined = rebalancing().rejoin("gone", &[(A, 0)].into());
    assert!(matches!(joined, Err(GroupError::UnknownMember)));
}

#[test]
fn the_log_of_a_large_group_has_every_change() {
    let mut world = World::new(Kind::Consumer);
    let joins = (0..200).map(|member| (member, JOIN));
    for (member, epoch) in joins.chain((0..150).map(|member| (member * 7 % 200, LEAVE))) {
        world.on(|group, cx| {
            cx.members_max = 200;
            group
                .heartbeat(beat(&member.to_string(), epoch, &[]), cx)
                .unwrap();
        });
        world.store();
    }
    let before = world.group.state.clone();
    world.fail_over(|| false);
    assert!(world.group.state.members.iter().eq(&before.members));
}
