//! The certificates of KafkaUsers that have not expired, and which of them are revoked. Pure.
//!
//! The reconciliation of the users writes the register to a ConfigMap. The reconciliation of the
//! cluster signs the CRLs from it, and keeps a copy beside the key of the CA.
//!
//! Invariant: a revoked certificate stays revoked until it has expired, even if one of the two
//! objects is deleted or comes from an old backup.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{authority::id_in_name, renewal::CHAIN, x509::Certificate};
use crate::kubernetes::secret::entry;

/// The entry of the ConfigMap, and of the CA's Secret.
pub(crate) const REGISTER: &str = "issued.json";

/// This many records with the longest names fit into 1 MiB.
const RECORDS_MAX: usize = 3_000;
/// Beyond this number, only the cluster's own namespace gets certificates.
const RECORDS_FOR_TENANTS_MAX: usize = 2_500;
/// No other namespace can fill the register.
const RECORDS_PER_TENANT_MAX: usize = 1_000;
/// A record outlives its certificate by this time, because clocks differ.
const CLOCK_SKEW_SECONDS: i64 = 3_600;

/// The records by the serial number in hexadecimal digits.
#[derive(Debug, Default)]
pub(crate) struct Register(BTreeMap<String, Record>);

/// The KafkaUser that got a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) account: String,
    pub(crate) namespace: String,
    pub(crate) uid: String,
}

/// Times are seconds since 1970.
#[derive(Debug, Serialize, Deserialize)]
struct Record {
    #[serde(flatten)]
    owner: Owner,
    ca: String,
    until: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    revoked: Option<i64>,
    /// Whether the certificate may never have reached its Secret.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pending: bool,
}

/// A certificate that a cluster CA has issued.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Leaf {
    serial: String,
    ca: String,
    until: i64,
}

impl Leaf {
    /// The certificate in a Secret, if its subject is `account`.
    ///
    /// A writer of the Secret chooses all other fields, so their sizes are checked.
    pub(crate) fn read(secret: &Value, account: &str) -> Option<Self> {
        let chain = Certificate::read_all(&entry(secret, CHAIN)?)?;
        let first = chain.first().filter(|it| it.subject() == account)?;
        let leaf = Self {
            serial: hex::encode(first.fields().serial_number().as_bytes()),
            ca: id_in_name(&first.fields().issuer().to_string())?,
            until: first.expires_at().as_second(),
        };
        (leaf.serial.len() <= 40 && leaf.ca.len() <= 16).then_some(leaf)
    }
}

impl Register {
    /// The register in the ConfigMap, with the revocations of the copy in the CA's Secret. That
    /// copy replaces a missing or corrupt ConfigMap. Expired certificates are left out.
    pub(crate) fn read(config_map: Option<&Value>, secret: Option<&Value>, now: Timestamp) -> Self {
        let parse = |text: &str| serde_json::from_str::<BTreeMap<String, Record>>(text).ok();
        let original = config_map.and_then(|it| parse(it["data"][REGISTER].as_str()?));
        let copy = secret.and_then(|it| parse(&entry(it, REGISTER)?));
        let mut copy = copy.unwrap_or_default();
        copy.retain(|_, it| original.is_none() || it.revoked.is_some());
        let mut records = original.unwrap_or_default();
        records.append(&mut copy);
        records.retain(|_, it| now.as_second() - CLOCK_SKEW_SECONDS < it.until);
        Self(records)
    }

    /// The value of [`REGISTER`].
    pub(crate) fn text(&self) -> String {
        json!(self.0).to_string()
    }

    /// Records a certificate before it is written to its Secret. It replaces the owner's other
    /// unconfirmed ones, so that a refused write does not fill the register. `home` is the
    /// cluster's namespace. Returns `false` if there is no room.
    pub(crate) fn reserve(&mut self, leaf: &Leaf, owner: &Owner, home: &str) -> bool {
        if self.0.contains_key(&leaf.serial) {
            return true;
        }
        self.0.retain(|_, it| !it.pending || it.owner != *owner);
        let all = self.0.values();
        let own = all.filter(|it| it.owner.namespace == owner.namespace);
        let fits = if owner.namespace == home {
            self.0.len() < RECORDS_MAX
        } else {
            self.0.len() < RECORDS_FOR_TENANTS_MAX && own.count() < RECORDS_PER_TENANT_MAX
        };
        if fits {
            let record = Record {
                owner: owner.clone(),
                ca: leaf.ca.clone(),
                until: leaf.until,
                revoked: None,
                pending: true,
            };
            self.0.insert(leaf.serial.clone(), record);
        }
        fits
    }

