use super::*;
use crate::{
    cluster::model::activity::Activity,
    crd::conditions::ConditionStatus::{False, True},
};

fn pod(name: &str, node: &str) -> BrokerPod {
    BrokerPod {
        name: name.to_owned(),
        node: Some(node.to_owned()),
        ..BrokerPod::default()
    }
}

fn serving(count: usize) -> Vec<BrokerPod> {
    let pod = BrokerPod {
        ready: true,
        ..BrokerPod::default()
    };
    vec![pod; count]
}

/// The status of each condition that kstatus reads, and the reason.
fn judged(
    outcome: &PassOutcome,
    ready: usize,
    reasons: &[Obstacle],
) -> ([ConditionStatus; 3], &'static str) {
    let findings = progress(outcome, &serving(ready), reasons, None).findings();
    let status = |type_| findings.iter().find(|it| it.type_ == type_).unwrap().status;
    (
        [READY, RECONCILING, STALLED].map(status),
        findings[0].reason.to_string().leak(),
    )
}

fn obstacle(reason: &'static str, passes: bool) -> Obstacle {
    Obstacle {
        reason,
        message: String::new(),
        passes,
    }
}

fn outcome(replicas: usize) -> PassOutcome {
    PassOutcome {
        replicas,
        ..PassOutcome::default()
    }
}

#[test]
fn a_cluster_is_ready_when_every_broker_is() {
    let waiting = ([False, True, False], "WaitingForBrokers");
    assert_eq!(
        judged(&outcome(1), 1, &[]),
        ([True, False, False], "AllBrokersReady")
    );
    assert_eq!(judged(&outcome(2), 1, &[]), waiting);
    assert_eq!(judged(&outcome(1), 0, &[]), waiting);
}

#[test]
fn of_the_reasons_why_brokers_do_not_serve_one_that_needs_a_person_is_told() {
    let mut reasons = vec![obstacle("WaitingForNodes", true)];
    assert_eq!(
        judged(&outcome(1), 0, &reasons),
        ([False, True, False], "WaitingForNodes")
    );
    reasons.push(obstacle("BrokersCannotStart", false));
    assert_eq!(
        judged(&outcome(1), 0, &reasons),
        ([False, False, True], "BrokersCannotStart")
    );
}

#[test]
fn an_obstacle_leaves_a_serving_cluster_ready_and_stalled() {
    let obstacles = [("Deleting", true), ("ScaleDownNotSupported", false)];
    let outcome = PassOutcome {
        obstacles: obstacles.map(|(it, passes)| obstacle(it, passes)).into(),
        ..outcome(1)
    };
    assert_eq!(
        judged(&outcome, 1, &[]),
        ([True, False, True], "ScaleDownNotSupported")
    );
}

#[test]
fn a_restart_for_new_settings_is_under_way_until_a_broker_cannot_start_with_them() {
    let outcome = PassOutcome {
        activity: Some(Activity::silent("Rolling", "1 of 2")),
        ..outcome(2)
    };
    let roll = |ready, reasons: &[Obstacle]| judged(&outcome, ready, reasons);
    let rolling = ([False, True, False], "Rolling");
    assert_eq!(roll(2, &[]), rolling);
    assert_eq!(roll(1, &[obstacle("WaitingForBrokers", true)]), rolling);
    assert_eq!(
        roll(1, &[obstacle("BrokersCannotStart", false)]),
        ([False, False, True], "BrokersCannotStart")
    );
}

#[test]
fn a_broker_that_leaves_does_not_make_up_for_one_that_is_pending() {
    let pods = [serving(3), vec![BrokerPod::default()]].concat();
    let progress = progress(&outcome(3), &pods, &[], None);
    assert!(
        matches!(progress, Progress::Underway { .. }),
        "{progress:?}"
    );
}

#[test]
fn a_temporary_obstacle_does_not_hide_a_broker_that_needs_a_person() {
    let outcome = PassOutcome {
        obstacles: vec![obstacle("ChangingConfig", true)],
        ..outcome(2)
    };
    assert_eq!(
        judged(&outcome, 1, &[obstacle("BrokersCannotStart", false)]),
        ([False, False, True], "BrokersCannotStart")
    );
}

#[test]
fn two_brokers_on_one_node_are_named() {
    let pods = [pod("a", "1"), pod("b", "2"), pod("c", "1")];
    let finding = spread(&pods);
    assert_eq!(finding.status, ConditionStatus::False);
    assert!(
        finding.message.starts_with("a and c run on node 1"),
        "{}",
        finding.message
    );
    assert_eq!(spread(&pods[..2]).status, ConditionStatus::True);
}

#[test]
fn the_same_findings_give_the_same_conditions_whatever_the_time() {
    let at = |time: &str| time.parse().unwrap();
    let findings = || progress(&outcome(1), &serving(1), &[], None).findings();
    let first = conditions(&[], findings(), Some(1), at("2026-01-01T00:00:00Z"));
    let second = conditions(&first, findings(), Some(1), at("2026-01-02T00:00:00Z"));
    assert_eq!(first, second);
    let other = progress(&outcome(2), &[], &[], None).findings();
    let third = conditions(&second, other, Some(1), at("2026-01-03T00:00:00Z"));
    assert_eq!(third[0].last_transition_time, "2026-01-03T00:00:00Z");
    assert_eq!(third[2].last_transition_time, "2026-01-01T00:00:00Z");
}
