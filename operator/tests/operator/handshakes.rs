//! TLS handshakes in memory with the broker's own TLS code, and a company that issues certificates.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use odradek_operator::{
    kubernetes::secret::{encode, entry},
    pki::authority::Identity,
};
use odradek_security::{
    distinguished_name,
    tls::{TlsSettings, server::ClientAuth},
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    date_time_ymd,
};
use rustls::{
    ClientConnection, Connection, ServerConnection, pki_types::UnixTime,
    time_provider::TimeProvider,
};
use serde_json::{Value, json};

use super::world::World;

pub(crate) const CORE: &str = "/api/v1/namespaces/default";

/// The time at which a [`World`] is created.
pub(crate) const BEGIN: &str = "2026-01-01T00:00:00Z";

/// A root CA that signs any subject.
pub(crate) struct Company(CertifiedIssuer<'static, KeyPair>);

impl Company {
    pub(crate) fn new() -> Self {
        Self::until(2100, 1, 1)
    }

    pub(crate) fn until(year: i32, month: u8, day: u8) -> Self {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.not_after = date_time_ymd(year, month, day);
        Self(CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap())
    }

    pub(crate) fn root(&self) -> String {
        self.0.pem()
    }

    /// An empty CRL, in PEM.
    pub(crate) fn crl(&self) -> String {
        let parameters = rcgen::CertificateRevocationListParams {
            this_update: date_time_ymd(2000, 1, 1),
            next_update: date_time_ymd(2100, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: Vec::new(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        parameters.signed_by(&self.0).unwrap().pem().unwrap()
    }

    /// The CA itself, with its key.
    pub(crate) fn authority(&self) -> Identity {
        Identity {
            key: self.0.key().serialize_pem().into(),
            chain: self.root(),
            bundle: self.root(),
        }
    }

    /// A certificate for servers and clients, with an optional organization.
    pub(crate) fn issue(&self, organization: Option<&str>, name: &str, hosts: &[&str]) -> Identity {
        let hosts: Vec<_> = hosts.iter().map(|&it| it.to_owned()).collect();
        let mut parameters = CertificateParams::new(hosts).unwrap();
        let mut subject = DistinguishedName::new();
        if let Some(organization) = organization {
            subject.push(DnType::OrganizationName, organization);
        }
        subject.push(DnType::CommonName, name);
        parameters.distinguished_name = subject;
        let key = KeyPair::generate().unwrap();
        Identity {
            chain: parameters.signed_by(&key, &self.0).unwrap().pem(),
            key: key.serialize_pem().into(),
            bundle: self.root(),
        }
    }
}

/// A Secret of the type `kubernetes.io/tls`.
pub(crate) fn secret(name: &str, identity: &Identity) -> Value {
    json!({
        "metadata": { "name": name },
        "data": {
            "tls.key": encode(identity.key.reveal()),
            "tls.crt": encode(&identity.chain),
            "ca.crt": encode(&identity.bundle),
        },
    })
}

impl World {
    pub(crate) fn put_certificate(&self, secret: Value) {
        self.server.put(&format!("{CORE}/secrets"), secret);
    }

    /// The key and the certificates in a Secret.
    pub(crate) fn identity(&self, secret: &str) -> Identity {
        let secret = self.server.get(&format!("{CORE}/secrets/{secret}"));
        let entry = |name| entry(secret.as_ref().unwrap(), name).unwrap();
        Identity {
            key: entry("tls.key").into(),
            chain: entry("tls.crt"),
            bundle: entry("ca.crt"),
        }
    }

    /// The `ca.crt` for clients.
    pub(crate) fn client_bundle(&self) -> String {
        let public = self.server.get(&format!("{CORE}/configmaps/demo-kafka-ca"));
        let public = public.unwrap();
        public["data"]["ca.crt"].as_str().unwrap().to_owned()
    }

    /// A value in the file of broker 1.
    pub(crate) fn broker_property(&self, key: &str) -> Option<String> {
        let files = self
            .server
            .get(&format!("{CORE}/configmaps/demo-brokers"))?;
        let mut lines = files["data"]["demo-broker-1.properties"].as_str()?.lines();
        let value = lines.find_map(|line| line.strip_prefix(key)?.strip_prefix('='))?;
        Some(value.replace("\\\\", "\\"))
    }

    /// The Secret that broker 1 mounts at the file or folder in a key.
    pub(crate) fn mounted_secret(&self, key: &str) -> Value {
        let path = self.broker_property(key).unwrap();
        let pod = &self.server.get(&Self::pod(1)).unwrap()["spec"];
        let mounts = pod["containers"][0]["volumeMounts"].as_array().unwrap();
        let folder = path.trim_end_matches("/ca.crt");
        let mount = mounts.iter().find(|it| it["mountPath"] == folder).unwrap();
        let mut volumes = pod["volumes"].as_array().unwrap().iter();
        volumes.find(|it| it["name"] == mount["name"]).unwrap()["secret"].clone()
    }

    /// The certificate that a listener presents.
    pub(crate) fn presented(&self, listener: &str) -> Identity {
        let key = format!("listener.name.{listener}.ssl.keystore.location");
        self.identity(self.mounted_secret(&key)["secretName"].as_str().unwrap())
    }

    /// Asserts that a condition is true for this reason, with this text in its message.
    #[track_caller]
    pub(crate) fn assert_says(&self, condition: &str, reason: &str, text: &str) {
        let cluster = self.server.cluster();
        let mut all = cluster["status"]["conditions"].as_array().unwrap().iter();
        let found = all.find(|it| it["type"] == condition).unwrap();
        let has_text = found["message"].as_str().unwrap().contains(text);
        assert!(
            found["status"] == "True" && found["reason"] == reason && has_text,
            "{found}"
        );
    }
}

#[derive(Debug)]
struct Clock(Timestamp);

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        let since_epoch = self.0.as_duration().unsigned_abs();
        Some(UnixTime::since_unix_epoch(since_epoch))
    }
}

/// One connection. A client with a certificate must show it, and the server trusts its own bundle.
pub(crate) struct Dial<'a> {
    pub(crate) server: &'a Identity,
    pub(crate) host: &'a str,
    /// The CAs that the client trusts.
    pub(crate) trusted: &'a str,
    pub(crate) client: Option<&'a Identity>,
    pub(crate) at: &'a str,
}

impl Dial<'_> {
    /// Returns the client's subject, if it has a certificate.
    pub(crate) fn run(&self) -> Result<Option<String>, rustls::Error> {
        let settings = |identity: Option<&Identity>, trusted: &str| {
            let settings = TlsSettings::read(|key| match key {
                "ssl.keystore.key" => Some(identity?.key.reveal()),
                "ssl.keystore.certificate.chain" => Some(&identity?.chain),
                "ssl.truststore.certificates" => Some(trusted),
                _ => None,
            });
            settings.unwrap()
        };
        let clock = Arc::new(Clock(self.at.parse().unwrap()));
        let client = settings(self.client, self.trusted).client().unwrap();
        let mut client = Arc::unwrap_or_clone(client);
        client.time_provider = clock.clone();
        let demand = self.client.map(|_| ClientAuth::Required);
        let server = settings(Some(self.server), &self.server.bundle);
        let server = server.server(demand.unwrap_or_default()).unwrap();
        let mut server = Arc::unwrap_or_clone(server.config);
        server.time_provider = clock;

        let host = self.host.to_owned().try_into().unwrap();
        let mut client = ClientConnection::new(client.into(), host)?.into();
        let mut server: Connection = ServerConnection::new(server.into())?.into();
        while server.is_handshaking() {
            transfer(&mut client, &mut server)?;
            transfer(&mut server, &mut client)?;
        }
        let chain = server.peer_certificates();
        Ok(chain.map(|it| distinguished_name::subject(&it[0]).unwrap()))
    }
}

pub(crate) fn transfer(from: &mut Connection, to: &mut Connection) -> Result<(), rustls::Error> {
    let mut bytes = Vec::new();
    from.write_tls(&mut bytes).unwrap();
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()?;
    }
    Ok(())
}
