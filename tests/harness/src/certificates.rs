//! Certificates for one test: a CA, and the files that it issues.

use std::{
    fs,
    hash::{DefaultHasher, Hasher as _},
    path::PathBuf,
};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, PKCS_ECDSA_P256_SHA256, RevokedCertParams, SerialNumber,
};
use tempfile::TempDir;

/// A CA with its folder.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    folder: TempDir,
}

impl Authority {
    /// Creates a new CA.
    ///
    /// # Panics
    /// When there is no temporary directory.
    pub fn new() -> Self {
        let key = new_key();
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters
            .distinguished_name
            .push(DnType::CommonName, "authority");
        let certificate = parameters.self_signed(&key).expect("it can sign itself");
        let folder = TempDir::new().expect("a temporary directory can be made");
        let authority = Self {
            issuer: Issuer::new(parameters, key),
            folder,
        };
        authority.write("ca.pem", &certificate.pem());
        authority
    }

    /// The file with the CA's certificate.
    pub fn trusted(&self) -> String {
        self.path("ca.pem")
    }

    /// Writes a file with a key and its certificate, valid for the host `127.0.0.1` and the user
    /// `CN=name`. A second call with the same name replaces the file.
    pub fn issue(&self, name: &str) -> String {
        self.issue_until(name, 2100)
    }

    /// Like `issue`, but the certificate expires at the start of `year`.
    ///
    /// # Panics
    /// When the certificate cannot be made.
    pub fn issue_until(&self, name: &str, year: i32) -> String {
        let key = new_key();
        let hosts = ["127.0.0.1".to_owned(), "localhost".to_owned()];
        let mut parameters = CertificateParams::new(hosts).expect("these are hosts");
        parameters.distinguished_name = rcgen::DistinguishedName::new();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.serial_number = Some(serial(name));
        parameters.not_before = rcgen::date_time_ymd(2000, 1, 1);
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        let signed = parameters.signed_by(&key, &self.issuer);
        let certificate = signed.expect("the authority can sign");
        let content = format!("{}{}", key.serialize_pem(), certificate.pem());
        self.write(&format!("{name}.pem"), &content)
    }

    /// Writes the CRL with this number, which revokes the certificates of `names` and expires at
    /// the start of `year`. Each call replaces the same file.
    ///
    /// # Panics
    /// When the list cannot be made.
    pub fn revoke(&self, number: u64, names: &[&str], year: i32) -> String {
        let issued = rcgen::date_time_ymd(2000, 1, 1);
        let revoked = names.iter().map(|name| RevokedCertParams {
            serial_number: serial(name),
            revocation_time: issued,
            reason_code: None,
            invalidity_date: None,
        });
        let parameters = CertificateRevocationListParams {
            this_update: issued,
            next_update: rcgen::date_time_ymd(year, 1, 1),
            crl_number: number.into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = parameters.signed_by(&self.issuer).and_then(|it| it.pem());
        self.write("ca.crl", &list.expect("the authority can sign"))
    }

    /// Writes another file into the folder, atomically.
    ///
    /// # Panics
    /// When the folder is not writable.
    pub fn write(&self, name: &str, content: &str) -> String {
        let path = self.path(name);
        let new = self.path("new");
        fs::write(&new, content).expect("the temporary directory is writable");
        fs::rename(&new, &path).expect("the temporary directory is writable");
        path
    }

    fn path(&self, name: &str) -> String {
        let path: PathBuf = self.folder.path().join(name);
        path.display().to_string()
    }
}

/// The serial number follows from the name, so that a test can revoke by name.
fn serial(name: &str) -> SerialNumber {
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_bytes());
    hasher.finish().into()
}

impl Default for Authority {
    fn default() -> Self {
        Self::new()
    }
}

/// P-256 is much faster than rcgen's default, P-384.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key can be made")
}
