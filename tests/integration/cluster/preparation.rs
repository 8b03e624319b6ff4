//! `--check`, AlterConfigs, restart-safety and `/readyz` agree with a real restart, after each kind
//! of corruption of each file that a start reads, and after each pair of changes of the listeners.
//!
//! By default a part of the cases runs. `ODRADEK_ALL_CASES=1` runs them all.

use std::{env, fs, net::TcpListener, path::Path, time::Duration};

use odradek_client::{
    Admin, ClientConfig, Properties,
    admin::configs::{ConfigChange, ConfigResource},
};
use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    cluster::Plan,
    http, port,
    wait::{self, PATIENCE},
};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use serde_json::Value;

use super::{catch_up, followers::admin_of};

const KEYSTORE: &str = "listener.name.ssl.ssl.keystore.location";
const TOKEN: &str = "secret";

/// How long a broker gets to disprove that it cannot work.
const DOUBT: Duration = Duration::from_secs(3);

fn runs_all() -> bool {
    env::var_os("ODRADEK_ALL_CASES").is_some()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Damage {
    Missing,
    Corrupt,
    Expired,
    Hanging,
}

/// Why a restart of the broker `of` is not safe, according to `asked`.
fn lockout(asked: &Broker, of: i32) -> Option<String> {
    let path = format!("/v1/restart-safety?broker={of}");
    let (_, text) = http::get_with_token(asked.admin_port(), &path, TOKEN).unwrap();
    let safety: Value = serde_json::from_str(&text).unwrap();
    assert!(safety["lockout"].is_null() || safety["is_safe"] == false);
    safety["lockout"].as_str().map(str::to_owned)
}

async fn change(broker: &Broker, id: i32, changes: &[(&str, Option<&str>)]) -> bool {
    let change = |(key, value): &(&str, Option<&str>)| {
        let set = value.map(|it| ConfigChange::Set(it.to_owned()));
        ((*key).to_owned(), set.unwrap_or(ConfigChange::Delete))
    };
    let changes = changes.iter().map(change).collect();
    let changes = [(ConfigResource::Broker(id), changes)].into();
    let results = admin_of(broker).alter_configs(&changes).await;
    results.into_values().all(|it| it.is_ok())
}

/// Whether a client with a certificate gets an answer at this port.
async fn serves_tls(port: u16, authority: &Authority, limit: Duration) -> bool {
    let properties = Properties::default()
        .with("bootstrap.servers", format!("127.0.0.1:{port}"))
        .with("security.protocol", "SSL")
        .with("ssl.truststore.location", authority.trusted())
        .with("ssl.keystore.location", authority.issue("client"))
        .with("default.api.timeout.ms", limit.as_millis().to_string());
    let admin = Admin::new(ClientConfig::from_properties(properties).unwrap());
    admin.list_topics().await.is_ok()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Ended,
    NotReady,
    Ready,
}

fn restart(broker: &mut Broker, limit: Duration) -> Start {
    broker.kill();
    broker.launch_again();
    let mut start = Start::NotReady;
    let _ = wait::try_until("the start is decided", limit, || {
        let (status, reason) = http::get(broker.admin_port(), "/readyz").unwrap_or_default();
        if broker.has_ended() {
            start = Start::Ended;
        } else if status == 200 {
            start = Start::Ready;
        }
        Ok(start != Start::NotReady || reason.contains("is not open"))
    });
    start
}

/// Three voters. Only the third has the files that are corrupt, and the first is asked about it.
struct Site {
    brokers: [Broker; 3],
    authority: Authority,
    tls_port: u16,
    /// The bucket never answers.
    _bucket: TcpListener,
}

impl Site {
    async fn start() -> Self {
        let authority = Authority::new();
        let bucket = TcpListener::bind("127.0.0.1:0").unwrap();
        let tls_port = port::unused();
        let file = |name, content| authority.write(name, content);
        let trusted = fs::read_to_string(authority.trusted()).unwrap();
        let common = Setup::default()
            .set(
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,SSL:SSL,SASL:SASL_PLAINTEXT",
            )
            .set("ssl.keystore.location", &authority.issue("others"))
            .set("ssl.truststore.location", &authority.trusted());
        let keys = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n";
        let provider = "org.apache.kafka.common.config.provider.FileConfigProvider";
        let third = [
            (KEYSTORE, authority.issue("listener")),
            ("listener.name.ssl.ssl.client.auth", "required".to_owned()),
            (
                "listener.name.ssl.ssl.truststore.location",
                file("clients.pem", &trusted),
            ),
            (
                "listener.name.ssl.ssl.crl.location",
                authority.revoke(1, &[], 2100),
            ),
            (
                "listener.name.controller.ssl.keystore.location",
                authority.issue("voter"),
            ),
            (
                "listener.name.controller.ssl.truststore.location",
                file("voters.pem", &trusted),
            ),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256".to_owned()),
            ("admin.ssl.enable", "true".to_owned()),
            (
                "listener.name.admin.ssl.keystore.location",
                authority.issue("admin"),
            ),
            ("admin.token.file", file("token", TOKEN)),
            ("console.listener", "127.0.0.1:0".to_owned()),
            ("console.ssl.enable", "true".to_owned()),
            (
                "listener.name.console.ssl.keystore.location",
                authority.issue("console"),
            ),
            ("tier.relay.url", "s3://bucket/prefix".to_owned()),
            (
                "tier.endpoint",
                format!("http://{}", bucket.local_addr().unwrap()),
            ),
            ("tier.credentials", "file".to_owned()),
            ("tier.credentials.path", file("bucket-keys", keys)),
            ("config.providers", "file".to_owned()),
            ("config.providers.file.class", provider.to_owned()),
            (
                "num.partitions",
                format!("${{file:{}:count}}", file("provided", "count=1")),
            ),
        ];
        let mut plan = Plan::new();
        plan.base = common.clone();
        let [first, second] = [1, 2].map(|node| plan.launch(node));
        let base = third
            .iter()
            .fold(common, |it, (key, value)| it.set(key, value));
        let base = base.listener("SSL", tls_port);
        plan.base = base.listener("SASL", port::unused());
        let mut brokers = [first, second, plan.launch(3)];
        brokers.iter_mut().for_each(Broker::wait_until_ready);

        let jaas = "KafkaServer { PlainLoginModule required user_alice=\"a\"; };";
        let option = format!("-Djava.security.auth.login.config={}", file("jaas", jaas));
        let third = &mut brokers[2];
        third.set_variable("KAFKA_OPTS", option.as_ref());
        // Only the JAAS file has the users of this mechanism.
        third.set("sasl.enabled.mechanisms", "PLAIN");
        third.allow_error("the listener SSL");
        let dynamic = authority.issue("dynamic");
        assert!(change(third, 3, &[(KEYSTORE, Some(&dynamic))]).await);
        assert_eq!(restart(third, PATIENCE), Start::Ready);
        Self {
            brokers,
            authority,
            tls_port,
            _bucket: bucket,
        }
    }

    async fn check(&mut self, name: &str, damage: Damage) {
        let case = format!("{name} is {damage:?}");
        let [asked, _, broker] = &mut self.brokers;
        // The third broker has just restarted, and nobody asks it while it counts as fenced.
        catch_up(asked);
        let is_safe = || lockout(asked, 3).is_none().then_some(());
        wait::until(&format!("a restart is safe before {case}"), is_safe);
        let path = Path::new(&self.authority.trusted()).with_file_name(name);
        let good = fs::read_to_string(&path).unwrap();
        fs::remove_file(&path).unwrap();
        match damage {
            Damage::Missing => {}
            Damage::Corrupt => _ = self.authority.write(name, "\n"),
            Damage::Expired => {
                let owner = name.trim_end_matches(".pem");
                self.authority.issue_until(owner, 2001);
            }
            Damage::Hanging => mknodat(CWD, &path, FileType::Fifo, Mode::RWXU, 0).unwrap(),
        }
        if damage == Damage::Hanging {
            // More questions than the broker has threads for clients.
            let reasons = std::thread::scope(|scope| {
                [(); 12]
                    .map(|()| scope.spawn(|| lockout(asked, 3)))
                    .map(|it| it.join().unwrap())
            });
            assert!(reasons.iter().all(Option::is_some), "{case}");
            assert!(lockout(asked, 3).is_some(), "{case}");
            admin_of(broker).list_topics().await.unwrap();
            // A start would hang too.
            self.authority.write(name, &good);
            assert_eq!(restart(broker, PATIENCE), Start::Ready, "{case}");
            return;
        }
        let reason = lockout(asked, 3);
        let passes_check = broker.passes_check();
        let limit = if reason.is_none() { PATIENCE } else { DOUBT };
        let start = restart(broker, limit);
        let works =
            start == Start::Ready && serves_tls(self.tls_port, &self.authority, limit).await;
        assert_eq!(
            reason.is_none(),
            works,
            "{case}: {reason:?}, and then {start:?}"
        );
        assert!(damage != Damage::Missing || !works, "{case}, and unused");
        if damage == Damage::Expired {
            // `--check` does not know the dynamic configs.
            assert_eq!(passes_check, name == "dynamic.pem", "{case}");
        } else {
            assert_eq!(passes_check, start != Start::Ended, "{case}: {start:?}");
            assert_eq!(start == Start::Ready, works, "{case}");
        }
        self.authority.write(name, &good);
        assert_eq!(restart(broker, PATIENCE), Start::Ready, "{case}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_answer_about_a_damaged_file_agrees_with_a_restart() {
    use Damage::{Corrupt, Expired, Hanging, Missing};
    const ANY: &[Damage] = &[Missing, Corrupt, Hanging];
    const OF_KEYSTORE: &[Damage] = &[Missing, Corrupt, Hanging, Expired];
    // Each file, its kinds of corruption, and the one that always runs.
    let files = [
        ("listener.pem", OF_KEYSTORE, Hanging),
        ("dynamic.pem", OF_KEYSTORE, Missing),
        ("voter.pem", OF_KEYSTORE, Expired),
        ("voters.pem", ANY, Corrupt),
        ("clients.pem", ANY, Missing),
        ("ca.crl", ANY, Corrupt),
        ("admin.pem", ANY, Missing),
        ("console.pem", ANY, Corrupt),
        // The token may come through a pipe.
        ("token", &[Missing, Corrupt], Corrupt),
        ("bucket-keys", ANY, Missing),
        ("provided", ANY, Corrupt),
        ("jaas", ANY, Missing),
    ];
    let mut site = Site::start().await;
    for (name, kinds, always) in files {
        for damage in kinds.iter().filter(|it| runs_all() || **it == always) {
            site.check(name, *damage).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_accepted_pair_of_listener_changes_survives_a_restart() {
    let authority = Authority::new();
    let [ssl, added] = [port::unused(), port::unused()];
    let mut broker = Setup::default()
        .listener("SSL", ssl)
        .set(
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,SSL:SSL,NEW:SSL",
        )
        .set("ssl.keystore.location", &authority.issue("broker"))
        .start();
    let plain = format!("PLAINTEXT://{}", broker.bootstrap());
    let with_added = format!("{plain},SSL://127.0.0.1:{ssl},NEW://127.0.0.1:{added}");
    let [good, trusted] = [authority.issue("other"), authority.trusted()];
    let expired = authority.issue_until("expired", 2001);
    let rubbish = authority.write("rubbish", "rubbish");
    let crl = authority.revoke(1, &[], 2100);
    let edits = [
        (KEYSTORE, Some(&*good)),
        (KEYSTORE, Some(&*expired)),
        (KEYSTORE, Some(&*rubbish)),
        (KEYSTORE, None),
        ("listener.name.new.ssl.keystore.location", Some(&*rubbish)),
        ("listeners", Some(&*with_added)),
        ("listeners", Some(&*plain)),
        ("listener.name.ssl.ssl.truststore.location", Some(&*trusted)),
        ("listener.name.ssl.ssl.truststore.location", Some(&*rubbish)),
        ("listener.name.ssl.ssl.client.auth", Some("required")),
        ("listener.name.ssl.ssl.crl.location", Some(&*crl)),
    ];
    let reset: std::collections::BTreeSet<_> = edits.iter().map(|it| (it.0, None)).collect();
    let reset = Vec::from_iter(reset);
    let mut answers = [0; 2];
    for (one, first) in edits.iter().enumerate() {
        for (other, second) in edits.iter().enumerate() {
            if !runs_all() && one.abs_diff(other) != 1 {
                continue;
            }
            let case = format!("{first:?}, {second:?}");
            let mut ports = vec![ssl];
            for edit in [first, second] {
                let is_accepted = change(&broker, 1, &[*edit]).await;
                answers[usize::from(is_accepted)] += 1;
                if is_accepted && edit.0 == "listeners" {
                    ports = vec![ssl, added];
                    ports.retain(|it| edit.1.unwrap().contains(&format!(":{it}")));
                }
            }
            assert_eq!(lockout(&broker, 1), None, "{case}");
            assert_eq!(restart(&mut broker, PATIENCE), Start::Ready, "{case}");
            for port in ports {
                assert!(serves_tls(port, &authority, PATIENCE).await, "{case}");
            }
            assert!(change(&broker, 1, &reset).await, "{case}");
        }
    }
    assert!(answers.iter().all(|it| 5 < *it), "{answers:?}");
}
