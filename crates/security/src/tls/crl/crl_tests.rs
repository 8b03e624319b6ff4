//! Handshakes in memory with a listener whose CRL file changes.
#![allow(clippy::unwrap_used)]

use std::{fs, io, sync::Arc, time::Duration};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationList,
    CertificateRevocationListParams, DnType, DnValue, IsCa, Issuer, KeyIdMethod, KeyPair,
    RevokedCertParams, date_time_ymd,
};
use rustls::{
    ClientConfig, ClientConnection, ServerConnection,
    pki_types::{CertificateDer, UnixTime},
};
use tempfile::TempDir;

use super::{CrlFile, Fault, Reason, Refused, Revocations};
use crate::tls::{
    TlsSettings,
    server::{ClientAuth, ServerTls},
};

/// The start of 2100, when the lists expire.
const END: u64 = 4_102_444_800;

/// A CA if its name ends in `ca`, otherwise a client or a server.
struct Party {
    issuer: Issuer<'static, KeyPair>,
    der: CertificateDer<'static>,
    key: String,
    /// As PEM, up to the root.
    chain: String,
}

impl Party {
    fn new(name: &str, serial: u64, ca: Option<&Self>) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.serial_number = Some(serial.into());
        if name.ends_with("ca") {
            parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        let certificate = match ca {
            Some(ca) => parameters.signed_by(&key, &ca.issuer).unwrap(),
            None => parameters.self_signed(&key).unwrap(),
        };
        Self {
            der: certificate.der().clone(),
            key: key.serialize_pem(),
            chain: certificate.pem() + ca.map_or("", |it| it.chain.as_str()),
            issuer: Issuer::new(parameters, key),
        }
    }

    fn root(name: &str) -> Self {
        Self::new(name, 1, None)
    }

    fn issue(&self, name: &str, serial: u64) -> Self {
        Self::new(name, serial, Some(self))
    }

    fn list_until(&self, number: u64, serials: &[u64], year: i32) -> CertificateRevocationList {
        let revoked = serials.iter().map(|&serial| RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: date_time_ymd(2000, 1, 1),
            reason_code: None,
            invalidity_date: None,
        });
        let parameters = CertificateRevocationListParams {
            this_update: date_time_ymd(2000, 1, 1),
            next_update: date_time_ymd(year, 1, 1),
            crl_number: number.into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        parameters.signed_by(&self.issuer).unwrap()
    }

    fn list(&self, number: u64, serials: &[u64]) -> String {
        self.list_until(number, serials, 2100).pem().unwrap()
    }

    fn settings(&self, trusted: &str) -> TlsSettings {
        let settings = TlsSettings::read(|key| match key {
            "ssl.keystore.key" => Some(self.key.as_str()),
            "ssl.keystore.certificate.chain" => Some(self.chain.as_str()),
            "ssl.truststore.certificates" => Some(trusted),
            _ => None,
        });
        settings.unwrap()
    }
}

struct Listener {
    folder: TempDir,
    ca: Party,
    file: Arc<CrlFile>,
    tls: ServerTls,
}

impl Listener {
    fn new(trusted: &str, lists: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let ca = Party::root("server-ca");
        let path = folder.path().join("crl");
        fs::write(&path, lists).unwrap();
        let settings = ca.issue("localhost", 2).settings(trusted);
        let file = CrlFile::open(&path, &settings, None).unwrap();
        let tls = file.server(&settings, ClientAuth::Requested).unwrap();
        Self {
            folder,
            ca,
            file,
            tls,
        }
    }

    fn load(&self, content: impl AsRef<[u8]>) -> Result<(), String> {
        fs::write(self.folder.path().join("crl"), content).unwrap();
        self.file.reload().map_err(|error| error.to_string())
    }

    fn meet(&self, client: &Arc<ClientConfig>) -> Result<(), Refused> {
        let mut server = ServerConnection::new(Arc::clone(&self.tls.config)).unwrap();
        let name = "localhost".try_into().unwrap();
        let mut client = ClientConnection::new(Arc::clone(client), name).unwrap();
        for _ in 0..10 {
            let mut sent = Vec::new();
            client.write_tls(&mut sent).unwrap();
            server.read_tls(&mut io::Cursor::new(sent)).unwrap();
            if let Err(error) = server.process_new_packets() {
                return Err(Refused::of_handshake(&io::Error::other(error))
                    .unwrap()
                    .clone());
            }
            let mut sent = Vec::new();
            server.write_tls(&mut sent).unwrap();
            client.read_tls(&mut io::Cursor::new(sent)).unwrap();
            client.process_new_packets().unwrap();
        }
        assert!(!server.is_handshaking());
        Ok(())
    }

    fn verdict(&self, client: &Party) -> Result<(), Reason> {
        let client = client.settings(&self.ca.chain).client().unwrap();
        self.meet(&client).map_err(|it| it.reason)
    }
}

