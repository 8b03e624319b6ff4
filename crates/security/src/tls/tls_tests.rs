//! Handshakes in memory, with certificates made for each test.
#![allow(clippy::unwrap_used)]

use std::{io, path::PathBuf};

use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::{ClientConnection, ServerConnection};
use tempfile::TempDir;

use super::{server::ClientAuth, *};

/// A CA, and the folder for the certificates that it issues.
struct Authority {
    certificate: rcgen::Certificate,
    issuer: Issuer<'static, KeyPair>,
    folder: TempDir,
}

impl Authority {
    fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters
            .distinguished_name
            .push(DnType::CommonName, "authority");
        let certificate = parameters.self_signed(&key).unwrap();
        let folder = TempDir::new().unwrap();
        std::fs::write(folder.path().join("ca.pem"), certificate.pem()).unwrap();
        let issuer = Issuer::new(parameters, key);
        Self {
            certificate,
            issuer,
            folder,
        }
    }

    /// A certificate for a host, valid in those years, and its key.
    fn issue(&self, host: &str, years: (i32, i32)) -> (rcgen::Certificate, KeyPair) {
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::new([host.to_owned()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, host);
        parameters.not_before = rcgen::date_time_ymd(years.0, 1, 1);
        parameters.not_after = rcgen::date_time_ymd(years.1, 1, 1);
        (parameters.signed_by(&key, &self.issuer).unwrap(), key)
    }

    /// Like `issue`, but writes the key and the certificate to a PEM file.
    fn pem(&self, host: &str, years: (i32, i32)) -> String {
        let (certificate, key) = self.issue(host, years);
        self.write(
            host,
            format!("{}{}", key.serialize_pem(), certificate.pem()),
        )
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path: PathBuf = self.folder.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.display().to_string()
    }

    fn ca(&self) -> String {
        self.folder.path().join("ca.pem").display().to_string()
    }
}

fn settings(keys: &[(&str, &str)]) -> TlsSettings {
    let value = |wanted: &str| {
        let mut keys = keys.iter();
        keys.find(|(key, _)| *key == wanted)
            .map(|(_, value)| *value)
    };
    TlsSettings::read(value).unwrap()
}

/// Runs a handshake between a server and a client that connects to `localhost`. Returns the
/// client's subject as the server sees it.
fn meet(
    server: &TlsSettings,
    client_auth: ClientAuth,
    client: &TlsSettings,
) -> Result<Option<String>, String> {
    let config = server.server(client_auth).unwrap().config;
    let mut server = ServerConnection::new(config).unwrap();
    let name = "localhost".try_into().unwrap();
    let mut client = ClientConnection::new(client.client().unwrap(), name).unwrap();
    for _ in 0..10 {
        let mut sent = Vec::new();
        client.write_tls(&mut sent).unwrap();
        server.read_tls(&mut io::Cursor::new(sent)).unwrap();
        server
            .process_new_packets()
            .map_err(|error| format!("server: {error}"))?;
        let mut sent = Vec::new();
        server.write_tls(&mut sent).unwrap();
        client.read_tls(&mut io::Cursor::new(sent)).unwrap();
        client
            .process_new_packets()
            .map_err(|error| format!("client: {error}"))?;
    }
    assert!(!client.is_handshaking() && !server.is_handshaking());
    let certificates = server.peer_certificates().unwrap_or_default();
    Ok(certificates
        .first()
        .map(|certificate| crate::distinguished_name::subject(certificate).unwrap()))
}

const NOW: (i32, i32) = (2020, 2100);

