//! The CRLs in force, and their verdict on a certificate.
//!
//! rustls uses the first list with the name of a certificate's issuer. So it gets only the newest
//! lists, and there is one verifier for each choice among CAs that share a name.
//!
//! **Invariants:** only rustls admits a certificate. An older list never replaces a newer one.

use std::{cmp::Reverse, ptr, sync::Arc};

use rustls::{
    CertRevocationListError, CertificateError, Error, RootCertStore,
    pki_types::{CertificateDer, UnixTime},
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
};

use super::{
    Expiring, Fault, Reason, Refused,
    list::{self, List, date},
    signed::{Certificate, printed},
};
use crate::tls::{TlsError, cryptography, server::roots, stores::Store};

/// Each verifier has its own copy of the lists. This is enough for four rotations at once.
const VERIFIERS_MAX: usize = 16;

/// Bounds the signatures that one client makes the broker check.
const INTERMEDIATES_MAX: usize = 8;

/// The CAs of a truststore.
#[derive(Debug)]
pub(super) struct Trusted {
    roots: Arc<RootCertStore>,
    certificates: Vec<Certificate>,
}

/// The CRLs of a listener at one time.
#[derive(Debug)]
pub struct Revocations {
    /// Earlier truststores with a CA that has left. Its clients may still be connected.
    former: Vec<Arc<Trusted>>,
    pub(super) trusted: Arc<Trusted>,
    pub(super) of_file: Vec<Arc<List>>,
    /// The newest list that was ever read of each CA, also of CAs that have left the file.
    newest: Vec<Entry>,
    /// A CA whose list in the file is not its newest.
    pub(super) outdated: Option<String>,
    verifiers: Vec<Arc<dyn ClientCertVerifier>>,
}

#[derive(Debug)]
struct Entry {
    list: Arc<List>,
    signer: Signer,
    /// Whether the file has this list or an older issue of it.
    is_in_force: bool,
}

/// Tells CAs of one name apart.
#[derive(Debug, PartialEq, Eq)]
enum Signer {
    /// The key in the truststore that verifies the list.
    Trusted(Vec<u8>),
    /// The list's authority key identifier. Only clients have the certificate of this CA.
    Claimed(Option<Vec<u8>>),
}

impl Trusted {
    pub(super) fn new(all: Vec<CertificateDer<'static>>) -> Result<Self, TlsError> {
        let certificates = readable(&all);
        Ok(Self {
            roots: Arc::new(roots(all)?),
            certificates,
        })
    }

    fn entry(&self, list: &Arc<List>, is_in_force: bool) -> Entry {
        let signer = match self.certificates.iter().find(|ca| list.is_issued_by(ca)) {
            Some(ca) => Signer::Trusted(ca.key.clone()),
            None => Signer::Claimed(list.authority_key.clone()),
        };
        Entry {
            list: Arc::clone(list),
            signer,
            is_in_force,
        }
    }

    /// One good list for a name is enough: during a rotation, the file may have the list of a CA
    /// that is not trusted yet, or no longer.
    fn check_signatures(&self, entries: &[Entry]) -> Result<(), Fault> {
        for ca in &self.certificates {
            let mut named = entries
                .iter()
                .filter(|it| it.list.issuer == ca.subject)
                .peekable();
            if named.peek().is_some() && named.all(|it| matches!(it.signer, Signer::Claimed(_))) {
                return Err(Fault::Signature(printed(&ca.subject)));
            }
            let mut unclaimed = entries
                .iter()
                .filter(|it| matches!(it.signer, Signer::Claimed(_)));
            if unclaimed.any(|it| it.list.misspells(ca)) {
                return Err(Fault::Issuer(printed(&ca.subject)));
            }
        }
        Ok(())
    }

    fn verifier(&self, entries: &[&Entry]) -> Result<Arc<dyn ClientCertVerifier>, Fault> {
        let roots = Arc::clone(&self.roots);
        let provider = Arc::new(cryptography());
        WebPkiClientVerifier::builder_with_provider(roots, provider)
            .with_crls(entries.iter().map(|it| it.list.der.clone()))
            .enforce_revocation_expiration()
            .build()
            .map_err(|error| Fault::Unsupported(error.to_string()))
    }
}

impl Entry {
    fn has_ca_of(&self, other: &Self) -> bool {
        self.list.issuer == other.list.issuer && self.signer == other.signer
    }

    /// Adds this list to `newest`, unless a later issue is there. Returns whether it has replaced a
    /// list in force.
    fn join(self, newest: &mut Vec<Self>) -> bool {
        let same = newest.iter_mut().find(|it| {
            it.has_ca_of(&self) && it.list.distribution_point == self.list.distribution_point
        });
        let Some(same) = same else {
            newest.push(self);
            return false;
        };
        let is_newer = self.list.is_newer_than(&same.list);
        if is_newer {
            same.list = self.list;
        }
        is_newer && same.is_in_force
    }
}

