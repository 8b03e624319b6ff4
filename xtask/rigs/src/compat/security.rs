//! Runs the cases over SSL, SASL_PLAINTEXT and SASL_SSL, with each mechanism that a client has.
//!
//! Both brokers get the same settings. tests/compat/README.md lists the variables that tell a
//! program how to connect.

use std::{fmt, fs, path::PathBuf, process::Command};

use anyhow::ensure;
use odradek_harness::{
    log_errors::check_log,
    port::first_free,
    process::Running,
    server::{Server, more_listeners},
};

use super::{
    Arguments, Run, STOP_LIMIT, Subject,
    cases::{self, Case},
    client::{self, Build, Client, Program},
    execution::{self, CaseContext, CaseOutcome},
    remove,
};
use crate::{
    credentials::{Credentials, TOKEN_PARTY},
    workspace,
};

const PROTOCOLS: [&str; 3] = ["SSL", "SASL_PLAINTEXT", "SASL_SSL"];
const MECHANISMS: [&str; 4] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];
const USER: &str = "alice";
const PASSWORD: &str = "wonderland";
const PACKAGE: &str = "org.apache.kafka.common.security";

/// One way to connect.
#[derive(Debug, Clone, Copy)]
struct Access {
    protocol: &'static str,
    /// `None` for SSL, where the client presents a certificate.
    mechanism: Option<&'static str>,
    port: u16,
}

/// The state that all clients of a run share.
struct Ground<'a> {
    run: &'a Run,
    cases: Vec<&'static Case>,
    credentials: Credentials,
    token: String,
}

/// The number of cases by their outcome.
#[derive(Debug, Default)]
struct Counts {
    passed: usize,
    failed: usize,
}

pub(super) fn run(run: &Run, arguments: &Arguments) -> anyhow::Result<()> {
    ensure!(!arguments.cluster, "this part runs on one broker");
    let folder = run.folder.join("security");
    let credentials = Credentials::make(&folder)?;
    let ground = Ground {
        run,
        cases: cases::named(&arguments.cases)?,
        token: credentials.sign_token(USER)?,
        credentials,
    };
    let mut programs = Vec::new();
    for client in client::find(&arguments.clients)? {
        match client.build(&folder)? {
            Build::Ready(program) => programs.push((client, program)),
            Build::Skipped(reason) => {
                ensure!(arguments.require.is_none(), "{}: {reason}", client.id);
                println!("{}: skipped: {reason}", client.id);
            }
        }
    }
    let mut counts = Counts::default();
    for &subject in &run.subjects {
        for (client, program) in &programs {
            // Each client leaves hundreds of topics, which would slow down the next one.
            let port = first_free(run.port, 5)?;
            let (running, log) = ground.start(subject, port)?;
            for access in Access::all(port).filter(|access| access.is_known_to(client)) {
                let name = format!("{}-{}-{access}", subject.name(), client.id);
                ground.run_cases(&name, program, access, &mut counts)?;
            }
            running.terminate(STOP_LIMIT)?;
            check_log(&log)?;
        }
    }
    println!("{} cases passed", counts.passed);
    ensure!(counts.failed == 0, "{} cases failed", counts.failed);
    ensure!(0 < counts.passed, "no case could run");
    Ok(())
}

