//! Certificates for one test: a certificate authority, and the files that it issues.

use std::{fs, path::PathBuf};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tempfile::TempDir;

/// An authority with its folder.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    folder: TempDir,
}

impl Authority {
    /// Creates a new certificate authority.
    ///
    /// # Panics
    /// When there is no temporary directory.
    pub fn new() -> Self {
        let key = KeyPair::generate().expect("a key can be made");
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

    /// The file with the authority's certificate.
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
        let key = KeyPair::generate().expect("a key can be made");
        let hosts = ["127.0.0.1".to_owned(), "localhost".to_owned()];
        let mut parameters = CertificateParams::new(hosts).expect("these are hosts");
        parameters.distinguished_name = rcgen::DistinguishedName::new();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.not_before = rcgen::date_time_ymd(2000, 1, 1);
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        let signed = parameters.signed_by(&key, &self.issuer);
        let certificate = signed.expect("the authority can sign");
        let content = format!("{}{}", key.serialize_pem(), certificate.pem());
        self.write(&format!("{name}.pem"), &content)
    }

    /// Writes another file into the folder, atomically.
    ///
    /// # Panics
    /// When the folder is not writable.
    pub fn write(&self, name: &str, content: &str) -> String {
        let (path, new) = (self.path(name), self.path("new"));
        fs::write(&new, content).expect("the temporary directory is writable");
        fs::rename(&new, &path).expect("the temporary directory is writable");
        path
    }

    fn path(&self, name: &str) -> String {
        let path: PathBuf = self.folder.path().join(name);
        path.display().to_string()
    }
}

impl Default for Authority {
    fn default() -> Self {
        Self::new()
    }
}
