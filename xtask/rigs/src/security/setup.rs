//! The certificates, the broker settings and the client files. Both brokers get the same ones.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::workspace;

/// The listeners, in the order of their ports. On `PLAINTEXT` everybody is a super user.
const LISTENERS: [&str; 5] = [
    "PLAINTEXT",
    "CONTROLLER",
    "SASL_PLAINTEXT",
    "SSL",
    "SASL_SSL",
];

/// Writes `ca.pem`, and for each name `NAME.pem` with a key and a certificate.
const CERTIFICATES: &str = r#"
key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
openssl req -x509 $key -days 2 -subj /CN=authority -keyout ca.key -out ca.pem
echo subjectAltName=IP:127.0.0.1 > names
issue() {
    openssl req $key -subj /CN=$2 -keyout $1.pem -out request
    openssl x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial -extfile names \
        -days $3 >> $1.pem
}
issue broker broker 2
issue alice alice 2
issue bob bob 2
issue expired alice 0
"#;

/// A folder with certificates, and the first port of the broker.
pub(super) struct Setup {
    folder: PathBuf,
    port: u16,
}

/// How a client connects.
#[derive(Debug, Clone, Copy)]
pub(super) struct Client {
    /// The name of the listener, which is also its security protocol.
    pub(super) listener: &'static str,
    /// The name of the file with the certificate.
    pub(super) certificate: Option<&'static str>,
    /// The SASL mechanism, the user and the password.
    pub(super) login: Option<[&'static str; 3]>,
}

impl Setup {
    /// Makes the certificates. Needs `openssl`.
    pub(super) fn new(folder: &Path, port: u16) -> anyhow::Result<Self> {
        let log = fs::File::create(folder.join("openssl.log"))?;
        let mut shell = Command::new("sh");
        workspace::run(
            shell
                .args(["-ec", CERTIFICATES])
                .current_dir(folder)
                .stderr(log),
        )?;
        let folder = folder.to_owned();
        Ok(Self { folder, port })
    }

    pub(super) fn address(&self, listener: &str) -> String {
        let place = LISTENERS.iter().position(|name| *name == listener);
        let place = place.expect("callers name one of the listeners");
        format!("127.0.0.1:{}", usize::from(self.port) + place)
    }

    /// One `key=value` on each line.
    pub(super) fn broker_settings(&self) -> String {
        let listeners = LISTENERS.map(|name| format!("{name}://{}", self.address(name)));
        let listeners = listeners.join(",");
        let plain = login_module("PLAIN");
        let scram = login_module("SCRAM");
        let stores = self.store("truststore", "ca") + &self.store("keystore", "broker");
        format!(
            "{stores}listeners={listeners}\n\
             advertised.listeners={listeners}\n\
             controller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\
             SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n\
             ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/\n\
             listener.name.ssl.ssl.client.auth=required\n\
             listener.name.sasl_ssl.ssl.client.auth=required\n\
             listener.name.sasl_ssl.sasl.enabled.mechanisms=SCRAM-SHA-512\n\
             listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={scram} required;\n\
             listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN\n\
             listener.name.sasl_plaintext.plain.sasl.jaas.config={plain} required \
             user_alice=\"a\" user_bob=\"b\";\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:ANONYMOUS\n\
             log.retention.ms=-1\n\
             group.consumer.session.timeout.ms=3600000\n\
             group.consumer.max.session.timeout.ms=3600000\n\
             group.share.session.timeout.ms=3600000\n\
             group.share.max.session.timeout.ms=3600000\n\
             share.coordinator.state.topic.num.partitions=1\n\
             offsets.topic.num.partitions=1\n\
             transaction.state.log.num.partitions=1\n"
        )
    }

    /// Writes the file for `--command-config`, and returns its path.
    pub(super) fn client_file(&self, client: Client) -> anyhow::Result<PathBuf> {
        let mut lines = vec![format!("security.protocol={}\n", client.listener)];
        if client.listener.ends_with("SSL") {
            lines.push(self.store("truststore", "ca"));
        }
        lines.extend(client.certificate.map(|name| self.store("keystore", name)));
        if let Some([mechanism, user, password]) = client.login {
            lines.push(format!(
                "sasl.mechanism={mechanism}\n\
                 sasl.jaas.config={} required username=\"{user}\" password=\"{password}\";\n",
                login_module(mechanism)
            ));
        }
        let path = self.folder.join("client.properties");
        fs::write(&path, lines.concat())?;
        Ok(path)
    }

    fn store(&self, store: &str, name: &str) -> String {
        let folder = self.folder.display();
        format!("ssl.{store}.type=PEM\nssl.{store}.location={folder}/{name}.pem\n")
    }
}

fn login_module(mechanism: &str) -> &'static str {
    match mechanism {
        "PLAIN" => "org.apache.kafka.common.security.plain.PlainLoginModule",
        _ => "org.apache.kafka.common.security.scram.ScramLoginModule",
    }
}