impl Ground<'_> {
    /// Starts a broker with all listeners, and creates the user of SCRAM.
    fn start(&self, subject: Subject, port: u16) -> anyhow::Result<(Running, PathBuf)> {
        let mut settings = self.credentials.settings("broker");
        settings.extend(more_listeners(port, &PROTOCOLS, subject == Subject::Kafka));
        let keys = self.credentials.path("jwks.json");
        settings.extend([
            "ssl.client.auth=required".to_owned(),
            format!("sasl.enabled.mechanisms={}", MECHANISMS.join(",")),
            format!("sasl.oauthbearer.jwks.endpoint.url=file:{keys}"),
            format!("sasl.oauthbearer.expected.issuer={TOKEN_PARTY}"),
            format!("sasl.oauthbearer.expected.audience={TOKEN_PARTY}"),
        ]);
        for listener in ["listener.name.sasl_plaintext", "listener.name.sasl_ssl"] {
            settings.extend(MECHANISMS.map(|mechanism| {
                let users = format!("user_{USER}=\"{PASSWORD}\"");
                let jaas = jaas(mechanism, if mechanism == "PLAIN" { &users } else { "" });
                format!("{listener}.{}.{jaas}", mechanism.to_lowercase())
            }));
            settings.push(format!(
                "{listener}.oauthbearer.sasl.server.callback.handler.class=\
                 {PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler"
            ));
        }
        let data = self.run.folder.join("security").join(subject.name());
        remove(&data)?;
        let settings: Vec<_> = settings.iter().map(String::as_str).collect();
        let broker = Server::standalone(&self.run.program(subject)?, port, &data, &settings)?;
        let tool = workspace::build_debug("odradek")?;
        let log = data.with_extension("log");
        let _ = fs::remove_file(&log);
        let running = broker.start(&log)?;
        for hash in [256, 512] {
            let words = format!(
                "configs --bootstrap-server {} --alter --entity-type users --entity-name {USER} \
                 --add-config SCRAM-SHA-{hash}=[password={PASSWORD}]",
                broker.address()
            );
            workspace::output(Command::new(&tool).args(words.split(' ')))?;
        }
        Ok((running, log))
    }

    fn run_cases(
        &self,
        name: &str,
        program: &Program,
        access: Access,
        counts: &mut Counts,
    ) -> anyhow::Result<()> {
        let logs = self.run.folder.join("logs/security").join(name);
        fs::create_dir_all(&logs)?;
        let place = CaseContext {
            client: name,
            bootstrap: &format!("127.0.0.1:{}", access.port),
            logs: &logs,
            jobs: self.run.jobs,
            environment: &self.environment(access)?,
        };
        let outcomes = execution::run_all(program, &place, &self.cases)?;
        let passed = outcomes
            .iter()
            .filter(|it| **it == CaseOutcome::Passed)
            .count();
        println!("{name}: {passed} passed");
        counts.passed += passed;
        for (case, outcome) in self.cases.iter().zip(outcomes) {
            if let CaseOutcome::Failed(reason) = outcome {
                println!("{name}: {} failed: {reason}", case.name);
                counts.failed += 1;
            }
        }
        Ok(())
    }

    /// Writes the two configuration files, and returns the variables.
    fn environment(&self, access: Access) -> anyhow::Result<Vec<(&'static str, String)>> {
        let path = |name| self.credentials.path(name);
        let token_url = format!("file:{}", path("token"));
        let mut both = vec![format!("security.protocol={}", access.protocol)];
        let mut java = Vec::new();
        let mut librdkafka = Vec::new();
        if access.has_tls() {
            java.extend(self.credentials.settings("client"));
            librdkafka.extend([
                format!("ssl.ca.location={}", path("ca.pem")),
                format!("ssl.certificate.location={}", path("client.pem")),
                format!("ssl.key.location={}", path("client.pem")),
            ]);
        }
        both.extend(access.mechanism.map(|it| format!("sasl.mechanism={it}")));
        match access.mechanism {
            None => {}
            Some(mechanism @ "OAUTHBEARER") => java.extend([
                jaas(mechanism, ""),
                format!("sasl.oauthbearer.token.endpoint.url={token_url}"),
                format!(
                    "sasl.login.callback.handler.class=\
                     {PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler"
                ),
            ]),
            Some(mechanism) => {
                java.push(jaas(
                    mechanism,
                    &format!("username=\"{USER}\" password=\"{PASSWORD}\""),
                ));
                librdkafka.push(format!("sasl.username={USER}\nsasl.password={PASSWORD}"));
            }
        }
        for (name, lines) in [("java.conf", java), ("librdkafka.conf", librdkafka)] {
            fs::write(path(name), [both.clone(), lines].concat().join("\n") + "\n")?;
        }
        Ok(vec![
            ("COMPAT_JAVA_CONFIG", path("java.conf")),
            ("COMPAT_LIBRDKAFKA_CONFIG", path("librdkafka.conf")),
            ("COMPAT_PROTOCOL", access.protocol.to_owned()),
            (
                "COMPAT_MECHANISM",
                access.mechanism.unwrap_or("").to_owned(),
            ),
            ("COMPAT_CA", path("ca.pem")),
            ("COMPAT_KEYSTORE", path("client.pem")),
            ("COMPAT_USER", USER.to_owned()),
            ("COMPAT_PASSWORD", PASSWORD.to_owned()),
            ("COMPAT_TOKEN", self.token.clone()),
            ("COMPAT_TOKEN_URL", token_url),
        ])
    }
}

impl Access {
    /// All ways to connect to a broker whose first listener has that port.
    fn all(port: u16) -> impl Iterator<Item = Self> {
        let listeners = PROTOCOLS.into_iter().zip(port + 2..);
        listeners.flat_map(|(protocol, port)| {
            let mechanisms = match protocol {
                "SSL" => vec![None],
                _ => MECHANISMS.map(Some).to_vec(),
            };
            mechanisms.into_iter().map(move |mechanism| Self {
                protocol,
                mechanism,
                port,
            })
        })
    }

    fn has_tls(self) -> bool {
        self.protocol.ends_with("SSL")
    }

    fn is_known_to(self, client: &Client) -> bool {
        let has = |name: &str| client.manifest.security.iter().any(|it| it == name);
        (!self.has_tls() || has("SSL")) && self.mechanism.is_none_or(has)
    }
}

/// This text becomes part of topic names.
impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mechanism = self.mechanism.unwrap_or("certificate");
        write!(f, "{}-{mechanism}", self.protocol.replace('_', "-"))
    }
}

/// The line `sasl.jaas.config` for a mechanism.
fn jaas(mechanism: &str, options: &str) -> String {
    let module = match mechanism {
        "PLAIN" => "plain.Plain",
        "OAUTHBEARER" => "oauthbearer.OAuthBearer",
        _ => "scram.Scram",
    };
    format!("sasl.jaas.config={PACKAGE}.{module}LoginModule required {options};")
}