#[test]
fn a_revoked_certificate_is_named_and_cannot_resume_its_session() {
    let ca = Party::root("ca");
    let listener = Listener::new(&ca.chain, &ca.list(1, &[]));
    let settings = ca.issue("alice", 0x8a).settings(&listener.ca.chain);
    let alice = settings.client().unwrap();
    listener.meet(&alice).unwrap();
    listener.load(ca.list(2, &[0x8a])).unwrap();
    assert_eq!(
        listener.meet(&alice).unwrap_err().to_string(),
        r#"the client certificate "CN=alice" (serial 8A, issuer "CN=ca") is revoked"#
    );
    assert_eq!(listener.verdict(&ca.issue("alice", 3)), Ok(()));
    listener
        .meet(&settings.client_without_identity().unwrap())
        .unwrap();
}

#[test]
fn each_ca_of_a_chain_needs_a_list_and_can_be_revoked_even_if_it_is_trusted() {
    let root = Party::root("ca");
    let team = root.issue("team-ca", 2);
    let alice = team.issue("alice", 3);
    let without_root = Listener::new(&root.chain, &team.list(1, &[]));
    assert_eq!(without_root.verdict(&alice), Err(Reason::NoList));
    for trusted in [&root.chain, &team.chain] {
        let listener = Listener::new(trusted, &root.list(1, &[]));
        assert_eq!(listener.verdict(&alice), Err(Reason::NoList));
        listener
            .load([root.list(2, &[3]), team.list(1, &[])].concat())
            .unwrap();
        assert_eq!(listener.verdict(&alice), Ok(()));
        listener
            .load([root.list(3, &[2]), team.list(1, &[])].concat())
            .unwrap();
        assert_eq!(
            listener.verdict(&alice),
            Err(Reason::CaRevoked("CN=team-ca".to_owned()))
        );
    }
}

#[test]
fn cas_with_one_subject_have_their_own_lists() {
    let roots = [Party::root("ca"), Party::root("ca")];
    let teams = roots.each_ref().map(|it| it.issue("team-ca", 2));
    let trusted = roots.each_ref().map(|it| it.chain.as_str()).concat();
    let listener = Listener::new(&trusted, &roots[0].list(1, &[]));
    assert_eq!(
        listener.verdict(&roots[1].issue("alice", 3)),
        Err(Reason::NoList)
    );
    let cas = [
        (&roots[0], 3),
        (&roots[1], 4),
        (&teams[1], 3),
        (&teams[0], 4),
    ];
    listener
        .load(cas.map(|(ca, serial)| ca.list(serial, &[serial])).concat())
        .unwrap();
    for (ca, serial) in cas {
        assert_eq!(
            listener.verdict(&ca.issue("alice", serial)),
            Err(Reason::Revoked)
        );
        assert_eq!(listener.verdict(&ca.issue("bob", 7 - serial)), Ok(()));
    }
}

#[test]
fn an_older_list_undoes_no_revocation_and_delays_none() {
    let ca = Party::root("ca");
    let other = Party::root("other-ca");
    let alice = ca.issue("alice", 2);
    let bob = ca.issue("bob", 3);
    let expired = ca.list_until(127, &[], 2001).pem().unwrap();
    let listener = Listener::new(&ca.chain, &[expired, ca.list(256, &[2])].concat());
    assert_eq!(listener.verdict(&bob), Ok(()));
    assert_eq!(listener.file.now().expires_at(), END);
    listener.load(other.list(1, &[])).unwrap();
    assert_eq!(listener.verdict(&bob), Err(Reason::NoList));
    let error = listener.load(ca.list(255, &[3])).unwrap_err();
    assert!(error.contains("an older CRL of \"CN=ca\""), "{error}");
    assert_eq!(listener.verdict(&alice), Err(Reason::Revoked));
    assert_eq!(listener.verdict(&bob), Err(Reason::Revoked));
    listener.load(ca.list(257, &[3])).unwrap();
    assert_eq!(listener.verdict(&alice), Ok(()));
}

#[test]
fn an_unusable_file_is_explained_and_changes_nothing() {
    let ca = Party::root("ca");
    let alice = ca.issue("alice", 2);
    let bob = ca.issue("bob", 3);
    let listener = Listener::new(&ca.chain, &ca.list(1, &[2]));
    let cases: [(Vec<u8>, &str); 7] = [
        (Vec::new(), "has no CRL"),
        (ca.chain.clone().into(), "has no CRL"),
        (ca.list(2, &[]).as_bytes()[..100].to_vec(), "no END line"),
        (
            ca.list_until(2, &[], 2100).der()[..100].to_vec(),
            "incomplete",
        ),
        (Party::root("ca").list(2, &[]).into(), "has not signed"),
        (
            include_bytes!("../test_data/version1.crl").to_vec(),
            "crlnumber",
        ),
        (vec![0; 5 << 20], "larger than 4 MiB"),
    ];
    for (content, expected) in cases {
        let error = listener.load(content).unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert_eq!(listener.verdict(&alice), Err(Reason::Revoked));
        assert_eq!(listener.verdict(&bob), Ok(()));
    }
}

