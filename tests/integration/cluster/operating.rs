//! Brokers that are cordoned, drained and removed through the admin port, and by `odradek broker`.

mod procedures;

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{broker::Broker, http, wait};
use rustix::process::Signal;
use serde_json::Value;

use super::{
    Cluster, catch_up,
    followers::{self, FOLLOWER},
    records::{Load, check_all_are_there},
};
use crate::cli::said_by;

/// Sends a change to `asked`, which must accept it. Returns the response.
fn change(asked: &Broker, broker: i32, verb: &str) -> Value {
    let path = format!("/v1/brokers/{broker}/{verb}");
    let (status, body) = http::post(asked.admin_port(), &path).unwrap();
    assert_eq!(status, 200, "{verb} {broker}: {body}");
    serde_json::from_str(&body).unwrap()
}

/// Why `asked` refuses a change.
fn refusal(asked: &Broker, broker: i32, verb: &str) -> String {
    let path = format!("/v1/brokers/{broker}/{verb}");
    let (status, body) = http::post(asked.admin_port(), &path).unwrap();
    assert_eq!(status, 409, "{verb} {broker}: {body}");
    body
}

/// The state of a broker as `asked` reports it; `None` if there is no broker with that id.
fn state(asked: &Broker, broker: i32) -> Option<Value> {
    let answer = http::get(asked.admin_port(), &format!("/v1/brokers/{broker}"));
    let (status, body) = answer.ok().filter(|(status, _)| *status != 404)?;
    assert_eq!(status, 200, "{body}");
    Some(serde_json::from_str(&body).unwrap())
}

/// Waits until `asked` says that nothing is left to be done.
fn wait_until_done(asked: &Broker, broker: i32) -> Value {
    let mut last = Value::Null;
    let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        wait::until("the broker is done", || {
            last = state(asked, broker)?;
            (last["is_done"] == true).then(|| last.clone())
        })
    }));
    done.unwrap_or_else(|_| panic!("{last}"))
}