impl Revocations {
    /// `of_file` must not be empty.
    pub(super) fn new(
        trusted: Arc<Trusted>,
        of_file: Vec<Arc<List>>,
        before: Option<&Self>,
    ) -> Result<Self, Fault> {
        let mut newest = Vec::<Entry>::new();
        let mut outdated = None;
        for list in &of_file {
            trusted.entry(list, true).join(&mut newest);
        }
        trusted.check_signatures(&newest)?;
        for old in before.into_iter().flat_map(|it| &it.newest) {
            if trusted.entry(&old.list, false).join(&mut newest) {
                outdated = Some(printed(&old.list.issuer));
            }
        }
        // If two parts of a CA's list cover a certificate, rustls must find the valid one first.
        newest.sort_by_key(|it| Reverse(it.list.expires_at));
        let mut verifiers = Vec::new();
        for choice in choices(&newest)? {
            verifiers.push(trusted.verifier(&choice)?);
        }
        let mut former: Vec<Arc<Trusted>> = Vec::new();
        for old in before
            .into_iter()
            .flat_map(|it| it.former.iter().chain([&it.trusted]))
        {
            let known = || {
                former
                    .iter()
                    .chain([&trusted])
                    .flat_map(|it| &it.certificates)
            };
            let is_known =
                |ca: &Certificate| known().any(|it| it.key == ca.key && it.subject == ca.subject);
            if !old.certificates.iter().all(is_known) {
                former.push(Arc::clone(old));
            }
        }
        Ok(Self {
            former,
            trusted,
            of_file,
            newest,
            outdated,
            verifiers,
        })
    }

    /// Checks the content of a CRL file as a listener does. `trusted` has its CAs, as PEM.
    pub fn check_file(trusted: &str, content: &[u8]) -> Result<Self, Fault> {
        let unusable = |error: TlsError| Fault::Truststore(error.to_string());
        let certificates = Store::Text(trusted.into()).trusted();
        let certificates = certificates.map_err(|error| unusable(error.into()))?;
        let trusted = Trusted::new(certificates).map_err(unusable)?;
        Self::new(Arc::new(trusted), list::read_all(content)?, None)
    }

    /// The lists of the file, in their order.
    pub fn lists(&self) -> impl Iterator<Item = &[u8]> {
        self.of_file.iter().map(|it| it.der.as_ref())
    }

    /// The earliest nextUpdate, in seconds since 1970.
    pub fn expires_at(&self) -> u64 {
        self.in_force().map(|it| it.expires_at).min().unwrap_or(0)
    }

    /// The subjects of the trusted CAs whose clients are refused for lack of a list. The root of a
    /// trusted intermediate CA needs none, unless it has had one.
    pub fn cas_without_list(&self) -> Vec<String> {
        let all = &self.trusted.certificates;
        let lacks_list = |ca: &&Certificate| {
            let signer = Signer::Trusted(ca.key.clone());
            let is_own = |it: &&Entry| it.list.issuer == ca.subject && it.signer == signer;
            let mut own = self.newest.iter().filter(is_own).peekable();
            if own.peek().is_some() {
                return !own.any(|it| it.is_in_force);
            }
            !all.iter().any(|it| it.key != ca.key && it.is_issued_by(ca))
        };
        let lacking = all.iter().filter(lacks_list);
        lacking.map(|ca| printed(&ca.subject)).collect()
    }