#[test]
fn clients_are_known_by_their_certificates_as_far_as_they_are_asked() {
    let authority = Authority::new();
    let ca = authority.ca();
    let alice = authority.pem("alice", NOW);
    let localhost = authority.pem("localhost", NOW);
    let server = settings(&[
        ("ssl.keystore.location", &localhost),
        ("ssl.truststore.location", &ca),
    ]);
    let nobody = settings(&[("ssl.truststore.location", &ca)]);
    let alice = settings(&[
        ("ssl.truststore.location", &ca),
        ("ssl.keystore.location", &alice),
    ]);
    assert_eq!(meet(&server, ClientAuth::None, &alice), Ok(None));
    assert_eq!(meet(&server, ClientAuth::Requested, &nobody), Ok(None));
    let known = Ok(Some("CN=alice".to_owned()));
    assert_eq!(meet(&server, ClientAuth::Requested, &alice), known);
    assert_eq!(meet(&server, ClientAuth::Required, &alice), known);
    let refused = meet(&server, ClientAuth::Required, &nobody).unwrap_err();
    assert!(refused.starts_with("server: "), "{refused}");
}

#[test]
fn certificates_that_are_not_good_are_refused_on_both_sides() {
    let authority = Authority::new();
    let stranger = Authority::new();
    let ca = authority.ca();
    let good = authority.pem("localhost", NOW);
    let trusting = settings(&[("ssl.truststore.location", &ca)]);
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let self_signed = format!("{}{}", own.signing_key.serialize_pem(), own.cert.pem());
    let bad = [
        ("UnknownIssuer", stranger.write("self-signed", self_signed)),
        ("expired", authority.pem("localhost.expired", (2000, 2001))),
        (
            "not valid yet",
            authority.pem("localhost.new", (2090, 2091)),
        ),
        // The issuer has the name of the trusted CA, but another key.
        ("BadSignature", stranger.pem("localhost", NOW)),
    ];
    for (reason, path) in &bad {
        let server = settings(&[("ssl.keystore.location", path)]);
        let refused = meet(&server, ClientAuth::None, &trusting).unwrap_err();
        assert!(refused.contains(reason), "{refused}");
        let server = settings(&[
            ("ssl.keystore.location", &good),
            ("ssl.truststore.location", &ca),
        ]);
        let client = settings(&[
            ("ssl.truststore.location", &ca),
            ("ssl.keystore.location", path),
        ]);
        let refused = meet(&server, ClientAuth::Requested, &client).unwrap_err();
        assert!(
            refused.starts_with("server: ") && refused.contains(reason),
            "{refused}"
        );
    }
}

#[test]
fn the_host_name_is_checked_unless_the_algorithm_is_empty() {
    let authority = Authority::new();
    let ca = authority.ca();
    let elsewhere = authority.pem("elsewhere", NOW);
    let server = settings(&[("ssl.keystore.location", &elsewhere)]);
    let strict = settings(&[("ssl.truststore.location", &ca)]);
    let refused = meet(&server, ClientAuth::None, &strict).unwrap_err();
    assert!(refused.contains("not valid for name"), "{refused}");
    let lax = [
        ("ssl.truststore.location", ca.as_str()),
        ("ssl.endpoint.identification.algorithm", ""),
    ];
    assert_eq!(meet(&server, ClientAuth::None, &settings(&lax)), Ok(None));
    let stranger = Authority::new();
    let server = settings(&[("ssl.keystore.location", &stranger.pem("localhost", NOW))]);
    assert!(meet(&server, ClientAuth::None, &settings(&lax)).is_err());
}

#[test]
fn stores_are_opened_by_their_content() {
    let authority = Authority::new();
    let (certificate, key) = authority.issue("localhost", NOW);
    let certificates = [&certificate, &authority.certificate];
    let certificates = certificates.map(|it| Certificate::from_der(it.der()).unwrap());
    let mut keystore = KeyStore::new();
    let chain = PrivateKeyChain::new(
        &b"1"[..],
        PrivateKey::from_der(&key.serialize_der()).unwrap(),
        certificates.clone(),
    );
    keystore.add_entry("me", KeyStoreEntry::PrivateKeyChain(chain));
    let keystore = authority.write("store.jks", keystore.writer("secret").write().unwrap());
    let mut truststore = KeyStore::new();
    let [_, ca] = certificates;
    truststore.add_entry("ca", KeyStoreEntry::Certificate(ca));
    let truststore = authority.write("trust", truststore.writer("secret").write().unwrap());
    let both = settings(&[
        ("ssl.keystore.location", &keystore),
        ("ssl.keystore.password", "secret"),
        ("ssl.truststore.location", &truststore),
        ("ssl.truststore.password", "secret"),
    ]);
    let known = Ok(Some("CN=localhost".to_owned()));
    assert_eq!(meet(&both, ClientAuth::Required, &both), known);

    // As a configuration value, without its line breaks.
    let key = key.serialize_pem().replace('\n', " ");
    let pasted = settings(&[
        ("ssl.keystore.key", &key),
        ("ssl.keystore.certificate.chain", &certificate.pem()),
        (
            "ssl.truststore.certificates",
            &authority.certificate.pem().replace('\n', " "),
        ),
    ]);
    assert_eq!(meet(&pasted, ClientAuth::Required, &both), known);
}

