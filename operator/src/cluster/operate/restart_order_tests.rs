use super::*;

/// Three brokers with their pods, all of them ready and without the new settings.
fn pods() -> Vec<BrokerPod> {
    let pod = |id| BrokerPod {
        name: format!("demo-broker-{id}"),
        ready: true,
        ..BrokerPod::default()
    };
    (0..3).map(pod).collect()
}

fn round<'a>(pods: &'a [BrokerPod], outdated: &[usize]) -> Round<'a> {
    let broker = |(id, pod): (usize, &'a BrokerPod)| Broker {
        id,
        name: pod.name.clone(),
        pod: Some(pod),
        is_outdated: outdated.contains(&id),
        is_canary: false,
        is_drained: false,
    };
    Round {
        brokers: pods.iter().enumerate().map(broker).collect(),
        is_prepared: true,
    }
}

/// The broker that restarts next; `None` while something has to happen first.
fn next(round: &Round<'_>, controller: Option<usize>) -> Option<usize> {
    match round.next(controller) {
        Next::Restart(broker) => Some(broker.id),
        Next::Wait(_) | Next::GiveBack(_) => None,
    }
}

#[test]
fn brokers_go_in_their_order_and_the_controller_last() {
    let pods = pods();
    assert_eq!(next(&round(&pods, &[0, 1, 2]), Some(0)), Some(1));
    assert_eq!(next(&round(&pods, &[0, 2]), Some(0)), Some(2));
    assert_eq!(next(&round(&pods, &[0]), Some(0)), Some(0));
    assert_eq!(next(&round(&pods, &[0, 1, 2]), None), Some(0));
}

#[test]
fn a_broker_that_does_not_serve_goes_first() {
    let mut pods = pods();
    pods[2].ready = false;
    assert_eq!(next(&round(&pods, &[0, 1, 2]), Some(2)), Some(2));
}

#[test]
fn nobody_goes_while_another_broker_is_away() {
    let mut pods = pods();
    pods[1].ready = false;
    let starting = round(&pods, &[0, 2]);
    let expected = Next::Wait("waiting until demo-broker-1 is ready".to_owned());
    assert_eq!(starting.next(None), expected);
    // It was evicted, and its process has not ended yet.
    pods[1].terminating = true;
    assert_eq!(round(&pods, &[0, 1, 2]).next(None), expected);
    // Its successor does not exist yet.
    let mut missing = round(&pods, &[0, 2]);
    missing.brokers[1].pod = None;
    assert_eq!(missing.next(None), expected);
}

#[test]
fn nobody_goes_before_a_new_pod_would_get_the_new_settings() {
    let pods = pods();
    let mut round = round(&pods, &[0, 1, 2]);
    round.is_prepared = false;
    assert_eq!(next(&round, None), None);
}

#[test]
fn a_drained_broker_is_restarted_before_another_and_leads_again_before_the_next_goes() {
    let pods = pods();
    let mut drained = round(&pods, &[0, 1, 2]);
    drained.brokers[1].is_drained = true;
    assert_eq!(next(&drained, Some(1)), Some(1));
    drained.brokers[1].is_outdated = false;
    assert_eq!(drained.next(None), Next::GiveBack(&drained.brokers[1]));
    let mut starting = pods.clone();
    starting[1].ready = false;
    let mut drained = round(&starting, &[0, 2]);
    drained.brokers[1].is_drained = true;
    let expected = Next::Wait("waiting until demo-broker-1 is ready".to_owned());
    assert_eq!(drained.next(None), expected);
}
