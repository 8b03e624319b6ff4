//! The certificates of the REST API. Each KafkaConnect has a CA of its own, which signs one
//! certificate. The workers, the operator and the plugin all present that one.

use k8s_openapi::{ByteString, jiff::Timestamp};
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, pem::PemObject};
use serde_json::{Value, json};

use super::{error::Hindrance, store::Store};
use crate::{
    crd::security::Certificates,
    kubernetes::manifest::Kind,
    pki::{
        authority::{Authority, Identity, Subject},
        renewal::{self, Renewal, stored_authority},
    },
};

/// Connect's HTTP server reads no PEM.
pub(super) const KEYSTORE: &str = "keystore.p12";
pub(super) const TRUSTSTORE: &str = "truststore.p12";
/// The format demands a password. The Secret is what protects the files.
pub(super) const STORE_PASSWORD: &str = "odradek";

/// The Secret with the certificate that `existing` has, or with a new one if that is due.
pub(super) async fn document(
    store: &Store<'_>,
    existing: Option<&Value>,
    now: Timestamp,
) -> Result<Value, Hindrance> {
    let renewal = Renewal::new(&Certificates::default(), now);
    let (kind, name) = (Kind::Secret.resource(), store.names.authority());
    let stored = store.own(&kind, &name).await?;
    // Only the workers trust this CA, so a corrupt one costs just a restart.
    let intact = stored.as_ref().filter(|it| stored_authority(it).is_some());
    let issued = renewal.authority(intact).map_err(failed)?;
    store.write(&kind, &name, issued.document(), stored).await?;

    let subject = Subject::Brokers(vec![store.names.host("*")]);
    let own = renewal.certificate(existing, &Authority(issued.identity), subject);
    let own = own.map_err(failed)?;
    let mut document = own.document();
    // Each encoding has another salt, so the files stay as long as the certificate does.
    let same = existing.filter(|it| renewal::identity(it).as_ref() == Some(&own.identity));
    for (file, encode) in [(KEYSTORE, keystore as Encode), (TRUSTSTORE, truststore)] {
        document["data"][file] = match same.and_then(|it| it["data"].get(file)) {
            Some(kept) => kept.clone(),
            None => json!(ByteString(encode(&own.identity).map_err(failed)?)),
        };
    }
    Ok(document)
}

type Encode = fn(&Identity) -> anyhow::Result<Vec<u8>>;

fn keystore(identity: &Identity) -> anyhow::Result<Vec<u8>> {
    let key = PrivatePkcs8KeyDer::from_pem_slice(identity.key.reveal().as_bytes())?;
    let key = PrivateKey::from_der(key.secret_pkcs8_der())?;
    let chain = PrivateKeyChain::new(b"worker".to_vec(), key, certificates(&identity.chain)?);
    let mut store = KeyStore::new();
    store.add_entry("worker", KeyStoreEntry::PrivateKeyChain(chain));
    Ok(store.writer(STORE_PASSWORD).write()?)
}

fn truststore(identity: &Identity) -> anyhow::Result<Vec<u8>> {
    let mut store = KeyStore::new();
    for (index, authority) in certificates(&identity.bundle)?.into_iter().enumerate() {
        let entry = KeyStoreEntry::Certificate(authority);
        store.add_entry(&format!("ca-{index}"), entry);
    }
    Ok(store.writer(STORE_PASSWORD).write()?)
}

fn certificates(pem: &str) -> anyhow::Result<Vec<Certificate>> {
    let all = CertificateDer::pem_slice_iter(pem.as_bytes());
    all.map(|it| Ok(Certificate::from_der(&it?)?)).collect()
}

fn failed(error: impl std::fmt::Display) -> Hindrance {
    let message = format!("issue the certificate of the REST API: {error}");
    Hindrance::permanent("CannotIssueCertificate", message)
}