#[test]
fn a_store_that_cannot_be_used_says_why() {
    let authority = Authority::new();
    let jks = authority.write("old.jks", [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2]);
    let jceks = authority.write("old.jceks", [0xce, 0xce, 0xce, 0xce, 0, 0, 0, 2]);
    let rubbish = authority.write("rubbish", "rubbish");
    let ca = authority.ca();
    let encrypted = authority.write(
        "encrypted",
        format!(
            "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMAA=\n-----END ENCRYPTED PRIVATE KEY-----\n{}",
            authority.certificate.pem()
        ),
    );
    let other = {
        let (certificate, _) = authority.issue("a", NOW);
        let key = KeyPair::generate().unwrap();
        authority.write(
            "mixed",
            format!("{}{}", key.serialize_pem(), certificate.pem()),
        )
    };
    for (path, expected) in [
        (jks.as_str(), "the file is corrupt"),
        (&jceks, "keytool -importkeystore"),
        (&rubbish, "cannot be opened as PKCS#12"),
        (&ca, "has no private key"),
        ("/no/such/file", "read /no/such/file"),
        (&encrypted, "ssl.key.password"),
        (&other, "does not belong to its first certificate"),
    ] {
        let settings = settings(&[("ssl.keystore.location", path)]);
        let error = settings.server(ClientAuth::None).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let good = authority.pem("localhost", NOW);
    let error = settings(&[("ssl.keystore.location", &good)]).server(ClientAuth::Required);
    assert!(matches!(error, Err(TlsError::NoTruststore)));
}

#[test]
fn versions_and_suites_are_those_that_are_named() {
    let authority = Authority::new();
    let ca = authority.ca();
    let localhost = authority.pem("localhost", NOW);
    let server = settings(&[
        ("ssl.keystore.location", &localhost),
        ("ssl.enabled.protocols", "TLSv1.3"),
        (
            "ssl.cipher.suites",
            "TLS_RSA_WITH_AES_128_CBC_SHA,TLS_AES_128_GCM_SHA256",
        ),
    ]);
    let client = |key, value| settings(&[("ssl.truststore.location", ca.as_str()), (key, value)]);
    let old = client("ssl.enabled.protocols", "TLSv1.2");
    assert!(meet(&server, ClientAuth::None, &old).is_err());
    let other = client("ssl.cipher.suites", "TLS_AES_256_GCM_SHA384");
    assert!(meet(&server, ClientAuth::None, &other).is_err());
    let same = client("ssl.cipher.suites", "TLS_AES_128_GCM_SHA256");
    assert_eq!(meet(&server, ClientAuth::None, &same), Ok(None));

    for (key, value) in [
        ("ssl.enabled.protocols", "TLSv1.1"),
        ("ssl.cipher.suites", "TLS_RSA_WITH_AES_128_CBC_SHA"),
        ("ssl.keystore.key", "x"),
    ] {
        let problems = TlsSettings::read(|asked| (asked == key).then_some(value)).unwrap_err();
        assert_eq!(problems.len(), 1);
        assert_eq!(problems[0].key, key);
    }
}

/// A file of OpenSSL or keytool. `test_data/make` made it.
fn made(name: &str) -> String {
    format!("{}/src/tls/test_data/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Why a server cannot use these settings.
fn refusal(keys: &[(&str, &str)]) -> String {
    let server = settings(keys).server(ClientAuth::None);
    server.unwrap_err().to_string()
}

#[test]
fn jks_files_of_keytool_serve_both_sides() {
    let keystore = made("keystore.jks");
    let truststore = made("truststore.jks");
    let mut keys = vec![
        ("ssl.keystore.location", keystore.as_str()),
        ("ssl.keystore.password", "changeit"),
        ("ssl.truststore.location", &truststore),
    ];
    assert!(refusal(&keys).contains("set ssl.key.password"));
    keys.push(("ssl.key.password", "keysecret"));
    // A truststore opens without its password, and with it.
    for password in ["", "changeit"] {
        let both = settings(&[&keys[..], &[("ssl.truststore.password", password)]].concat());
        let known = Ok(Some("CN=localhost".to_owned()));
        assert_eq!(meet(&both, ClientAuth::Required, &both), known);
    }
    keys[1].1 = "mistyped";
    assert!(refusal(&keys).contains("keystore.jks is wrong"));
}

#[test]
fn an_encrypted_pem_key_opens_with_its_password() {
    let client = settings(&[("ssl.truststore.location", &made("ca.pem"))]);
    for name in ["pbe-sha1-3des.pem", "pbes2-3des.pem", "pbes2-aes.pem"] {
        let path = made(name);
        let location = ("ssl.keystore.location", path.as_str());
        let server = settings(&[location, ("ssl.key.password", "schlüssel")]);
        assert_eq!(meet(&server, ClientAuth::None, &client), Ok(None), "{name}");
        let told = refusal(&[location, ("ssl.key.password", "mistyped")]);
        assert!(told.contains("set ssl.key.password"), "{told}");
    }
}

#[test]
fn what_only_java_takes_is_refused_with_the_file_and_a_command() {
    for (name, cause, command) in [
        ("version1.pem", "version 1", "openssl x509 -req"),
        ("p521.pem", "a P-521 key", "openssl req -new"),
        ("rsa1024.pem", "unsupported size", "openssl req -new"),
        ("pbe-sha1-2des.pem", "encryption", "openssl pkcs8 -topk8"),
        ("traditional.pem", "encryption", "openssl pkcs8 -topk8"),
    ] {
        let path = made(name);
        let keys = [
            ("ssl.keystore.location", path.as_str()),
            ("ssl.key.password", "schlüssel"),
            ("ssl.truststore.location", &made("ca.pem")),
        ];
        let told = refusal(&keys);
        let has_all = [name, cause, command].iter().all(|it| told.contains(it));
        assert!(has_all, "{told}");
        assert_eq!(settings(&keys).client().unwrap_err().to_string(), told);
    }
}

#[test]
fn a_version_1_certificate_of_the_other_side_is_explained() {
    let store = Store::File {
        path: made("version1.pem").into(),
        password: None,
    };
    let certificate = store.trusted().unwrap().remove(0);
    let refused = rustls::server::ParsedCertificate::try_from(&certificate);
    let told = unsupported::explain_handshake(io::Error::other(refused.err().unwrap()));
    assert!(told.to_string().contains("version 1, not 3"), "{told}");
}

#[test]
fn pem_files_open_as_people_save_them() {
    let authority = Authority::new();
    let text = std::fs::read_to_string(made("plain.pem")).unwrap();
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let client = settings(&[("ssl.truststore.location", &made("ca.pem"))]);
    for bytes in [utf16, windows.into(), text.replace('\n', "\r").into()] {
        let server = settings(&[("ssl.keystore.location", &authority.write("saved", bytes))]);
        assert_eq!(meet(&server, ClientAuth::None, &client), Ok(None));
    }
}

#[test]
fn a_listener_expires_with_its_intermediate_ca_unless_that_is_renewed() {
    let root = Authority::new();
    let key = KeyPair::generate().unwrap();
    let intermediate = |name: &str, year| {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        let pem = parameters.signed_by(&key, &root.issuer).unwrap().pem();
        (parameters, pem)
    };
    let (parameters, early) = intermediate("middle", 2040);
    let renewed = intermediate("middle", 2070).1;
    let unused = intermediate("old", 2001).1;
    let leaf_key = KeyPair::generate().unwrap();
    let mut leaf = CertificateParams::new(["localhost".to_owned()]).unwrap();
    leaf.not_after = rcgen::date_time_ymd(2060, 1, 1);
    let issuer = Issuer::from_params(&parameters, &key);
    let leaf = leaf.signed_by(&leaf_key, &issuer).unwrap().pem();
    for (rest, year) in [
        (format!("{early}{}", root.certificate.pem()), 2040),
        (format!("{early}{renewed}{unused}"), 2060),
    ] {
        let file = format!("{}{leaf}{rest}", leaf_key.serialize_pem());
        let settings = settings(&[("ssl.keystore.location", &root.write("chain", file))]);
        let expires_at = settings.server(ClientAuth::None).unwrap().expires_at;
        let expected = rcgen::date_time_ymd(year, 1, 1).unix_timestamp();
        assert_eq!(expires_at, expected.unsigned_abs());
    }
}

#[test]
fn a_trusted_certificate_needs_no_trust_in_its_ca_but_its_dates_and_its_host() {
    let authority = Authority::new();
    let other = Authority::new();
    let peer = other.pem("localhost", NOW);
    let ca = other.ca();
    for (host, years, is_pinned, expected) in [
        ("localhost", NOW, true, [true, true]),
        ("localhost", NOW, false, [false, false]),
        ("localhost", (2000, 2001), true, [false, false]),
        ("elsewhere", NOW, true, [true, false]),
    ] {
        let (certificate, key) = authority.issue(host, years);
        let own = authority.write("own", key.serialize_pem() + &certificate.pem());
        let sibling = authority.issue(host, years).0;
        let pin = if is_pinned { certificate } else { sibling };
        let pin = authority.write("pin", pin.pem());
        let with = |keystore: &str, truststore: &str| {
            settings(&[
                ("ssl.keystore.location", keystore),
                ("ssl.truststore.location", truststore),
            ])
        };
        let as_client = meet(&with(&peer, &pin), ClientAuth::Required, &with(&own, &ca));
        let as_server = meet(&with(&own, &ca), ClientAuth::None, &with(&peer, &pin));
        assert_eq!([as_client, as_server].map(|it| it.is_ok()), expected);
    }
}

#[test]
fn a_trusted_certificate_that_is_no_ca_stands_only_for_itself() {
    let authority = Authority::new();
    let self_signed = |name: &str, is_ca| {
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::new(["localhost".to_owned()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.is_ca = is_ca;
        let certificate = parameters.self_signed(&key).unwrap().pem();
        let own = authority.write(name, format!("{}{certificate}", key.serialize_pem()));
        let forger = Authority {
            issuer: Issuer::new(parameters, key),
            ..Authority::new()
        };
        let (minted, key) = forger.issue("localhost", NOW);
        let minted = format!("{}{}", key.serialize_pem(), minted.pem());
        (
            certificate,
            own,
            authority.write(&format!("{name}-minted"), minted),
        )
    };
    let issued = authority.pem("localhost", NOW);
    for (name, is_ca) in [("a", IsCa::NoCa), ("b", IsCa::ExplicitNoCa)] {
        let (certificate, own, minted) = self_signed(name, is_ca);
        let both = authority.write("both", certificate + &authority.certificate.pem());
        let with = |keystore: &str| {
            settings(&[
                ("ssl.keystore.location", keystore),
                ("ssl.truststore.location", &both),
            ])
        };
        for (keystore, is_admitted) in [(&issued, true), (&own, true), (&minted, false)] {
            let as_client = meet(&with(&issued), ClientAuth::Required, &with(keystore));
            let as_server = meet(&with(keystore), ClientAuth::None, &with(&issued));
            assert_eq!(
                [as_client, as_server].map(|it| it.is_ok()),
                [is_admitted; 2],
                "{keystore}"
            );
        }
    }
}
