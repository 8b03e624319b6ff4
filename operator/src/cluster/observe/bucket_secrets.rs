//! Reads the Secrets that a bucket names. A broker cannot start without their entries.
//!
//! Invariant: no key leaves this file. The pods mount the Secret, and the brokers read it.

use k8s_openapi::jiff::Timestamp;
use kube::Client;
use serde_json::Value;

use super::objects::{api, document};
use crate::{
    cluster::model::{names::Names, obstacle::Obstacle},
    crd::{bucket::Bucket, listener_options::TrustedCertificates},
    kubernetes::{manifest::Kind, secret::entry},
    pki::x509::{first_expiry, only_certificates},
};

/// The reason of the obstacle for a Secret that is missing or lacks an entry.
pub(crate) const INVALID_SECRET: &str = "InvalidBucketSecret";

/// The certificates of `bucket.authority`.
#[derive(Debug)]
pub(crate) struct Authorities {
    pub(crate) fingerprint: String,
    pub(crate) first_expiry: Option<Timestamp>,
}

/// Checks the Secrets. Returns the CAs, if the bucket in `field` has any.
pub(crate) async fn check(
    client: &Client,
    names: &Names,
    field: &str,
    bucket: &Bucket,
) -> kube::Result<Result<Option<Authorities>, Obstacle>> {
    if let Some(name) = &bucket.credentials.secret
        && let Err(obstacle) = check_keys(
            field,
            bucket,
            name,
            read(client, names, name).await?.as_ref(),
        )
    {
        return Ok(Err(obstacle));
    }
    let Some(authority) = &bucket.authority else {
        return Ok(Ok(None));
    };
    let secret = read(client, names, &authority.secret).await?;
    Ok(authorities(field, authority, secret.as_ref()).map(Some))
}

async fn read(client: &Client, names: &Names, name: &str) -> kube::Result<Option<Value>> {
    let secret = api(client, names, Kind::Secret).get_opt(name).await?;
    Ok(secret.map(|it| document(Kind::Secret, it)))
}

fn check_keys(
    field: &str,
    bucket: &Bucket,
    name: &str,
    secret: Option<&Value>,
) -> Result<(), Obstacle> {
    let is_missing = |key: &&str| {
        let value = secret.and_then(|it| entry(it, key));
        value.is_none_or(|it| it.trim().is_empty())
    };
    let needed = bucket.key_entries().iter().copied();
    let missing = needed.filter(is_missing).collect::<Vec<_>>().join(" and ");
    let message = match secret {
        _ if missing.is_empty() => return Ok(()),
        Some(_) => {
            format!("the Secret {name} with the keys of the bucket lacks {missing}: add that")
        }
        None => format!(
            "there is no Secret {name}: create it with {missing}, or correct \
             {field}.credentials.secret"
        ),
    };
    Err(Obstacle::permanent(INVALID_SECRET, message))
}

/// The fingerprint changes with the certificates, which brokers read only at their start. Pods
/// keep it across upgrades of the operator, so the hash (FNV-1a) must never change.
fn authorities(
    field: &str,
    TrustedCertificates { secret: name, key }: &TrustedCertificates,
    secret: Option<&Value>,
) -> Result<Authorities, Obstacle> {
    let Some(pem) = secret.and_then(|it| only_certificates(&entry(it, key)?)) else {
        let message = format!(
            "{field}.authority needs a Secret {name} with certificates in PEM in its entry \
             {key}: create or correct that Secret"
        );
        return Err(Obstacle::permanent(INVALID_SECRET, message));
    };
    let hash = pem.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    Ok(Authorities {
        fingerprint: format!("{hash:016x}"),
        first_expiry: first_expiry(&pem),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::secret::encode;

    #[test]
    fn each_kind_of_store_needs_its_own_entries() {
        let data = json!({
            "AWS_ACCESS_KEY_ID": encode("id"),
            "AWS_SECRET_ACCESS_KEY": encode("\n"),
            "credentials.json": encode("{}"),
        });
        let lack = |url: &str| {
            let bucket = json!({ "url": url, "credentials": { "secret": "keys" } });
            let bucket = serde_json::from_value(bucket).unwrap();
            check_keys(
                "spec.bucket",
                &bucket,
                "keys",
                Some(&json!({ "data": data })),
            )
            .map_err(|it| it.message)
        };
        assert!(
            lack("s3://a")
                .unwrap_err()
                .contains("lacks AWS_SECRET_ACCESS_KEY:")
        );
        assert!(
            lack("az://a")
                .unwrap_err()
                .contains("lacks AZURE_STORAGE_ACCOUNT_KEY:")
        );
        assert_eq!(lack("gs://a"), Ok(()));
    }
}
