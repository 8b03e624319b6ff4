//! OAUTHBEARER, with an identity provider that the test plays. `crates/security` tests each claim
//! and each algorithm.

use std::{
    io::{self, BufRead as _, BufReader, Read, Write},
    net::TcpListener,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Instant, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use odradek_harness::{
    broker::{self, Broker},
    certificates::Authority,
    port, wait,
};
use odradek_security::{
    oauth::{INVALID_TOKEN, Login},
    tls::{TlsSettings, server::ClientAuth},
};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use rustls::{ServerConnection, StreamOwned};
use serde_json::json;

use super::{
    Keys, admin, changes, create, floods, keys, refusal,
    sasl::{self, choose, connect, failure, is_served, say},
    write,
};
use crate::raw::wire::Wire;

pub(super) const MODULE: &str =
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";

pub(super) fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).unwrap()
}

pub(super) fn key_set(number: u8) -> String {
    let kid = number.to_string();
    let x = BASE64.encode(key(number).public_key());
    json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": kid, "x": x}]}).to_string()
}

/// A token for alice that expires in `seconds`.
fn token(algorithm: &str, key_number: u8, audience: &str, seconds: i64) -> String {
    let end = UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed() + seconds;
    let header = json!({"alg": algorithm, "kid": key_number.to_string()});
    let claims = json!({"iss": "provider", "aud": audience, "name": "alice", "exp": end});
    let signed = [header, claims]
        .map(|it| BASE64.encode(it.to_string()))
        .join(".");
    format!(
        "{signed}.{}",
        BASE64.encode(key(key_number).sign(signed.as_bytes()))
    )
}

fn good_token(key_number: u8) -> String {
    token("EdDSA", key_number, "kafka", 3600)
}

/// An identity provider with HTTPS.
#[derive(Default)]
struct Provider {
    /// The number of the signing key. With 0 the provider is down.
    key: AtomicU8,
    key_requests: AtomicU64,
}

impl Provider {
    /// Serves until the tests end, and returns its URL.
    fn start(self: Arc<Self>, authority: &Authority) -> String {
        let keystore = authority.issue("provider");
        let settings =
            TlsSettings::read(|key| (key == "ssl.keystore.location").then_some(&*keystore));
        let tls = settings.unwrap().server(ClientAuth::None).unwrap().config;
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let session = ServerConnection::new(Arc::clone(&tls)).unwrap();
                // Clients that do not trust the provider leave early.
                let _ = self.answer(StreamOwned::new(session, stream));
            }
        });
        url
    }

    fn answer(&self, stream: impl Read + Write) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut request = String::new();
        while "\r\n".len() < stream.read_line(&mut request)? {}
        let length = request
            .lines()
            .find_map(|it| it.strip_prefix("content-length: "));
        let length = length.map_or(0, |length| length.parse().unwrap());
        stream.by_ref().take(length).read_to_string(&mut request)?;
        let is_granted = request.starts_with("POST /token ")
            && request.contains(&format!("Basic {}", BASE64.encode("app:secret12")))
            && request.ends_with("grant_type=client_credentials&scope=read+write");
        let (status, body) = match self.key.load(Relaxed) {
            0 => (503, String::new()),
            _ if request.contains(" /moved/") => (307, String::new()),
            // Kubernetes' issuer answers in this way.
            _ if request.starts_with("GET /keys ")
                && !request.contains("application/jwk-set+json") =>
            {
                (406, String::new())
            }
            key if request.starts_with("GET /keys ") => {
                self.key_requests.fetch_add(1, Relaxed);
                (200, key_set(key))
            }
            key if is_granted => {
                let grant = json!({"access_token": good_token(key), "expires_in": 3600});
                (200, grant.to_string())
            }
            _ => (401, json!({"error": "invalid_client"}).to_string()),
        };
        let length = body.len();
        let head = format!("HTTP/1.1 {status} -\r\nlocation: ../keys\r\ncontent-length: {length}");
        let response = format!("{head}\r\n\r\n{body}");
        stream.get_mut().write_all(response.as_bytes())?;
        stream.get_mut().flush()
    }
}