#[test]
fn lists_are_read_as_der_and_as_windows_saves_them() {
    let ca = Party::root("ca");
    let windows = format!("\u{feff}{}", ca.list(1, &[]).replace('\n', "\r\n"));
    let listener = Listener::new(&ca.chain, &windows);
    let lists = [2, 3].map(|number| ca.list_until(number, &[number], 2100).der().to_vec());
    listener.load(lists.concat()).unwrap();
    assert_eq!(listener.verdict(&ca.issue("bob", 3)), Err(Reason::Revoked));
}

#[test]
fn an_expired_list_is_announced_refuses_handshakes_and_closes_only_the_revoked() {
    let ca = Party::root("ca");
    let alice = ca.issue("alice", 2);
    let bob = ca.issue("bob", 3);
    let listener = Listener::new(&ca.chain, &ca.list(1, &[]));
    let states = [8, 7, 0].map(|days: u64| {
        let now = UnixTime::since_unix_epoch(Duration::from_secs(END - days * 86_400));
        listener
            .file
            .now()
            .expiring(now)
            .pop()
            .map(|it| it.is_expired)
    });
    assert_eq!(states, [None, Some(false), Some(true)]);
    listener
        .load(ca.list_until(2, &[2], 2001).pem().unwrap())
        .unwrap();
    assert_eq!(
        listener.verdict(&bob),
        Err(Reason::Expired("2001-01-01T00:00:00Z".to_owned()))
    );
    assert!(listener.file.now().revoked(&[alice.der]).is_some());
    assert_eq!(listener.file.now().revoked(&[bob.der]), None);
}

#[test]
fn a_list_closes_the_connection_of_a_certificate_that_expired_before_it() {
    let ca = Party::root("ca");
    let listener = Listener::new(&ca.chain, &ca.list(1, &[]));
    for (issuer, year, expected) in [
        (&ca, 1999, Some(Reason::Outlived)),
        (&ca, 2001, None),
        (&Party::root("other-ca"), 1999, None),
    ] {
        let mut parameters = CertificateParams::default();
        parameters.not_after = date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().unwrap();
        let certificate = parameters.signed_by(&key, &issuer.issuer).unwrap();
        let refused = listener.file.now().reason_to_close(&[certificate.into()]);
        assert_eq!(refused.map(|it| it.reason), expected, "{year}");
    }
}

#[test]
fn a_trusted_ca_without_a_list_is_named() {
    let east = Party::root("east-ca");
    let west = Party::root("west-ca");
    let team = west.issue("team-ca", 2);
    let trusted = format!("{}{}", east.chain, team.chain);
    let listener = Listener::new(&trusted, &east.list(1, &[]));
    let lacking = || listener.file.now().cas_without_list();
    assert_eq!(lacking(), ["CN=team-ca"]);
    let all = [&east, &west, &team].map(|it| it.list(2, &[]));
    listener.load(all.concat()).unwrap();
    assert_eq!(lacking(), [""; 0]);
    listener.load(team.list(2, &[])).unwrap();
    assert_eq!(lacking(), ["CN=east-ca", "CN=west-ca"]);
}

#[test]
fn the_own_certificate_is_refused_only_if_its_ca_is_trusted_and_has_no_list() {
    let brokers = Party::root("brokers-ca");
    let clients = Party::root("clients-ca");
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("crl");
    let reason = |trusted: &str, lists: &str| {
        fs::write(&path, lists).unwrap();
        let settings = brokers.issue("localhost", 2).settings(trusted);
        let file = CrlFile::open(&path, &settings, None).unwrap();
        file.refusal_of_own_certificate().map(|it| it.reason)
    };
    let both = format!("{}{}", brokers.chain, clients.chain);
    assert_eq!(reason(&both, &clients.list(1, &[])), Some(Reason::NoList));
    assert_eq!(reason(&both, &brokers.list(1, &[])), None);
    assert_eq!(reason(&clients.chain, &clients.list(1, &[])), None);
}

#[test]
fn a_list_whose_issuer_is_encoded_differently_is_reported() {
    let ca = Party::root("ca");
    let printable = DnValue::PrintableString("ca".try_into().unwrap());
    for name in [printable, DnValue::Utf8String("CA".to_owned())] {
        let mut parameters = CertificateParams::default();
        parameters.distinguished_name.push(DnType::CommonName, name);
        let mut misspelt = Party::root("ca");
        misspelt.issuer = Issuer::new(parameters, KeyPair::from_pem(&ca.key).unwrap());
        let checked = Revocations::check_file(&ca.chain, misspelt.list(1, &[]).as_bytes());
        assert!(matches!(checked, Err(Fault::Issuer(_))), "{checked:?}");
    }
}
