//! Signs the CRLs of the cluster CAs, and reads the CRLs of other CAs.
//!
//! Brokers refuse all certificates of a CA without a current CRL. So a CRL lasts at least as long
//! as a certificate, and an operator that is down locks out nobody sooner than without CRLs.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::jiff::Timestamp;
use odradek_client::Secret;
use odradek_security::tls::crl::{Fault, Revocations};
use rcgen::{
    CertificateRevocationListParams, Error, Issuer, KeyIdMethod, KeyPair, RevokedCertParams,
    SerialNumber, date_time_ymd,
};
use rustls::pki_types::{CertificateRevocationListDer, pem::PemObject};
use x509_cert::{
    certificate::Raw,
    crl::{CertificateList, TbsCertList},
    der::{Decode, pem},
};

use super::{
    authority::{CLOCK_SKEW, authority_id, authority_parameters, id_in_name},
    register::Register,
    renewal::Renewal,
    x509::{Certificate, timestamp},
};

/// The entry of the brokers' Secret with the CRLs of the cluster CAs.
pub(crate) const CRL: &str = "ca.crl";

/// The shortest validity of a CRL: 30 days.
const VALIDITY_MIN: Duration = Duration::from_hours(30 * 24);
/// The age at which a CRL is signed again.
pub(crate) const RENEW_AFTER: Duration = Duration::from_hours(24);

/// The extension with the CRL number (RFC 5280, section 5.2.3).
const NUMBER: &str = "2.5.29.20";

/// The revoked serial numbers by the id of their CA.
type Content = BTreeMap<String, Vec<Vec<u8>>>;

/// The keys of cluster CAs by their ids.
pub(crate) struct Signers(BTreeMap<String, KeyPair>);

impl Signers {
    /// The keys in PEM text that belong to one of the `trusted` ids.
    pub(crate) fn read(keys: &str, trusted: &[String]) -> Self {
        let keys = keys.split_inclusive("-----END PRIVATE KEY-----");
        let keys = keys.filter_map(|it| KeyPair::from_pem(it).ok());
        let keys = keys.map(|key| (authority_id(&key), key));
        Self(keys.filter(|(id, _)| trusted.contains(id)).collect())
    }

    /// The keys in PEM.
    pub(crate) fn pem(&self) -> Secret {
        let text: String = self.0.values().map(KeyPair::serialize_pem).collect();
        text.into()
    }

    /// A CA of the bundle that has no key here, although its certificates may still be valid.
    pub(crate) fn missing(&self, bundle: &str, renewal: &Renewal) -> Option<String> {
        let all = Certificate::read_all(bundle)?;
        let mut pairs = all.iter().zip(all.iter().skip(1));
        pairs.find_map(|(successor, old)| {
            let is_in_use = renewal.now - renewal.validity - CLOCK_SKEW < successor.begins_at();
            id_in_name(&old.subject()).filter(|id| is_in_use && !self.0.contains_key(id))
        })
    }

    /// Whether `stored` has one CRL for each key, with exactly the revocations of the register.
    pub(crate) fn has_content(&self, stored: &str, register: &Register) -> bool {
        let wanted = self.0.keys().map(|id| {
            let serials = register.revoked(id).into_iter().map(|(serial, _)| serial);
            (id.clone(), serials.map(|it| unpadded(&it)).collect())
        });
        content(stored) == Some(wanted.collect::<Content>())
    }

    /// A new CRL for each key, in PEM. Brokers ignore a CRL whose number is lower than before, so
    /// it exceeds those in `old` even if the clock went back.
    pub(crate) fn sign(
        &self,
        register: &Register,
        renewal: &Renewal,
        old: &str,
    ) -> Result<String, Error> {
        let now = renewal.now;
        let next = highest_number(old).unwrap_or(0).saturating_add(1);
        let number = next.max(now.as_millisecond().unsigned_abs());
        let date = |time: Timestamp| date_time_ymd(1970, 1, 1) + time.as_duration().unsigned_abs();
        let mut text = String::new();
        for (id, key) in &self.0 {
            let revoked = register.revoked(id).into_iter();
            let revoked = revoked.map(|(serial, time)| RevokedCertParams {
                serial_number: SerialNumber::from(serial),
                revocation_time: date(time.max(Timestamp::UNIX_EPOCH)),
                reason_code: None,
                invalidity_date: None,
            });
            let parameters = CertificateRevocationListParams {
                this_update: date(now - CLOCK_SKEW),
                next_update: date(end(renewal)),
                crl_number: SerialNumber::from(number),
                issuing_distribution_point: None,
                revoked_certs: revoked.collect(),
                key_identifier_method: KeyIdMethod::Sha256,
            };
            // An older CA lacks the key usage cRLSign. Brokers trust each cluster CA directly, and
            // take only the name and the key from such a certificate.
            let issuer = Issuer::new(authority_parameters(key, now), key);
            text.push_str(&parameters.signed_by(&issuer)?.pem()?);
        }
        Ok(text)
    }
}

/// Whether the operator's CRLs need no renewal yet.
pub(crate) fn is_fresh(stored: &str, renewal: &Renewal) -> bool {
    Crls::read(stored).is_some_and(|it| end(renewal) - RENEW_AFTER < it.expires_at())
}