/// A broker that allows operations only to alice. `options` go into its `sasl.jaas.config`.
fn start(port: u16, keys_url: &str, options: &str) -> Broker {
    let own = |key| format!("listener.name.sasl_plaintext.oauthbearer.{key}");
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    sasl::broker(
        port,
        &[
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            (&own("sasl.jaas.config"), &format!("{MODULE} {options};")),
            (&own("sasl.oauthbearer.jwks.endpoint.url"), keys_url),
            ("sasl.oauthbearer.expected.issuer", "provider"),
            ("sasl.oauthbearer.expected.audience", "other,kafka"),
            ("sasl.oauthbearer.sub.claim.name", "name"),
            ("connections.max.reauth.ms", "600000"),
            ("authorizer.class.name", authorizer),
            ("super.users", "User:alice"),
        ],
    )
}

fn client(port: u16, token_url: &str, options: &str) -> Keys<'static> {
    let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
    keys(
        port,
        &[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.login.callback.handler.class", handler),
            ("sasl.oauthbearer.token.endpoint.url", token_url),
            ("sasl.jaas.config", &format!("{MODULE} {options};")),
        ],
    )
}

/// The connection and the lifetime of its session in milliseconds; `None` if the token is refused.
pub(super) fn log_in(port: u16, token: &str) -> Option<(Wire, i64)> {
    let mut wire = connect(port);
    choose(&mut wire, "OAUTHBEARER");
    let answer = say(&mut wire, &Login::encode(&token.into(), &[]));
    assert!(!answer.error_code.is_error());
    if answer.auth_bytes.is_empty() {
        return Some((wire, answer.session_lifetime_ms));
    }
    assert_eq!(answer.auth_bytes, INVALID_TOKEN);
    assert_eq!(failure(wire, b"\x01"), INVALID_TOKEN);
    None
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_and_tokens_come_from_a_provider_that_fails_and_rotates_its_key() {
    let authority = Authority::new();
    let provider = Arc::<Provider>::default();
    let port = port::unused();
    let url = Arc::clone(&provider).start(&authority);
    let trusting = |it: &Authority| format!("ssl.truststore.location=\"{}\"", it.trusted());
    let mut broker = start(port, &format!("{url}/moved/keys"), &trusting(&authority));
    assert!(log_in(port, &good_token(1)).is_none(), "no keys, no login");
    let has_keys = |count: usize| {
        let metrics = odradek_harness::http::get(broker.admin_port(), "/metrics")
            .unwrap()
            .1;
        let is_gauge = |it: &&str| it.starts_with("odradek_oauth_keys{");
        let gauge = metrics.lines().find(is_gauge)?;
        gauge.ends_with(&format!(" {count}")).then_some(())
    };
    assert!(has_keys(0).is_some());
    provider.key.store(1, Relaxed);
    wait::until("the broker has the keys", || log_in(port, &good_token(1)));
    wait::until("the metrics show them", || has_keys(1));

    let app = |secret: &str, trusted| {
        let account = format!("clientId=app clientSecret={secret} scope=\"read write\"");
        client(
            port,
            &format!("{url}/token"),
            &format!("{account} {}", trusting(trusted)),
        )
    };
    let reason = refusal(&app("wrong", &authority)).await;
    assert!(reason.contains("invalid_client"), "{reason}");
    let stranger = Authority::new();
    let reason = refusal(&app("secret12", &stranger)).await;
    assert!(reason.contains("invalid peer certificate"), "{reason}");

    provider.key.store(2, Relaxed);
    create(&admin(&app("secret12", &authority)), "t")
        .await
        .unwrap();
    let before = provider.key_requests.load(Relaxed);
    let began = Instant::now();
    thread::scope(|scope| {
        for withdrawn_or_unknown in [1, 3, 4, 5, 6, 7, 8, 9] {
            scope.spawn(move || assert!(log_in(port, &good_token(withdrawn_or_unknown)).is_none()));
        }
    });
    let requests = provider.key_requests.load(Relaxed) - before;
    assert!(requests <= 1 + began.elapsed().as_secs() / 2, "{requests}");
    assert!(
        !broker.printed().contains("eyJhbGci"),
        "the log has no tokens"
    );

    let path = broker.log_dir().join("oauth-keys-SASL_PLAINTEXT");
    wait::until("the keys are saved", || {
        let saved = std::fs::read_to_string(&path).ok()?;
        saved.ends_with(&key_set(2)).then_some(())
    });
    provider.key.store(0, Relaxed);
    broker.kill();
    broker.start_again();
    assert!(log_in(port, &good_token(2)).is_some(), "with saved keys");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_and_tokens_come_from_files_and_bad_tokens_are_refused() {
    let files = Authority::new();
    let port = port::unused();
    let broker = start(
        port,
        &format!("file:{}", files.write("keys", &key_set(1))),
        "",
    );
    let url = format!("file://{}", files.write("token", &(good_token(1) + "\n")));
    write(&client(port, &url, ""), "t", b"one").await.unwrap();
    for bad in [
        token("EdDSA", 1, "mail", 3600),
        token("EdDSA", 1, "kafka", -60),
        token("none", 1, "kafka", 3600),
        token("HS256", 1, "kafka", 3600),
    ] {
        files.write("token", &bad);
        let reason = refusal(&client(port, &url, "")).await;
        assert!(reason.contains("invalid_token"), "{reason}");
    }
    wait::until("the log has the reason", || {
        broker.printed().find("token's audience")
    });
    let forged = good_token(1).replacen('.', ".ICAg", 1);
    floods::check_cost(&broker, "forged tokens", 100, || {
        assert!(log_in(port, &forged).is_none());
    });

    let mut wire = connect(port);
    choose(&mut wire, "OAUTHBEARER");
    let for_bob = format!("n,a=bob,\x01auth=Bearer {}\x01\x01", good_token(1));
    assert!(failure(wire, for_bob.as_bytes()).contains("authorization id"));
    let mut wire = connect(port);
    choose(&mut wire, "OAUTHBEARER");
    say(&mut wire, &Login::encode(&forged.into(), &[]));
    assert!(!is_served(&mut wire), "a refusal cannot be ignored");

    assert_eq!(log_in(port, &good_token(1)).unwrap().1, 600_000);
    let (mut wire, lifetime_ms) = log_in(port, &token("EdDSA", 1, "kafka", 1)).unwrap();
    assert_eq!(lifetime_ms, 1000);
    wait::until("the session ends with the token", || {
        (!is_served(&mut wire)).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dynamic_url_without_keys_is_refused() {
    const URL: &str = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url";
    let files = Authority::new();
    let [first, second] = [1, 2].map(|it| files.write(&format!("keys-{it}"), &key_set(it)));
    let port = port::unused();
    let broker = sasl::broker(
        port,
        &[
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            (URL, &format!("file:{first}")),
            ("sasl.oauthbearer.expected.issuer", "provider"),
            ("sasl.oauthbearer.expected.audience", "kafka"),
            ("sasl.oauthbearer.sub.claim.name", "name"),
        ],
    );
    let mistyped = changes::set(&broker, URL, &format!("file:{second}x")).await;
    let error = mistyped.unwrap_err().to_string();
    assert!(error.contains("gives no keys"), "{error}");
    assert!(log_in(port, &good_token(1)).is_some());
    let url = format!("file:{second}");
    changes::set(&broker, URL, &url).await.unwrap();
    wait::until("the new key is valid", || log_in(port, &good_token(2)));
}

#[test]
fn a_broker_does_not_start_without_issuer_and_audience() {
    let mut command = Command::new(broker::binary());
    for setting in [
        "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url=file:/keys",
        "sasl.oauthbearer.groups.claim.name=$.groups",
        "listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=my.Own",
    ] {
        command.args(["--override", setting]);
    }
    let output = broker::run(&mut command);
    let error = String::from_utf8_lossy(&output.stderr);
    for expected in ["expected.issuer", "expected.audience", "my.Own", "JSONPath"] {
        assert!(
            !output.status.success() && error.contains(expected),
            "{error}"
        );
    }
}

#[test]
fn keys_are_requested_through_the_https_proxy() {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", proxy.local_addr().unwrap());
    proxy.set_nonblocking(true).unwrap();
    let mut broker = start(port::unused(), "https://127.0.0.1:1/keys", "");
    broker.stop();
    let key = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url";
    broker.set(key, "https://provider.invalid/keys");
    broker.set_variable("HTTPS_PROXY", url.as_ref());
    broker.launch_again();
    let (stream, _) = wait::until("the broker calls the proxy", || proxy.accept().ok());
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).unwrap();
    assert_eq!(line, "CONNECT provider.invalid:443 HTTP/1.1\r\n");
    broker.wait_until_ready();
}