    /// Notes that a reserved certificate is in its Secret.
    pub(crate) fn confirm(&mut self, leaf: &Leaf) {
        if let Some(record) = self.0.get_mut(&leaf.serial) {
            record.pending = false;
        }
    }

    /// Whether a certificate is revoked, or recorded for somebody else.
    pub(crate) fn forbids(&self, leaf: &Leaf, owner: &Owner) -> bool {
        let record = self.0.get(&leaf.serial);
        record.is_some_and(|it| it.revoked.is_some() || it.owner != *owner)
    }

    /// The owner of each certificate that is not revoked.
    pub(crate) fn owners(&self) -> impl Iterator<Item = &Owner> {
        let valid = self.0.values().filter(|it| it.revoked.is_none());
        valid.map(|it| &it.owner)
    }

    /// Gives each certificate to the `heir` of its owner, and revokes it if there is none.
    pub(crate) fn pass_on(&mut self, now: Timestamp, heir: impl Fn(&Owner) -> Option<Owner>) {
        for record in self.0.values_mut().filter(|it| it.revoked.is_none()) {
            if let Some(owner) = heir(&record.owner) {
                record.owner = owner;
            } else {
                record.revoked = Some(now.as_second());
                record.pending = false;
            }
        }
    }

    /// The serial number and the time of each revocation of one CA.
    pub(super) fn revoked(&self, ca: &str) -> Vec<(Vec<u8>, Timestamp)> {
        let own = self.0.iter().filter(|(_, it)| it.ca == ca);
        own.filter_map(|(serial, it)| {
            let time = Timestamp::from_second(it.revoked?).unwrap_or_default();
            Some((hex::decode(serial).ok()?, time))
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::secret::encode;

    const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

    fn leaf(number: usize) -> Leaf {
        Leaf {
            serial: format!("{number:040x}"),
            ca: "c".repeat(16),
            until: NOW.as_second(),
        }
    }

    fn owner(namespace: &str) -> Owner {
        Owner {
            account: "a".repeat(67),
            namespace: namespace.repeat(63),
            uid: "u".repeat(36),
        }
    }

    #[test]
    fn a_write_that_is_refused_again_and_again_takes_one_record() {
        let mut register = Register::default();
        for number in 0..5 {
            assert!(register.reserve(&leaf(number), &owner("t"), "home"));
        }
        assert_eq!(register.owners().count(), 1);
    }

    #[test]
    fn a_tenant_leaves_room_and_a_full_register_fits_into_a_secret() {
        let mut register = Register::default();
        let home = owner("h").namespace;
        for (namespace, total) in [("t", RECORDS_PER_TENANT_MAX), ("h", RECORDS_MAX)] {
            while register.reserve(&leaf(register.0.len()), &owner(namespace), &home) {
                register.confirm(&leaf(register.0.len() - 1));
            }
            assert_eq!(register.0.len(), total);
        }
        register.pass_on(NOW, |_| None);
        assert!(register.text().len() < 1_000_000);
    }

    #[test]
    fn only_expiry_ends_a_revocation() {
        let mut register = Register::default();
        register.reserve(&leaf(1), &owner("t"), "home");
        let old = json!({ "data": { REGISTER: register.text() } });
        register.pass_on(NOW, |_| None);
        let copy = json!({ "data": { REGISTER: encode(&register.text()) } });
        let corrupt = json!({ "data": { REGISTER: "{" } });
        for config_map in [Some(&old), Some(&corrupt), None] {
            assert!(Register::read(config_map, Some(&copy), NOW).forbids(&leaf(1), &owner("t")));
        }
        assert_eq!(
            Register::read(None, Some(&copy), Timestamp::MAX).text(),
            "{}"
        );
    }
}