pub(super) async fn create(cluster: &Cluster, name: &str, replicas: &[i32]) {
    let topic = NewTopic {
        assignments: vec![replicas.to_vec()],
        ..NewTopic::new(name)
    };
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
    cluster.wait_for_new_topic(name, replicas.len()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_broker_leads_nothing_and_every_broker_knows_why_if_it_does() {
    let cluster = Cluster::start();
    cluster.create_topic("led").await;
    create(&cluster, "alone", &[2]).await;
    let load = Load::start(cluster.producer(), "led");
    load.wait_for_more(20);
    for (asked, drained) in [(1, 2), (2, 3), (3, 1)] {
        let answer = change(cluster.broker(asked), drained, "drain");
        assert_eq!(answer["duty"], "drained");
        let led = cluster.topic_on(asked, "led").await;
        assert!(led.partitions[&0].leader.is_some_and(|it| it != drained));
        let left = answer["left"].as_array().unwrap();
        if drained == 2 {
            assert_eq!(left[0]["partition"], "alone-0");
            assert_eq!(
                (&left[0]["passes"], &answer["is_done"]),
                (&false.into(), &true.into())
            );
        } else {
            assert!(left.is_empty(), "{answer}");
        }
        load.wait_for_more(20);
        let answer = change(cluster.broker(drained), drained, "undrain");
        assert_eq!(answer["duty"], "full");
    }
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(cluster.leader("led").await), "led", count);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_can_never_come_true_is_refused_and_changes_nothing() {
    let cluster = Cluster::start();
    cluster.create_topic("everywhere").await;
    let asked = cluster.broker(2);
    let reason = refusal(asked, 3, "remove");
    assert!(
        reason.contains("everywhere-0") && reason.contains("add a broker"),
        "{reason}"
    );
    assert_eq!(change(asked, 1, "cordon")["duty"], "cordoned");
    change(asked, 1, "drain");
    change(asked, 2, "drain");
    let reason = refusal(asked, 3, "drain");
    assert!(reason.contains("undrain another broker"), "{reason}");
    assert_eq!(state(cluster.broker(3), 3).unwrap()["duty"], "full");

    let (status, _) = http::post(asked.admin_port(), "/v1/brokers/9/drain").unwrap();
    assert_eq!(status, 404);
    let (status, _) = http::post(asked.admin_port(), "/v1/brokers/3/delete").unwrap();
    assert_eq!(status, 404);
}

/// The asked broker and the controller die during the removal, which continues by itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_broker_leaves_under_load_whoever_is_killed_meanwhile() {
    let (mut cluster, follower) = followers::start();
    for (name, replicas) in [("moved", [3, 1]), ("other", [2, 3]), ("stays", [1, 2])] {
        create(&cluster, name, &replicas).await;
    }
    let load = Load::start(cluster.producer(), "moved");
    load.wait_for_more(50);
    let answer = change(cluster.broker(2), 3, "remove");
    assert_eq!(answer["duty"], "leaving");
    // Perhaps the controller, too.
    cluster.broker_mut(2).kill();
    load.wait_for_more(20);
    cluster.broker_mut(2).start_again();
    // A broker that has not heard of the removal says that nothing is left to be done.
    catch_up(&follower);
    let done = wait_until_done(&follower, 3);
    assert_eq!(
        (&done["replicas"], &done["is_voter"]),
        (&0.into(), &false.into())
    );
    load.wait_for_more(20);

    cluster.broker_mut(3).stop();
    wait::until("the broker is forgotten", || {
        state(&follower, 3).is_none().then_some(())
    });
    load.wait_for_more(20);
    let (count, _) = load.end().await;
    let moved = cluster.topic("moved").await.partitions[&0].clone();
    assert!(
        !moved.replicas.contains(&3) && moved.isr.len() == 2,
        "{moved:?}"
    );
    check_all_are_there(cluster.broker(1), "moved", count);
    assert!(state(&follower, FOLLOWER).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn unregistered_brokers_answer_clients_stop_at_once_and_come_back_cordoned() {
    let (mut cluster, mut follower) = followers::start();
    let admin = followers::admin_of(cluster.broker(1));
    for (id, leaving) in [(3, cluster.broker(3)), (FOLLOWER, &follower)] {
        wait_until_done(cluster.broker(1), id);
        change(cluster.broker(1), id, "remove");
        for asked in [1, 2] {
            wait::until("the broker has no vote", || {
                (state(cluster.broker(asked), id)?["is_voter"] == false).then_some(())
            });
        }
        admin.unregister_broker(id).await.unwrap();
        wait::until("the broker knows that it is unregistered", || {
            state(leaving, id).is_none().then_some(())
        });
        followers::create_on(leaving, &format!("through-{id}"), &[1, 2]).await;
    }
    for leaving in [cluster.broker_mut(3), &mut follower] {
        assert!(leaving.stop().success());
        assert!(!leaving.printed().contains("no controller has moved"));
    }
    wait::until("the quorum forgets the former voter", || {
        followers::lag(cluster.broker(1), 3).is_none().then_some(())
    });
    follower.start_again();
    assert_eq!(state(&follower, FOLLOWER).unwrap()["duty"], "cordoned");
    assert_eq!(change(&follower, FOLLOWER, "undrain")["duty"], "full");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_stays_after_all_gets_its_vote_back() {
    let cluster = Cluster::start();
    create(&cluster, "elsewhere", &[1, 2]).await;
    change(cluster.broker(1), 3, "remove");
    wait_until_done(cluster.broker(1), 3);
    change(cluster.broker(2), 3, "undrain");
    wait::until("the broker votes again", || {
        let state = state(cluster.broker(1), 3)?;
        (state["is_voter"] == true && state["duty"] == "full").then_some(())
    });
    cluster.create_topic("everywhere").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_has_not_heard_of_a_drain_ends_it_all_the_same() {
    let (cluster, follower) = followers::start();
    for asked in [cluster.broker(1), &follower] {
        wait::until("broker 3 is known", || state(asked, 3));
    }
    // In each round, the request and the news of the drain reach the follower together.
    for _ in 0..5 {
        follower.signal(Signal::STOP);
        for verb in ["cordon", "undrain", "drain"] {
            change(cluster.broker(1), 3, verb);
        }
        let request = "POST /v1/brokers/3/undrain";
        let asking = http::send(follower.admin_port(), request, http::JSON, "").unwrap();
        follower.signal(Signal::CONT);
        let (status, body) = http::receive(asking).unwrap();
        assert_eq!(status, 200, "{body}");
        wait::until("the drain has ended", || {
            (state(cluster.broker(1), 3)?["duty"] == "full").then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn people_drain_and_remove_brokers_from_the_command_line() {
    let cluster = Cluster::start();
    create(&cluster, "alone", &[2]).await;
    create(&cluster, "pair", &[1, 3]).await;
    let tool = |arguments: &str| said_by(&cluster.bootstrap(), arguments, "");

    let (code, out, error) = tool("broker drain 2");
    assert_eq!((code, out.as_str()), (1, ""));
    assert!(
        error.contains("alone-0") && error.contains("--force"),
        "{error}"
    );
    let (code, out, error) = tool("broker drain 2 --force");
    assert_eq!(code, 0, "{error}");
    assert!(out.contains("still leads 1 partition"), "{out}");
    let (_, out, _) = tool("broker status");
    let row = out.lines().find(|line| line.starts_with("2 ")).unwrap();
    assert!(row.contains("drained"), "{out}");
    let (code, _, error) = tool("broker undrain 2");
    assert_eq!(code, 0, "{error}");

    let (code, out, error) = tool("broker remove 3");
    assert_eq!(code, 0, "{error}");
    assert!(out.contains("stop its process"), "{out}");
    cluster.wait_for("pair", |it| it.replicas == [1, 2]).await;
    let (code, _, error) = tool("broker status 9");
    assert!(code == 1 && error.contains("no broker 9"), "{error}");
}
