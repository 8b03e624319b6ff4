//! Java's client and franz-go log in with tokens from a real OAuth server, and get the rights of
//! their groups. No ACL names a user. Apache Kafka has no such ACLs, so nothing is compared.

use std::{fs, path::Path, process::Command, time::Duration};

use anyhow::{Context, ensure};
use odradek_harness::{
    http,
    log_errors::check_log,
    port::first_free,
    process::{self, Running},
    server::{self, Server, more_listeners},
    wait,
};
use regex::Regex;

use super::{
    Arguments, STOP_LIMIT, cases,
    client::{self, Build, Program},
    execution::{self, CaseContext, CaseOutcome},
};
use crate::workspace;

/// This case creates a topic, writes to it, and reads from it.
const CASE: &str = "produce-none";

const ACLS: [&str; 3] = [
    // With Write on another prefix, an intern gets a producer id, and fails only at the topic.
    "--allow-principal Group:/teams/ops --operation All --topic other-",
    "--deny-principal Group:interns --operation Write",
    "--deny-principal Group:sensors --operation Read",
];

const DENIED: &str = "TopicAuthorizationException|TOPIC_AUTHORIZATION_FAILED";
const REFUSED: &str = "invalid_token|unexpected data in oauth response";

/// The accounts of `server.js`, each with a pattern of its error.
const ACCOUNTS: [(&str, Option<&str>); 6] = [
    ("member", None),
    ("outsider", Some(DENIED)),
    ("intern", Some(DENIED)),
    ("sensor", Some(DENIED)),
    ("crowded", Some(REFUSED)),
    ("linked", Some(REFUSED)),
];

/// The ports, counted from the broker's PLAINTEXT port.
const ADMIN: u16 = 1;
const SASL: u16 = 2;
const PROVIDER: u16 = 3;

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let skip = |reason: &str| {
        ensure!(arguments.require.is_none(), "{reason}");
        println!("oauth: skipped: {reason}");
        anyhow::Ok(())
    };
    if !process::is_installed("npm", "--version") {
        return skip("npm is not installed");
    }
    let _lock = workspace::lock("compat/oauth")?;
    fs::remove_dir_all(workspace::target_folder("compat/oauth/run")?)?;
    let folder = workspace::target_folder("compat/oauth/run")?;
    if let Err(error) = process::output(&mut install_provider(&folder)?) {
        return skip(&format!("{error:#}"));
    }
    let port = first_free(arguments.port, PROVIDER + 1)?;
    let _provider = start_provider(&folder, port + PROVIDER)?;
    let broker = start_broker(&folder, port)?;
    for client in client::find(&["franz-go", "java"].map(str::to_owned))? {
        match client.build(&folder)? {
            Build::Ready(program) => check(&program, &client.id, &folder, port)?,
            Build::Skipped(reason) => skip(&format!("{}: {reason}", client.id))?,
        }
    }
    broker.terminate(STOP_LIMIT)?;
    check_log(&folder.join("broker.log"))
}

/// Copies the provider's files, and returns the command that fetches its packages.
fn install_provider(folder: &Path) -> anyhow::Result<Command> {
    let sources = workspace::root().join("tests/compat/oauth-server");
    for name in [".npmrc", "package.json", "package-lock.json", "server.js"] {
        fs::copy(sources.join(name), folder.join(name))?;
    }
    let mut npm = Command::new("npm");
    npm.args(["ci", "--prefer-offline"]).current_dir(folder);
    Ok(npm)
}

fn start_provider(folder: &Path, port: u16) -> anyhow::Result<Running> {
    let mut node = Command::new("node");
    node.arg(folder.join("server.js")).arg(port.to_string());
    let mut provider = Running::start("the OAuth server", &mut node)?;
    wait::try_until("the OAuth server answers", Duration::from_mins(1), || {
        provider.check_alive()?;
        Ok(matches!(http::get(port, "/jwks"), Ok((200, _))))
    })?;
    Ok(provider)
}

