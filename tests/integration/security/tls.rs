//! TLS listeners: encrypted records arrive, and clients without a valid certificate are refused.

use odradek_client::ErrorCode;
use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    http, port, wait,
};

use super::{Keys, admin, create, keys, read, refusal, refused, write};

/// A broker with a TLS listener on `port`, in addition to the plaintext listener.
pub(super) fn broker(authority: &Authority, port: u16, settings: &[(&str, &str)]) -> Broker {
    let setup = Setup::default()
        .listener("SSL", port)
        .set("ssl.keystore.location", &authority.issue("broker"))
        .set("ssl.truststore.location", &authority.trusted());
    let settings = settings.iter();
    settings
        .fold(setup, |setup, (key, value)| setup.set(key, value))
        .start()
}

/// A client without a certificate.
pub(super) fn trusting(authority: &Authority, port: u16) -> Keys<'static> {
    keys(
        port,
        &[
            ("security.protocol", "SSL"),
            ("ssl.truststore.location", &authority.trusted()),
        ],
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_every_size_go_through_tls_unchanged() {
    let authority = Authority::new();
    let port = port::unused();
    let _broker = broker(&authority, port, &[]);
    let client = keys(
        port,
        &[
            ("security.protocol", "SSL"),
            ("ssl.truststore.location", &authority.trusted()),
            ("max.request.size", "900000"),
        ],
    );
    let admin = admin(&client[..3].to_vec());
    let sizes = [1, 16_384, 16_385, 70_000, 800_000];
    create(&admin, "sizes").await.unwrap();
    let value = |size: usize| (0..size).map(|at| (at * 7 % 251) as u8).collect::<Vec<_>>();
    for size in sizes {
        write(&client, "sizes", &value(size)).await.unwrap();
    }
    let found = read(&client[..3].to_vec(), "sizes", sizes.len())
        .await
        .unwrap();
    assert!(
        found == sizes.map(value),
        "{:?}",
        found.iter().map(Vec::len).collect::<Vec<_>>()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_good_certificate_nobody_gets_in() {
    let authority = Authority::new();
    let port = port::unused();
    let broker = broker(&authority, port, &[("ssl.client.auth", "required")]);
    let stranger = Authority::new();
    let trusted = authority.trusted();
    let client = |keystore: Option<String>| {
        let mut client = keys(
            port,
            &[
                ("security.protocol", "SSL"),
                ("ssl.truststore.location", &trusted),
            ],
        );
        client.extend(keystore.map(|path| ("ssl.keystore.location", path)));
        client
    };
    admin(&client(Some(authority.issue("alice"))))
        .list_topics()
        .await
        .unwrap();
    for keystore in [
        None,
        Some(authority.issue_until("expired", 2001)),
        Some(stranger.issue("alice")),
    ] {
        refused(&client(keystore)).await;
    }
    // A client that trusts another CA cannot connect either.
    let other = trusting(&stranger, port);
    let reason = refusal(&other).await;
    assert!(reason.contains("invalid peer certificate"), "{reason}");
    wait::until("the log says so", || {
        broker.printed().find("refused a client")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_certificate_is_used_without_a_restart_and_rubbish_never() {
    let authority = Authority::new();
    let port = port::unused();
    let broker = broker(&authority, port, &[]);
    let expiry = || {
        let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
        let line = "odradek_certificate_expiry_seconds{listener=\"SSL\"} ";
        let found = metrics
            .lines()
            .find_map(|text| text.strip_prefix(line))
            .map(str::to_owned);
        found.unwrap_or_default()
    };
    wait::until("the end of the certificate is told", || {
        (expiry() == "4102444800").then_some(())
    });
    authority.issue_until("broker", 2090);
    wait::until("the new certificate is read", || {
        (expiry() == "3786912000").then_some(())
    });
    authority.write("broker.pem", "rubbish");
    wait::until("the log tells of rubbish", || {
        broker
            .printed()
            .contains("the old certificate stays in use")
            .then_some(())
    });
    let client = trusting(&authority, port);
    admin(&client).list_topics().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_principal_comes_from_the_certificate_and_the_mapping_rules() {
    let authority = Authority::new();
    let port = port::unused();
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let settings = [
        ("ssl.client.auth", "requested"),
        (
            "ssl.principal.mapping.rules",
            "RULE:^CN=app-(?<name>.*)$/${name}/L",
        ),
        ("authorizer.class.name", authorizer),
        ("super.users", "User:alice"),
    ];
    let broker = broker(&authority, port, &settings);
    let client = |name: Option<&str>| {
        let mut client = trusting(&authority, port);
        client.extend(name.map(|name| ("ssl.keystore.location", authority.issue(name))));
        client
    };
    for name in [None, Some("app-bob")] {
        let error = create(&admin(&client(name)), "t").await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::TopicAuthorizationFailed));
    }
    create(&admin(&client(Some("app-Alice"))), "t")
        .await
        .unwrap();
    refused(&client(Some("alice"))).await;
    wait::until("the log names the principal", || {
        broker.printed().find("User:ANONYMOUS")
    });
}

/// A broker that restarts closes connections in the middle of their handshakes.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_tries_again_after_a_broken_handshake() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let authority = Authority::new();
    let admin = admin(&trusting(&authority, listener.local_addr().unwrap().port()));
    let close_three = async {
        for _ in 0..3 {
            drop(listener.accept().await.unwrap());
        }
    };
    tokio::select! {
        () = close_three => {}
        listed = admin.list_topics() => panic!("the client gave up: {listed:?}"),
    }
}

/// A plaintext client on a TLS listener gets a closed connection, and no bytes that look like a
/// response. A TLS client on a plaintext listener fails too.
#[tokio::test(flavor = "multi_thread")]
async fn plain_text_and_tls_do_not_mix() {
    let authority = Authority::new();
    let port = port::unused();
    let broker = broker(&authority, port, &[]);
    refused(&keys(port, &[])).await;
    let tls = trusting(&authority, broker.port());
    refused(&tls).await;
}

#[test]
fn a_keystore_may_be_a_folder_whose_files_are_renewed_one_after_the_other() {
    let authority = Authority::new();
    let renew = |year| {
        let both = std::fs::read_to_string(authority.issue_until("both", year)).unwrap();
        let (key, chain) = both.split_at(both.find("-----BEGIN CERTIFICATE").unwrap());
        authority.write("tls.key", key.trim());
        authority.write("tls.crt", chain)
    };
    let folder = renew(2100).replace("/tls.crt", "");
    let setup = Setup::default().listener("SSL", port::unused());
    let broker = setup.set("ssl.keystore.location", &folder).start();
    renew(2090);
    wait::until("the new certificate is read", || {
        let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
        metrics
            .contains("{listener=\"SSL\"} 3786912000")
            .then_some(())
    });
}