fn end(renewal: &Renewal) -> Timestamp {
    renewal.now + renewal.validity.max(VALIDITY_MIN)
}

fn highest_number(text: &str) -> Option<u64> {
    let lists = Crls::read(text)?.lists.into_iter();
    lists
        .flat_map(|it| it.crl_extensions.unwrap_or_default())
        .filter(|it| it.extn_id.to_string().as_str() == NUMBER)
        .filter_map(|it| u64::from_der(it.extn_value.as_bytes()).ok())
        .max()
}

fn content(text: &str) -> Option<Content> {
    let lists = Crls::read(text)?.lists.into_iter();
    let lists = lists.map(|list| {
        let revoked = list.revoked_certificates.iter().flatten();
        let serials: Vec<_> = revoked
            .map(|it| unpadded(it.serial_number.as_bytes()))
            .collect();
        Some((id_in_name(&list.issuer.to_string())?, serials))
    });
    lists.collect()
}

/// DER puts a zero before some numbers.
fn unpadded(serial: &[u8]) -> Vec<u8> {
    serial.iter().copied().skip_while(|it| *it == 0).collect()
}

/// The CRLs of other CAs, as a broker accepts them.
pub(crate) struct ForeignCrls {
    /// Only the CRLs, without other text.
    pub(crate) pem: String,
    /// The first `nextUpdate`.
    pub(crate) expires_at: Timestamp,
    /// The subjects of the CAs whose clients brokers would refuse.
    pub(crate) cas_without_crl: Vec<String>,
}

impl ForeignCrls {
    /// Checks a file with the code of the brokers. `trusted` has the listener's CAs, as PEM.
    pub(crate) fn read(trusted: &str, content: &[u8]) -> Result<Self, Fault> {
        let checked = Revocations::check_file(trusted, content)?;
        let encoded = checked
            .lists()
            .map(|der| pem::encode_string("X509 CRL", pem::LineEnding::LF, der));
        let encoded: Result<String, _> = encoded.collect();
        let expires_at = Timestamp::from_second(checked.expires_at().cast_signed());
        Ok(Self {
            pem: encoded.map_err(|error| Fault::Corrupt(error.to_string()))?,
            expires_at: expires_at.unwrap_or(Timestamp::MAX),
            cas_without_crl: checked.cas_without_list(),
        })
    }
}

/// The operator's own CRLs.
struct Crls {
    lists: Vec<TbsCertList<Raw>>,
}

impl Crls {
    /// Reads PEM. `None` if there is no CRL, or one is corrupt.
    fn read(text: &str) -> Option<Self> {
        let mut lists = Vec::new();
        for der in CertificateRevocationListDer::pem_slice_iter(text.as_bytes()) {
            let list = CertificateList::<Raw>::from_der(&der.ok()?).ok()?;
            lists.push(list.tbs_cert_list);
        }
        (!lists.is_empty()).then_some(Self { lists })
    }

    /// The first `nextUpdate`.
    fn expires_at(&self) -> Timestamp {
        let ends = self.lists.iter().filter_map(|it| it.next_update);
        ends.map(timestamp).min().unwrap_or(Timestamp::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{crd::security::Certificates, pki::authority::Authority};

    fn after(hours: u64) -> Renewal {
        let now = Timestamp::constant(1_800_000_000, 0) + Duration::from_hours(hours);
        Renewal::new(&Certificates::default(), now)
    }

    fn signed() -> String {
        signed_after(0, "")
    }

    fn signed_after(hours: u64, old: &str) -> String {
        let authority = Authority::new(after(0).now).unwrap();
        let signers = Signers::read(authority.0.key.reveal(), &[authority.id()]);
        signers
            .sign(&Register::default(), &after(hours), old)
            .unwrap()
    }

    #[test]
    fn the_number_grows_when_the_clock_goes_back() {
        let first = signed_after(1, "");
        let second = signed_after(0, &first);
        assert_eq!(highest_number(&first), Some(1_800_003_600_000));
        assert_eq!(highest_number(&second), Some(1_800_003_600_001));
    }

    #[test]
    fn a_crl_is_renewed_after_a_day() {
        let crl = signed();
        assert_eq!(
            [0, 23, 24].map(|it| is_fresh(&crl, &after(it))),
            [true, true, false]
        );
    }

    #[test]
    fn der_and_text_from_windows_are_read_and_a_cut_file_is_not() {
        let authority = Authority::new(after(0).now).unwrap();
        let signers = Signers::read(authority.0.key.reveal(), &[authority.id()]);
        let crl = signers.sign(&Register::default(), &after(0), "").unwrap();
        let read = |content: &[u8]| ForeignCrls::read(&authority.0.bundle, content).ok();
        let der = CertificateRevocationListDer::from_pem_slice(crl.as_bytes()).unwrap();
        let windows = format!("\u{feff}{}", crl.replace('\n', "\r\n"));
        assert_eq!(read(&der).unwrap().pem, crl);
        assert_eq!(read(windows.as_bytes()).unwrap().pem, crl);
        assert!(read(&crl.as_bytes()[..100]).is_none());
        assert!(read(b"").is_none());
    }
}
