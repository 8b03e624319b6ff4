//! SASL logins with PLAIN and SCRAM.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    time::Duration,
};

use odradek_client::{ScramHash, admin::users::ScramAlteration};
use odradek_client::{ShareConsumer, share::config::ShareConsumerConfig};
use odradek_harness::{
    broker::{Broker, Setup},
    port,
    wait::{self, PATIENCE},
};
use odradek_protocol::{
    ErrorCode,
    messages::{
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        metadata::{MetadataRequest, MetadataResponse},
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
    },
};
use odradek_security::scram::client::Introduction;

use super::{Keys, admin, keys, refusal, refused};
use crate::{cli::said, raw::wire::Wire};

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     user_alice=\"wonderland\" user_bob=\"builder\";";

/// A broker whose second listener requires SASL.
pub(super) fn broker(port: u16, settings: &[(&str, &str)]) -> Broker {
    let setup = Setup::default()
        .listener("SASL_PLAINTEXT", port)
        .set(
            "sasl.enabled.mechanisms",
            "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        )
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", USERS)
        .set("connection.failed.authentication.delay.ms", "1");
    let settings = settings.iter();
    settings
        .fold(setup, |setup, (key, value)| setup.set(key, value))
        .start()
}

pub(super) fn login(port: u16, mechanism: &str, user: &str, password: &str) -> Keys<'static> {
    let module = match mechanism {
        "PLAIN" => "plain.PlainLoginModule",
        _ => "scram.ScramLoginModule",
    };
    let jaas = format!(
        "org.apache.kafka.common.security.{module} required \
         username=\"{user}\" password=\"{password}\";"
    );
    keys(
        port,
        &[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", mechanism),
            ("sasl.jaas.config", &jaas),
        ],
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn users_log_in_by_every_mechanism_and_nobody_else_does() {
    let port = port::unused();
    let mut broker = broker(port, &[]);
    let administrator = admin(&keys(broker.port(), &[]));
    let scram = |mechanism, password: &str| ScramAlteration {
        mechanism,
        password: Some((password.into(), 4096)),
    };
    let both = [
        scram(ScramHash::Sha256, "cheshire"),
        scram(ScramHash::Sha512, "cat"),
    ];
    administrator
        .alter_scram_user("alice", &both)
        .await
        .unwrap();

    for (mechanism, password) in [
        ("PLAIN", "wonderland"),
        ("SCRAM-SHA-256", "cheshire"),
        ("SCRAM-SHA-512", "cat"),
    ] {
        admin(&login(port, mechanism, "alice", password))
            .list_topics()
            .await
            .unwrap();
        for (user, password) in [("alice", "wrong"), ("nobody", password)] {
            let reason = refusal(&login(port, mechanism, user, password)).await;
            assert!(
                reason.contains("Authentication failed"),
                "{mechanism} {user}: {reason}"
            );
        }
    }
    // A client without a login gets no response.
    refused(&keys(port, &[])).await;

    // Users survive a restart, and can be removed.
    assert!(broker.stop().success());
    broker.start_again();
    let alice = login(port, "SCRAM-SHA-512", "alice", "cat");
    admin(&alice).list_topics().await.unwrap();
    let removal = ScramAlteration {
        mechanism: ScramHash::Sha512,
        password: None,
    };
    administrator
        .alter_scram_user("alice", &[removal])
        .await
        .unwrap();
    refused(&alice).await;
    let printed = broker.printed();
    for secret in ["wonderland", "cheshire", "builder"] {
        assert!(!printed.contains(secret), "the log has no passwords");
    }
}

pub(super) fn connect(port: u16) -> Wire {
    Wire::over(TcpStream::connect(("127.0.0.1", port)).unwrap())
}

pub(super) fn choose(wire: &mut Wire, mechanism: &str) -> SaslHandshakeResponse {
    let mechanism = mechanism.to_owned();
    wire.call(1, &SaslHandshakeRequest { mechanism })
}

pub(super) fn say(wire: &mut Wire, message: &[u8]) -> SaslAuthenticateResponse {
    let auth_bytes = message.to_vec().into();
    wire.call(2, &SaslAuthenticateRequest { auth_bytes })
}

#[test]
fn what_is_out_of_order_ends_the_connection() {
    let port = port::unused();
    let _broker = broker(port, &[]);
    let plain = b"\0alice\0wonderland";

    let mut early = connect(port);
    let _: ApiVersionsResponse = early.call(0, &ApiVersionsRequest::default());
    early.send(1, &MetadataRequest::default());
    assert!(early.is_closed(), "nothing is served before the login");

    let mut unannounced = connect(port);
    unannounced.send(
        2,
        &SaslAuthenticateRequest {
            auth_bytes: plain[..].into(),
        },
    );
    assert!(
        unannounced.is_closed(),
        "the mechanism has to be named first"
    );

    let mut unknown = connect(port);
    let offered = choose(&mut unknown, "GSSAPI");
    assert_eq!(offered.error_code, ErrorCode::UnsupportedSaslMechanism);
    assert_eq!(
        offered.mechanisms,
        ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
    );
    assert!(unknown.is_closed());

    let mut twice = connect(port);
    choose(&mut twice, "PLAIN");
    twice.send(
        1,
        &SaslHandshakeRequest {
            mechanism: "PLAIN".to_owned(),
        },
    );
    assert!(
        twice.is_closed(),
        "an exchange under way is not begun again"
    );

    let mut wrong = connect(port);
    choose(&mut wrong, "PLAIN");
    let answer = say(&mut wrong, b"bob\0alice\0wonderland");
    assert_eq!(answer.error_code, ErrorCode::SaslAuthenticationFailed);
    assert!(
        wrong.is_closed(),
        "there is one attempt for each connection"
    );

    let mut long = connect(port);
    let length = 600_000_u32.to_be_bytes();
    long.stream
        .write_all(&[&length[..], &[0, 36, 0, 2]].concat())
        .unwrap();
    assert_eq!(
        long.stream.read(&mut [0; 1]).unwrap_or(0),
        0,
        "strangers are short"
    );
}

#[test]
fn a_session_ends_unless_the_same_user_logs_in_again_in_the_same_way() {
    let port = port::unused();
    let of_plain = "listener.name.sasl_plaintext.plain.connections.max.reauth.ms";
    let broker = broker(
        port,
        &[("connections.max.reauth.ms", "600000"), (of_plain, "300")],
    );
    set_password(&broker, "alice", "a");
    set_password(&broker, "bob", "b");

    let mut short = connect(port);
    choose(&mut short, "PLAIN");
    assert_eq!(
        say(&mut short, b"\0alice\0wonderland").session_lifetime_ms,
        300
    );
    wait::until("the session ends", || {
        (!is_served(&mut short)).then_some(())
    });

    let mut wire = connect(port);
    for _ in 0..2 {
        let proof = prove(&mut wire, "alice", "a");
        assert_eq!(say(&mut wire, &proof).session_lifetime_ms, 600_000);
        assert!(is_served(&mut wire));
    }
    let proof = prove(&mut wire, "bob", "b");
    assert!(failure(wire, &proof).contains("Cannot change"));

    let mut wire = connect(port);
    choose(&mut wire, "PLAIN");
    say(&mut wire, b"\0alice\0wonderland");
    let proof = prove(&mut wire, "alice", "a");
    assert!(failure(wire, &proof).contains("Cannot change"));
}

#[test]
fn a_session_lasts_only_as_long_as_its_password_and_the_grace_period() {
    let logged_in = |port, user, password| {
        let mut wire = connect(port);
        let proof = prove(&mut wire, user, password);
        assert_eq!(say(&mut wire, &proof).error_code, ErrorCode::None);
        wire
    };
    for (grace_ms, outlasts_change) in [("0", false), ("600000", true)] {
        let port = port::unused();
        let broker = broker(port, &[("sasl.changed.password.grace.ms", grace_ms)]);
        for user in ["alice", "bob", "carol"] {
            set_password(&broker, user, "old");
        }
        let [mut alice, mut bob, mut carol] =
            ["alice", "bob", "carol"].map(|user| logged_in(port, user, "old"));
        set_password(&broker, "bob", "new");
        let removal = "configs --alter --entity-type users --entity-name alice \
                       --delete-config SCRAM-SHA-256";
        assert_eq!(said(&broker, removal, "").0, 0);
        // These clients send nothing, like one that waits in a long fetch.
        assert!(alice.is_closed());
        assert!(if outlasts_change {
            is_served(&mut bob)
        } else {
            bob.is_closed()
        });
        assert!(is_served(&mut carol));
    }
}

#[test]
fn a_proof_counts_only_in_its_own_exchange_and_for_the_present_password() {
    let port = port::unused();
    let broker = broker(port, &[]);
    set_password(&broker, "alice", "a");
    set_password(&broker, "bob", "b");
    let [mut alice, mut bob, mut replay, mut nobody] = [port; 4].map(connect);
    let proof = prove(&mut alice, "alice", "a");
    prove(&mut bob, "bob", "b");
    prove(&mut replay, "alice", "a");
    let guess = prove(&mut nobody, "nobody", "a");
    let message = failure(nobody, &guess);
    assert_eq!(failure(bob, &proof), message);
    assert_eq!(failure(replay, &proof), message);
    set_password(&broker, "alice", "new");
    assert_eq!(failure(alice, &proof), message);

    let mut long = connect(port);
    choose(&mut long, "SCRAM-SHA-256");
    let first = format!("n,,n=alice,r={}", "r".repeat(500_000));
    assert_eq!(failure(long, first.as_bytes()), message);
}

#[test]
fn a_client_cannot_talk_without_end_or_log_in_twice() {
    let port = port::unused();
    let _broker = broker(port, &[]);
    let mut endless = connect(port);
    let answers = (0..100).take_while(|_| {
        endless.send(0, &ApiVersionsRequest::default());
        endless.receive_frame().is_ok()
    });
    assert_eq!(answers.count(), 8);

    let mut twice = connect(port);
    choose(&mut twice, "PLAIN");
    say(&mut twice, b"\0alice\0wonderland");
    let answer = say(&mut twice, b"\0bob\0builder");
    assert_eq!(answer.error_code, ErrorCode::IllegalSaslState);
}

#[test]
fn after_handshake_version_0_the_messages_have_no_headers() {
    let port = port::unused();
    let _broker = broker(port, &[]);
    let send = |message: &[u8]| {
        let mut wire = connect(port);
        let mechanism = "PLAIN".to_owned();
        let _: SaslHandshakeResponse = wire.call(0, &SaslHandshakeRequest { mechanism });
        let length = (message.len() as u32).to_be_bytes();
        wire.stream.write_all(&[&length, message].concat()).unwrap();
        wire
    };
    let mut alice = send(b"\0alice\0wonderland");
    assert!(alice.receive_frame().unwrap().is_empty());
    assert!(is_served(&mut alice));
    assert!(send(b"\0alice\0wrong").is_closed());
}

pub(super) fn is_served(wire: &mut Wire) -> bool {
    let sent = wire.try_send(1, &MetadataRequest::default());
    sent.is_ok() && wire.try_receive::<MetadataResponse>(1).is_ok()
}

/// Sends a message that must end the connection, and returns the broker's reason.
pub(super) fn failure(mut wire: Wire, message: &[u8]) -> String {
    let answer = say(&mut wire, message);
    assert_eq!(answer.error_code, ErrorCode::SaslAuthenticationFailed);
    assert!(wire.is_closed());
    answer.error_message.unwrap()
}

pub(super) fn set_password(broker: &Broker, user: &str, password: &str) {
    let command = format!(
        "configs --alter --entity-type users --entity-name {user} \
         --add-config SCRAM-SHA-256=[password={password}]"
    );
    let (code, _, error) = said(broker, &command, "");
    assert_eq!(code, 0, "{error}");
}

/// Begins a SCRAM exchange, and returns the client's last message.
fn prove(wire: &mut Wire, user: &str, password: &str) -> Vec<u8> {
    choose(wire, "SCRAM-SHA-256");
    let nonce = "always-the-same".to_owned();
    let (client, first) = Introduction::new(ScramHash::Sha256, user, password.into(), nonce);
    client.prove(&say(wire, &first).auth_bytes).unwrap().1
}

#[test]
fn the_user_of_add_scram_logs_in_to_a_new_cluster() {
    let port = port::unused();
    let setup = Setup::default()
        .listener("SASL_PLAINTEXT", port)
        .set("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512");
    let _broker = setup.start_on(|folder| {
        let user = "SCRAM-SHA-256=[name=first,password=a]";
        let options = ["--standalone", "--add-scram", user];
        odradek_harness::broker::format(folder, "", "MkU3OEVBNTcwNTJENDM2QA", &options);
    });
    wait::until("the user is known", || {
        let mut wire = connect(port);
        let proof = prove(&mut wire, "first", "a");
        (say(&mut wire, &proof).error_code == ErrorCode::None).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_with_a_position_is_told_that_its_login_is_refused() {
    use odradek_client::{
        ClientConfig, Consumer, TopicPartition, consumer::config::ConsumerConfig,
    };

    let port = port::unused();
    let _broker = broker(port, &[]);
    let wrong = super::properties(&login(port, "PLAIN", "alice", "old"));
    let client = ClientConfig::from_properties(wrong).unwrap();
    let mut consumer = Consumer::new(ConsumerConfig::new(client));
    consumer.assign(&[TopicPartition::new("t", 0)]).unwrap();
    consumer.seek("t", 0, 0).unwrap();
    let polled = consumer.poll(odradek_harness::wait::PATIENCE).await;
    assert!(polled.is_err_and(|it| !it.retriable()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_consumer_keeps_its_records_across_the_end_of_its_login() {
    let port = port::unused();
    let lifetime = Duration::from_secs(1);
    let broker = broker(port, &[("connections.max.reauth.ms", "1000")]);
    for (arguments, input) in [
        ("topics --create --topic jobs", ""),
        ("console-producer --topic jobs", "job\n"),
        (
            "share-groups --group q --topic jobs --reset-offsets --to-earliest --execute",
            "",
        ),
    ] {
        assert_eq!(said(&broker, arguments, input).0, 0);
    }
    let login = super::properties(&login(port, "PLAIN", "alice", "wonderland"));
    let client = odradek_client::ClientConfig::from_properties(login).unwrap();
    let mut worker = ShareConsumer::new(ShareConsumerConfig::new(client, "q"));
    worker.subscribe(&["jobs".to_owned()]);
    assert_eq!(worker.poll(PATIENCE).await.unwrap().len(), 1);
    tokio::time::sleep(lifetime).await;
    let results = worker.commit().await;
    assert!(
        results.values().all(Result::is_ok) && results.len() == 1,
        "{results:?}"
    );
}
