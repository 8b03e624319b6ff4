//! TLS and SASL settings that change while the broker runs.

use std::fs;

use odradek_client::{
    Error,
    admin::configs::{ConfigChange, ConfigResource},
};
use odradek_harness::{broker::Broker, certificates::Authority, http, port, wait};

use super::{
    admin, keys, refusal,
    sasl::{self, choose, connect, say},
    tls::{self, trusting},
};
use crate::{broker::quotas::configs, raw::wire::Wire};

const USERS: &str = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
const KEYSTORE: &str = "listener.name.ssl.ssl.keystore.location";

pub(super) async fn set(broker: &Broker, key: &str, value: &str) -> Result<(), Error> {
    let change = (key.to_owned(), ConfigChange::Set(value.to_owned()));
    let changes = [(ConfigResource::Broker(1), [change].into())].into();
    let admin = admin(&keys(broker.port(), &[]));
    admin.alter_configs(&changes).await.into_values().collect()
}

fn logs_in(wire: &mut Wire, message: &[u8]) -> bool {
    choose(wire, "PLAIN");
    !say(wire, message).error_code.is_error()
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_users_are_added_and_removed_and_their_passwords_stay_hidden() {
    let alice = b"\0alice\0wonderland";
    let carol = b"\0carol\0christmas";
    let port = port::unused();
    let mut broker = sasl::broker(port, &[]);
    let is_known = |login: &[u8]| logs_in(&mut connect(port), login);
    let mut old = connect(port);
    assert!(logs_in(&mut old, alice));

    let users = "PlainLoginModule required user_carol=\"christmas\"";
    let error = set(&broker, USERS, users).await.unwrap_err().to_string();
    assert!(error.contains("semicolon"), "{error}");
    assert!(is_known(alice) && !is_known(carol));

    set(&broker, USERS, &format!("{users};")).await.unwrap();
    wait::until("carol is known", || is_known(carol).then_some(()));
    assert!(!is_known(alice));
    assert!(old.is_closed(), "a removed user loses its connection");

    let described = configs(&broker, "--describe --broker 1");
    assert!(
        described.contains(&format!("{USERS}=null sensitive=true")),
        "{described}"
    );
    for text in [error, described, broker.printed()] {
        assert!(!text.contains("christmas"), "{text}");
    }

    broker.stop();
    broker.start_again();
    assert!(!is_known(alice) && is_known(carol));
    configs(
        &broker,
        &format!("--alter --broker 1 --delete-config {USERS}"),
    );
    wait::until("the file counts again", || is_known(alice).then_some(()));
    assert!(!is_known(carol));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_switches_to_another_keystore_only_if_it_can_be_read() {
    let old = Authority::new();
    let new = Authority::new();
    let port = port::unused();
    let mut broker = tls::broker(&old, port, &[]);
    let admin_port = broker.admin_port();
    let wait_for_expiry = |seconds: u64| {
        wait::until("the certificate is in use", || {
            let (_, metrics) = http::get(admin_port, "/metrics").unwrap();
            metrics.find(&format!("{{listener=\"SSL\"}} {seconds}"))
        });
    };
    let rubbish = new.write("rubbish.pem", "rubbish");
    let error = set(&broker, KEYSTORE, &rubbish).await.unwrap_err();
    assert!(
        error.to_string().contains("for the listener SSL"),
        "{error}"
    );
    admin(&trusting(&old, port)).list_topics().await.unwrap();

    let keystore = new.issue_until("broker", 2090);
    set(&broker, KEYSTORE, &keystore).await.unwrap();
    wait_for_expiry(3_786_912_000);
    admin(&trusting(&new, port)).list_topics().await.unwrap();
    refusal(&trusting(&old, port)).await;
    // The broker also reloads the new keystore file when it changes.
    new.issue_until("broker", 2100);
    wait_for_expiry(4_102_444_800);

    broker.stop();
    broker.start_again();
    admin(&trusting(&new, port)).list_topics().await.unwrap();

    // The settings in the properties file may be weaker, so they do not replace a lost keystore.
    broker.stop();
    fs::remove_file(keystore).unwrap();
    broker.expect_error("the listener SSL");
    broker.launch_again();
    odradek_harness::wait::until("the reason", || {
        let (status, reason) = odradek_harness::http::get(broker.admin_port(), "/readyz").ok()?;
        (status == 503 && reason.contains("the listener SSL is not open")).then_some(())
    });
    assert!(std::net::TcpStream::connect(("127.0.0.1", port)).is_err());
}