    /// Why a handshake would refuse this chain, although a trusted CA has issued it.
    pub(super) fn refusal(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> Option<Refused> {
        let (der, intermediates) = chain.split_first()?;
        let without_lists = self.trusted.verifier(&[]).ok()?;
        without_lists
            .verify_client_cert(der, intermediates, now)
            .ok()?;
        let own = Certificate::read(der).ok()?;
        let reason = self.check(&own, der, intermediates, now).err()?;
        Some(own.refused(reason))
    }

    /// The lists that need to be renewed.
    pub fn expiring(&self, now: UnixTime) -> Vec<Expiring> {
        self.in_force()
            .filter_map(|it| it.expiring(now.as_secs()))
            .collect()
    }

    /// Why an open connection with this chain must end. A CA leaves expired certificates out of its
    /// lists, so nobody could revoke such a connection.
    pub fn reason_to_close(&self, chain: &[CertificateDer<'_>]) -> Option<Refused> {
        self.revoked(chain).or_else(|| {
            let own = Certificate::read(chain.first()?).ok()?;
            let is_outlived = self.in_force().any(|it| it.outlives(&own));
            is_outlived.then(|| own.refused(Reason::Outlived))
        })
    }

    /// Whether the chain is revoked. The client's certificate comes first.
    pub(super) fn revoked(&self, chain: &[CertificateDer<'_>]) -> Option<Refused> {
        let (own, intermediates) = chain.split_first()?;
        let own = Certificate::read(own).ok()?;
        let reason = self.find_revoked(&own, intermediates)?;
        Some(own.refused(reason))
    }

    /// The verdict for a handshake, on a chain that is valid apart from revocation. `own` is read
    /// from `der`.
    pub(super) fn check(
        &self,
        own: &Certificate,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Reason> {
        if INTERMEDIATES_MAX < intermediates.len() {
            let what = format!("it comes with more than {INTERMEDIATES_MAX} CA certificates");
            return Err(Reason::Unchecked(what));
        }
        if let Some(reason) = self.find_revoked(own, intermediates) {
            return Err(reason);
        }
        let mut reason = Reason::NoList;
        for verifier in &self.verifiers {
            let Err(error) = verifier.verify_client_cert(der, intermediates, now) else {
                return Ok(());
            };
            match explain(&error) {
                Reason::Revoked => return Err(Reason::Revoked),
                Reason::NoList => {}
                clearer => reason = clearer,
            }
        }
        Err(reason)
    }

    fn in_force(&self) -> impl Iterator<Item = &Arc<List>> {
        self.newest
            .iter()
            .filter(|it| it.is_in_force)
            .map(|it| &it.list)
    }

    /// Looks for `own` and its CAs in all lists. rustls cannot tell this once a certificate or a
    /// list has expired, and it never checks an intermediate CA that is in the truststore.
    fn find_revoked(&self, own: &Certificate, sent: &[CertificateDer<'_>]) -> Option<Reason> {
        let sent = readable(sent);
        let sent = sent.iter().take(INTERMEDIATES_MAX);
        let stores = self.former.iter().chain([&self.trusted]);
        let cas: Vec<&Certificate> = sent.chain(stores.flat_map(|it| &it.certificates)).collect();
        let lists = || self.in_force().chain(&self.of_file);
        // Nearly all clients leave here, without the cost of a signature.
        if !lists().any(|list| list.names(own) || cas.iter().any(|ca| list.names(ca))) {
            return None;
        }
        let mut chain = vec![own];
        let mut next = 0;
        while let Some(&link) = chain.get(next) {
            // A root cannot revoke itself.
            let is_issuer = |ca: &Certificate| ca.key != link.key && link.is_issued_by(ca);
            for &ca in cas.iter().filter(|ca| is_issuer(ca)) {
                if lists().any(|list| list.names(link) && list.is_issued_by(ca)) {
                    return Some(match next {
                        0 => Reason::Revoked,
                        _ => Reason::CaRevoked(printed(&link.subject)),
                    });
                }
                if !chain.iter().any(|&it| ptr::eq(it, ca)) {
                    chain.push(ca);
                }
            }
            next += 1;
        }
        None
    }
}

fn readable(certificates: &[CertificateDer<'_>]) -> Vec<Certificate> {
    certificates
        .iter()
        .filter_map(|it| Certificate::read(it).ok())
        .collect()
}

/// All ways to take, for each name, the lists of one CA.
fn choices(entries: &[Entry]) -> Result<Vec<Vec<&Entry>>, Fault> {
    let mut rest: Vec<&Entry> = entries.iter().filter(|it| it.is_in_force).collect();
    let mut choices: Vec<Vec<&Entry>> = vec![Vec::new()];
    while let Some(&first) = rest.first() {
        let mut longer = Vec::new();
        while let Some(&ca) = rest.iter().find(|it| it.list.issuer == first.list.issuer) {
            let own: Vec<&Entry> = rest.extract_if(.., |it| it.has_ca_of(ca)).collect();
            longer.extend(
                choices
                    .iter()
                    .map(|it| [it.as_slice(), own.as_slice()].concat()),
            );
        }
        if VERIFIERS_MAX < longer.len() {
            return Err(Fault::Namesakes);
        }
        choices = longer;
    }
    Ok(choices)
}

fn explain(error: &Error) -> Reason {
    match error {
        Error::InvalidCertificate(CertificateError::Revoked) => Reason::Revoked,
        Error::InvalidCertificate(CertificateError::ExpiredRevocationListContext {
            next_update,
            ..
        }) => Reason::Expired(date(next_update.as_secs())),
        Error::InvalidCertRevocationList(CertRevocationListError::IssuerInvalidForCrl) => {
            Reason::Unchecked("a CA of its chain lacks the key usage cRLSign".to_owned())
        }
        Error::InvalidCertRevocationList(
            CertRevocationListError::UnsupportedSignatureAlgorithmContext { .. },
        ) => Reason::Unchecked("a CRL has an unsupported algorithm, such as SHA-1".to_owned()),
        // The chain itself is valid, so a bad signature comes from the list or key of a namesake.
        _ => Reason::NoList,
    }
}
