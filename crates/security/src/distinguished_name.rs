//! The subject of a certificate as Java prints it: `X500Principal.getName()`, which is RFC 2253
//! with Java's choices.
//!
//! Kafka uses these strings as principals, and ACLs refer to them. So the order, every backslash
//! and the use of hexadecimal digits must match Java exactly. The tests contain Java's own output.

use x509_cert::{
    attr::AttributeTypeAndValue,
    certificate::{CertificateInner, Raw},
    der::{Decode, Encode, Tag, Tagged},
    name::Name,
};

/// The attributes that have a short name in RFC 2253. Java prints all others as OID numbers.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

/// Why a certificate has no readable subject.
#[derive(Debug, thiserror::Error)]
#[error("read the certificate: {0}")]
pub struct UnreadableCertificate(#[from] x509_cert::der::Error);

/// The subject of a certificate, given as DER.
pub fn subject(certificate: &[u8]) -> Result<String, UnreadableCertificate> {
    let certificate = CertificateInner::<Raw>::from_der(certificate)?;
    Ok(print(certificate.tbs_certificate().subject())?)
}

/// The last second at which a certificate is valid, as seconds since 1970.
pub fn expiry(certificate: &[u8]) -> Result<u64, UnreadableCertificate> {
    let certificate = CertificateInner::<Raw>::from_der(certificate)?;
    let validity = certificate.tbs_certificate().validity();
    Ok(validity.not_after.to_unix_duration().as_secs())
}

/// The last second at which a chain is valid that begins with its leaf.
///
/// Only the leaf and its intermediate CAs count, and of two with one name the later. Clients take
/// the root from their own truststore.
pub fn expiry_of_chain(chain: &[impl AsRef<[u8]>]) -> Result<u64, UnreadableCertificate> {
    let read = |it: &[u8]| CertificateInner::<Raw>::from_der(it);
    let end = |it: &CertificateInner<Raw>| {
        let validity = it.tbs_certificate().validity();
        validity.not_after.to_unix_duration().as_secs()
    };
    let mut link = read(chain.first().map_or(&[], AsRef::as_ref))?;
    let others = chain.iter().skip(1).filter_map(|it| read(it.as_ref()).ok());
    let mut others = others.collect::<Vec<_>>();
    let mut earliest = end(&link);
    loop {
        let name = link.tbs_certificate().issuer();
        let issuers = others.extract_if(.., |it| it.tbs_certificate().subject() == name);
        match issuers.max_by_key(end) {
            Some(issuer) if issuer.tbs_certificate().issuer() != name => {
                earliest = earliest.min(end(&issuer));
                link = issuer;
            }
            _ => return Ok(earliest),
        }
    }
}

/// Formats a name with its most specific part first. The certificate has the opposite order.
pub(crate) fn print(name: &Name) -> x509_cert::der::Result<String> {
    let mut parts = Vec::new();
    for part in name.iter_rdn() {
        let attributes: Result<Vec<_>, _> = part.iter().map(attribute).collect();
        parts.push(attributes?.join("+"));
    }
    parts.reverse();
    Ok(parts.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue) -> x509_cert::der::Result<String> {
    let number = attribute.oid.to_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == number);
    let (Some((_, keyword)), Some(text)) = (keyword, text_of(attribute)) else {
        let name = keyword.map_or(number.as_str(), |(_, it)| it);
        return Ok(format!(
            "{name}=#{}",
            hex::encode(attribute.value.to_der()?)
        ));
    };
    Ok(format!("{keyword}={}", escaped(&text)))
}

/// The value as text, if Java treats its type as text. Java reads all these types as UTF-8, even
/// where that is wrong.
fn text_of(attribute: &AttributeTypeAndValue) -> Option<String> {
    let is_text = matches!(
        attribute.value.tag(),
        Tag::Utf8String
            | Tag::PrintableString
            | Tag::Ia5String
            | Tag::TeletexString
            | Tag::GeneralString
            | Tag::BmpString
    );
    is_text.then(|| String::from_utf8_lossy(attribute.value.value()).into_owned())
}

fn escaped(text: &str) -> String {
    let is_blank = |character: char| matches!(character, ' ' | '\r');
    let inner = text.trim_start_matches(is_blank);
    let leading = text.len() - inner.len();
    let end = leading + inner.trim_end_matches(is_blank).len();
    let mut escaped = String::with_capacity(text.len());
    for (at, character) in text.char_indices() {
        match character {
            '\0' => escaped.push_str("\\00"),
            ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => {
                escaped.extend(['\\', character]);
            }
            _ if at < leading || end <= at => escaped.extend(['\\', character]),
            _ => escaped.push(character),
        }
    }
    escaped
}

#[cfg(test)]
#[path = "distinguished_name_tests.rs"]
mod tests;
