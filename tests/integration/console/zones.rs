//! The traffic between racks in the metrics, in `/v1/zones` and on the page.

use odradek_harness::{broker::Broker, cluster::Plan, http, wait};

use super::{fill, open, protected, said, tool, visitor::Visitor};

fn get(broker: &Broker, path: &str) -> String {
    http::get(broker.admin_port(), path).unwrap().1
}

/// A series of `odradek_cross_rack_bytes_total`. The empty topic is the total.
fn crossed(broker: &Broker, topic: &str, cause: &str) -> Option<u64> {
    let labels = match topic {
        "" => format!("cause={cause:?}"),
        _ => format!("topic={topic:?},cause={cause:?}"),
    };
    let series = format!("odradek_cross_rack_bytes_total{{{labels}}} ");
    let metrics = get(broker, "/metrics");
    let value = metrics.lines().find_map(|it| it.strip_prefix(&series))?;
    value.parse().ok()
}

fn produce(broker: &Broker, topic: &str, client_id: &str) {
    tool(broker, &format!("topics --create --topic {topic}"));
    let call = format!("console-producer --topic {topic} --command-property client.id={client_id}");
    assert_eq!(said(broker, &call, "record\n").0, 0);
}

#[test]
fn a_rack_comes_from_the_fetch_or_the_client_id_or_the_subnet() {
    let setup = open().set("client.rack.subnets", "b=127.0.0.0/8,b=::1/128");
    let broker = setup.set("broker.rack", "a").start();
    produce(&broker, "near", "shop,rack=a");
    produce(&broker, "far", "shop");
    let batch = crossed(&broker, "far", "producer").unwrap();
    assert_eq!(crossed(&broker, "near", "producer"), None);
    assert_eq!(crossed(&broker, "", "producer"), Some(batch));

    let consume = "console-consumer --topic near --from-beginning --max-messages 1 \
                   --command-property client.id=rack=b";
    tool(
        &broker,
        &format!("{consume} --command-property client.rack=a"),
    );
    assert_eq!(crossed(&broker, "", "consumer"), Some(0));
    for call in [
        consume,
        "share-groups --group q --reset-offsets --to-earliest --execute --topic far",
        "console-share-consumer --group q --topic far --max-messages 1",
    ] {
        tool(&broker, call);
    }
    let [near, far, total] = ["near", "far", ""].map(|it| crossed(&broker, it, "consumer"));
    assert_eq!([near, far, total], [batch, batch, 2 * batch].map(Some));
}

#[test]
fn the_total_includes_the_topics_without_series() {
    let setup = open().set("metrics.topics.max", "1");
    let broker = setup.set("broker.rack", "a").start();
    produce(&broker, "one", "rack=b");
    produce(&broker, "two", "rack=b");
    let [one, two, total] = ["one", "two", ""].map(|it| crossed(&broker, it, "producer"));
    assert_eq!(total, Some(2 * one.xor(two).unwrap()));
}

#[test]
fn a_broker_without_a_rack_gives_advice_and_no_figure() {
    let broker = open().start();
    produce(&broker, "orders", "rack=b");
    assert!(!get(&broker, "/metrics").contains("_rack_bytes"));
    assert!(get(&broker, "/v1/zones").contains("\"rates\":null"));
    let page = Visitor::anonymous(&broker).get("/zones");
    page.shows("Set broker.rack").hides(" USD");
}

#[test]
fn a_person_sees_their_own_topics_and_an_unknown_rack_as_unknown() {
    let broker = protected().set("broker.rack", "a").start();
    let allow = "acls --add --allow-principal User:alice --operation Describe";
    tool(&broker, &format!("{allow} --cluster --topic orders"));
    fill(&broker, "secret-plans", "billing");
    produce(&broker, "orders", "shop");
    let page = Visitor::logged_in(&broker, "alice").get("/zones");
    assert_eq!(page.column("Producers"), ["unknown"]);
    assert_eq!(page.column("Path"), ["–"]);
    page.shows("no known rack").hides("secret-");
    let page = Visitor::logged_in(&broker, "admin").get("/zones");
    assert!(page.column("Path").contains(&"direct"));
    page.shows("secret-plans");
    let series = "odradek_unknown_rack_bytes_total{topic=\"orders\",cause=\"producer\"}";
    assert!(get(&broker, "/metrics").contains(series));
}

#[test]
fn the_page_has_the_replication_of_all_brokers_and_names_a_dead_one() {
    let plan = Plan::new();
    let mut brokers = [1, 2, 3].map(|node| {
        let setup = plan.setup(node).set("console.listener", "127.0.0.1:0");
        plan.launch_static(node, setup)
    });
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    produce(&brokers[0], "orders", "rack=elsewhere");
    let sum = |cause: &str| -> u64 {
        let each = brokers.iter().filter_map(|it| crossed(it, "orders", cause));
        each.sum()
    };
    wait::until("two copies", || {
        (2 * sum("producer") <= sum("replication")).then_some(())
    });
    let mut visitor = Visitor::anonymous(&brokers[0]);
    let page = visitor.get("/zones");
    assert_eq!(page.column("Rack"), ["rack-1", "rack-2", "rack-3"]);
    assert_ne!(page.column("Replication")[0], "0 B/s");
    brokers[2].kill();
    wait::until("the gap", || {
        let body = visitor.get("/zones").body;
        body.contains("The figures lack broker 3").then_some(())
    });
}
