//! Certificate revocation lists on a running broker.

use std::fs;

use odradek_harness::{broker::Broker, certificates::Authority, cluster::Plan, http, port, wait};

use super::{Keys, admin, changes::set, refused, tls};

const REQUIRED: (&str, &str) = ("ssl.client.auth", "required");

fn client(authority: &Authority, port: u16, name: &str) -> Keys<'static> {
    let mut keys = tls::trusting(authority, port);
    keys.push(("ssl.keystore.location", authority.issue(name)));
    keys
}

fn wait_for_metric(broker: &Broker, name: &str, is_expected: impl Fn(u64) -> bool) {
    let series = format!("odradek_tls_{name}{{listener=\"SSL\"}} ");
    wait::until(&series, || {
        let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
        let value = metrics.lines().find_map(|it| it.strip_prefix(&series))?;
        is_expected(value.parse().unwrap()).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_client_is_disconnected_and_no_bad_file_lets_it_back_in() {
    let authority = Authority::new();
    let port = port::unused();
    let file = authority.revoke(1, &[], 2100);
    let broker = tls::broker(&authority, port, &[REQUIRED, ("ssl.crl.location", &file)]);
    let [alice, bob] = ["alice", "bob"].map(|name| client(&authority, port, name));
    let connected = admin(&alice);
    connected.list_topics().await.unwrap();

    // A broken keystore must not delay the revocation.
    authority.write("broker.pem", "rubbish");
    authority.revoke(2, &["alice"], 2090);
    broker.wait_for_line("closed a connection: the client certificate \"CN=alice\"");
    wait_for_metric(&broker, "revoked_connections_total", |it| 0 < it);
    wait_for_metric(&broker, "crl_expiry_timestamp_seconds", |it| {
        it == 3_786_912_000
    });
    wait::until("the connections have ended", || {
        let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
        metrics.find("odradek_connections{listener=\"SSL\"} 0")
    });
    refused(&alice).await;
    broker.wait_for_line("refused a client: the client certificate \"CN=alice\"");

    fs::remove_file(&file).unwrap();
    broker.wait_for_line("the last good CRLs stay in use: read the CRL file");
    authority.revoke(1, &[], 2100);
    broker.wait_for_line("has an older CRL");
    wait_for_metric(&broker, "crl_reload_failed", |it| it == 1);
    refused(&alice).await;
    admin(&bob).list_topics().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_list_refuses_clients_until_it_is_renewed() {
    let authority = Authority::new();
    let port = port::unused();
    let file = authority.revoke(1, &[], 2001);
    let mut broker = tls::broker(&authority, port, &[REQUIRED, ("ssl.crl.location", &file)]);
    let error = "expired at 2001-01-01T00:00:00Z";
    broker.expect_error(error);
    broker.wait_for_line(error);
    let alice = client(&authority, port, "alice");
    refused(&alice).await;
    broker.wait_for_line("a CRL for its chain expired");
    authority.revoke(2, &[], 2100);
    wait_for_metric(&broker, "crl_expiry_timestamp_seconds", |it| {
        it == 4_102_444_800
    });
    admin(&alice).list_topics().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_that_is_configured_later_reaches_open_connections() {
    const KEY: &str = "listener.name.ssl.ssl.crl.location";
    let authority = Authority::new();
    let port = port::unused();
    let class = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    let settings = [
        REQUIRED,
        ("config.providers", "env"),
        ("config.providers.env.class", class),
    ];
    let broker = tls::broker(&authority, port, &settings);
    let connected = admin(&client(&authority, port, "alice"));
    connected.list_topics().await.unwrap();
    for (key, value, reason) in [
        (
            "listener.name.typo.ssl.crl.location",
            "/crl",
            "no listener TYPO",
        ),
        (
            "listener.name.ssl.ssl.key.password",
            "${env:WORD}",
            "providers do not apply",
        ),
    ] {
        let error = set(&broker, key, value).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
    let error = set(&broker, KEY, &authority.trusted()).await.unwrap_err();
    assert!(error.to_string().contains("has no CRL"), "{error}");
    set(&broker, KEY, &authority.revoke(1, &["alice"], 2100))
        .await
        .unwrap();
    wait_for_metric(&broker, "revoked_connections_total", |it| 0 < it);
    let error = set(&broker, "listener.name.ssl.ssl.client.auth", "none")
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("no client certificates"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_is_disconnected_although_its_ca_has_left_the_truststore() {
    let old = Authority::new();
    let new = Authority::new();
    let port = port::unused();
    let read = |path: String| fs::read_to_string(path).unwrap();
    let file = old.write("lists", &read(old.revoke(1, &[], 2100)));
    let broker = tls::broker(&old, port, &[REQUIRED, ("ssl.crl.location", &file)]);
    let connected = admin(&client(&old, port, "alice"));
    connected.list_topics().await.unwrap();
    old.write("ca.pem", &read(new.trusted()));
    let lists = [old.revoke(2, &["alice"], 2100), new.revoke(1, &[], 2100)];
    old.write("lists", &lists.map(read).concat());
    broker.wait_for_line("closed a connection: the client certificate \"CN=alice\"");
}

#[test]
fn a_trusted_ca_without_a_list_shows_in_the_metric_the_log_and_the_status() {
    let east = Authority::new();
    let west = Authority::new();
    let port = port::unused();
    let read = |path: String| fs::read_to_string(path).unwrap();
    let trusted = east.write(
        "trusted",
        &[east.trusted(), west.trusted()].map(read).concat(),
    );
    let lists = [&east, &west].map(|it| read(it.revoke(1, &[], 2100)));
    let file = east.write("lists", &lists.concat());
    let settings = [
        REQUIRED,
        ("ssl.crl.location", &file),
        ("ssl.truststore.location", &trusted),
        ("super.users", "User:admin"),
    ];
    let broker = tls::broker(&east, port, &settings);
    wait_for_metric(&broker, "crl_expiry_timestamp_seconds", |it| 0 < it);
    east.write("lists", &lists[0]);
    wait_for_metric(&broker, "crl_expiry_timestamp_seconds", |it| it == 0);
    let (_, status) = http::get(broker.admin_port(), "/v1/broker").unwrap();
    for text in [
        "has no CRL",
        "no effect, because it needs authorizer.class.name",
    ] {
        broker.wait_for_line(text);
        assert!(status.contains(text), "{status}");
    }
}

#[test]
fn a_broker_whose_lists_would_lock_the_other_brokers_out_does_not_start() {
    let brokers = Authority::new();
    let clients = Authority::new();
    let read = |path: String| fs::read_to_string(path).unwrap();
    let trusted = [brokers.trusted(), clients.trusted()].map(read).concat();
    let plan = Plan::new();
    let mut broker = plan
        .setup(4)
        .set("process.roles", "broker")
        .listener("SSL", port::unused())
        .set(
            "listener.security.protocol.map",
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
        )
        .set("inter.broker.listener.name", "SSL")
        .set(REQUIRED.0, REQUIRED.1)
        .set("ssl.keystore.location", &brokers.issue("broker"))
        .set(
            "ssl.truststore.location",
            &brokers.write("trusted", &trusted),
        )
        .set("ssl.crl.location", &clients.revoke(1, &[], 2100))
        .launch_on(|_| {});
    assert!(!broker.wait_for_end().success());
    broker.wait_for_line("the listener SSL would lock the other nodes out");
}