fn start_broker(folder: &Path, port: u16) -> anyhow::Result<Running> {
    let listeners = more_listeners(port, &["SASL_PLAINTEXT"], false).join("\n");
    let issuer = format!("http://127.0.0.1:{}", port + PROVIDER);
    let settings = format!(
        "{listeners}\n\
         console.listener=\n\
         sasl.enabled.mechanisms=OAUTHBEARER\n\
         sasl.oauthbearer.jwks.endpoint.url={issuer}/jwks\n\
         sasl.oauthbearer.expected.issuer={issuer}\n\
         sasl.oauthbearer.expected.audience=kafka\n\
         sasl.oauthbearer.groups.claim.name=groups\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS"
    );
    let settings: Vec<_> = settings.lines().collect();
    let program = server::Program::Odradek(workspace::build_debug("odradek-broker")?);
    let broker = Server::standalone(&program, port, &folder.join("data"), &settings)?;
    let running = broker.start(&folder.join("broker.log"))?;
    let cli = workspace::build_debug("odradek")?;
    for acl in ACLS {
        let line = format!(
            "acls --bootstrap-server 127.0.0.1:{port} --add {acl} --topic ops- \
             --resource-pattern-type prefixed"
        );
        process::output(Command::new(&cli).args(line.split(' ')))?;
    }
    Ok(running)
}

/// Runs the case with each account.
fn check(program: &Program, client: &str, folder: &Path, port: u16) -> anyhow::Result<()> {
    let case = cases::named(&[CASE.to_owned()])?[0];
    for (account, error) in ACCOUNTS {
        let name = format!("ops-{client}-{account}");
        let logs = folder.join(&name);
        fs::create_dir(&logs)?;
        let place = CaseContext {
            client: &name,
            bootstrap: &format!("127.0.0.1:{}", port + SASL),
            logs: &logs,
            jobs: 1,
            environment: &login(account, &logs, port + PROVIDER)?,
        };
        let outcome = execution::finish(execution::start(program, &place, case)?, &place, case)?;
        let is_expected = match (&outcome, error) {
            (CaseOutcome::Passed, None) => true,
            (CaseOutcome::Failed(said), Some(pattern)) => Regex::new(pattern)?.is_match(said),
            _ => false,
        };
        ensure!(
            is_expected,
            "unexpected: {outcome:?}; see {}",
            logs.display()
        );
        println!("oauth: {client} as {account}: as expected");
    }
    let (_, metrics) = http::get(port + ADMIN, "/metrics")?;
    for reason in ["too_many", "overage"] {
        let label = format!("reason=\"{reason}\"");
        ensure!(metrics.contains(&label), "no metric has {label}");
    }
    Ok(())
}

/// The variables of a client. Java's client fetches its own token, but franz-go cannot.
fn login(account: &str, folder: &Path, port: u16) -> anyhow::Result<Vec<(&'static str, String)>> {
    const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";
    let form = format!("grant_type=client_credentials&client_id={account}");
    let header = "Content-Type: application/x-www-form-urlencoded\r\n";
    let (_, grant) = http::receive(http::send(port, "POST /token", header, &form)?)?;
    let grant: serde_json::Value = serde_json::from_str(&grant)?;
    let token = grant["access_token"].as_str().context("get a token")?;
    let url = format!("http://127.0.0.1:{port}/token");
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\n\
         sasl.mechanism=OAUTHBEARER\n\
         sasl.jaas.config={PACKAGE}.OAuthBearerLoginModule required;\n\
         sasl.login.callback.handler.class={PACKAGE}.OAuthBearerLoginCallbackHandler\n\
         sasl.oauthbearer.token.endpoint.url={url}\n\
         sasl.oauthbearer.client.credentials.client.id={account}\n\
         sasl.oauthbearer.client.credentials.client.secret=example\n"
    );
    let file = folder.join("java.properties");
    fs::write(&file, properties)?;
    Ok(vec![
        ("COMPAT_JAVA_CONFIG", file.display().to_string()),
        ("COMPAT_PROTOCOL", "SASL_PLAINTEXT".to_owned()),
        ("COMPAT_MECHANISM", "OAUTHBEARER".to_owned()),
        ("COMPAT_TOKEN", token.to_owned()),
        ("COMPAT_TOKEN_URL", url),
    ])
}
