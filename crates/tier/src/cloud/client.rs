//! Builds the `object_store` client for S3, Google Cloud Storage, Azure Blob Storage or a
//! directory.
//!
//! No builder reads environment variables, and each gets exactly one source of credentials.

use std::{fs, path::Path, sync::Arc, time::Duration};

use object_store::{
    BackoffConfig, ClientOptions, ObjectStore, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    azure::MicrosoftAzureBuilder,
    gcp::GoogleCloudStorageBuilder,
    local::LocalFileSystem,
};
use rustls::{
    ClientConfig,
    pki_types::{CertificateDer, pem::PemObject},
};

use super::{
    http::{CONNECT_TIME_MAX, Connector, REQUEST_TIME_MAX},
    keys::Keys,
};
use crate::settings::{CA_FILE, Credentials, Provider, SettingError, StoreSettings};

/// The client repeats a request only briefly. The broker tries again later, and reports the failure
/// meanwhile.
const RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(50),
        max_backoff: Duration::from_secs(1),
        base: 2.0,
    },
    max_retries: 3,
    retry_timeout: Duration::from_secs(10),
};

/// Connects to nothing yet. `keys` are those of [`Credentials::File`].
pub(super) fn build(
    settings: &StoreSettings,
    keys: Option<Keys>,
) -> Result<Arc<dyn ObjectStore>, SettingError> {
    let http = connector(settings)?;
    let built = match settings.provider {
        Provider::S3 => s3(settings, keys, http).map(|it| Arc::new(it) as Arc<dyn ObjectStore>),
        Provider::Google => google(settings, keys, http),
        Provider::Azure => azure(settings, keys, http),
        Provider::Folder => return folder(settings),
    };
    built.map_err(|error| {
        let what = format!(
            "cannot make a client for the store: {}",
            super::describe(&error)
        );
        SettingError::new(
            settings.url_key,
            what,
            "check the tier.* keys and the credentials",
        )
    })
}

pub(super) fn connector(settings: &StoreSettings) -> Result<Connector, SettingError> {
    // The HTTP client takes the provider of the process. An error means that it has one.
    #[expect(deprecated, reason = "the rest of the program uses ring too")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let tls = settings.ca_file.as_deref().map(tls).transpose()?;
    Ok(Connector { tls })
}

fn options(settings: &StoreSettings) -> ClientOptions {
    let is_plain = settings
        .endpoint
        .as_deref()
        .is_some_and(|it| it.starts_with("http://"));
    // An HTTP endpoint with static keys needs no CA certificates, and a small image may have none.
    let needs_none = is_plain && matches!(settings.credentials, Credentials::File(_));
    ClientOptions::new()
        .with_allow_http(is_plain)
        .with_no_system_certificates(needs_none)
        .with_timeout(REQUEST_TIME_MAX)
        .with_connect_timeout(CONNECT_TIME_MAX)
}

fn tls(path: &Path) -> Result<ClientConfig, SettingError> {
    let refuse =
        |what: String| SettingError::new(CA_FILE, what, "name a PEM file with certificates");
    let text = odradek_text::read(path, 4 << 20);
    let text = text.map_err(|error| refuse(error.to_string()))?;
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let certificates = certificates.unwrap_or_default();
    if certificates.is_empty() {
        return Err(refuse(format!("{} has no certificate", path.display())));
    }
    odradek_security::tls::client::also_trusting(certificates).map_err(|it| refuse(it.to_string()))
}

type Built = object_store::Result<Arc<dyn ObjectStore>>;

/// The S3 client also obtains the temporary credentials of an IAM role.
pub(super) fn s3(
    settings: &StoreSettings,
    keys: Option<Keys>,
    http: Connector,
) -> object_store::Result<AmazonS3> {
    use AmazonS3ConfigKey as Key;
    let (token, login) = match (keys, settings.credentials.clone()) {
        (Some(Keys::Aws { id, secret, token }), _) => (
            token,
            vec![(Key::AccessKeyId, id), (Key::SecretAccessKey, secret)],
        ),
        (_, Credentials::AwsWebIdentity { role, token_file }) => (
            None,
            vec![
                (Key::RoleArn, role),
                (Key::WebIdentityTokenFile, token_file),
            ],
        ),
        (_, Credentials::AwsPodIdentity { agent, token_file }) => {
            let token_file = (Key::ContainerAuthorizationTokenFile, token_file);
            (
                None,
                vec![(Key::ContainerCredentialsFullUri, agent), token_file],
            )
        }
        (_, Credentials::AwsEcsTask { path }) => {
            (None, vec![(Key::ContainerCredentialsRelativeUri, path)])
        }
        _ => (None, Vec::new()),
    };
    let own = &settings.s3;
    // With an endpoint, the crate expects the bucket in the host name already.
    let host = if own.is_virtual_hosted {
        format!("://{}.", settings.bucket)
    } else {
        "://".to_owned()
    };
    let endpoint = settings.endpoint.as_ref();
    let optional = [
        (Key::StsEndpoint, own.sts_endpoint.clone()),
        (Key::Token, token),
        (
            Key::Endpoint,
            endpoint.map(|it| it.replacen("://", &host, 1)),
        ),
        (Key::Region, settings.region.clone()),
    ];
    let optional = optional
        .into_iter()
        .filter_map(|(key, value)| Some((key, value?)));
    let mut builder = AmazonS3Builder::new()
        .with_unsigned_payload(!own.signs_payload)
        .with_virtual_hosted_style_request(own.is_virtual_hosted)
        .with_bucket_name(&settings.bucket)
        .with_client_options(options(settings))
        .with_http_connector(http)
        .with_retry(RETRIES)
        // Not every server has the request that deletes many objects.
        .with_disable_bulk_delete(true);
    if own.has_checksums {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(key) = &own.kms_key {
        builder = builder.with_sse_kms_encryption(key);
    }
    for (key, value) in login.into_iter().chain(optional) {
        builder = builder.with_config(key, value);
    }
    builder.build()
}

fn google(settings: &StoreSettings, keys: Option<Keys>, http: Connector) -> Built {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&settings.bucket)
        .with_client_options(options(settings))
        .with_http_connector(http)
        .with_retry(RETRIES)
        .with_disable_bulk_delete(true);
    if let Some(Keys::Google(json)) = keys {
        builder = builder.with_service_account_key(json);
    }
    if let Some(endpoint) = &settings.endpoint {
        builder = builder.with_base_url(endpoint);
    }
    Ok(Arc::new(builder.build()?))
}

fn azure(settings: &StoreSettings, keys: Option<Keys>, http: Connector) -> Built {
    let mut builder = MicrosoftAzureBuilder::new()
        .with_account(settings.account.clone().unwrap_or_default())
        .with_container_name(&settings.bucket)
        .with_client_options(options(settings))
        .with_http_connector(http)
        .with_retry(RETRIES);
    if let Some(Keys::Azure(key)) = keys {
        builder = builder.with_access_key(key);
    }
    if let Credentials::AzureWorkload {
        client,
        tenant,
        token_file,
        authority,
    } = &settings.credentials
    {
        builder = builder.with_client_id(client).with_tenant_id(tenant);
        builder = builder.with_federated_token_file(token_file);
        if let Some(authority) = authority {
            builder = builder.with_authority_host(authority);
        }
    }
    if let Some(endpoint) = &settings.endpoint {
        builder = builder.with_endpoint(endpoint.clone());
    }
    Ok(Arc::new(builder.build()?))
}

/// The directory need not exist yet: the first write creates it, and a share that is not mounted
/// must not stop the broker's start.
fn folder(settings: &StoreSettings) -> Result<Arc<dyn ObjectStore>, SettingError> {
    let path = &settings.bucket;
    if fs::metadata(path).is_ok_and(|it| !it.is_dir()) {
        return Err(SettingError::new(
            settings.url_key,
            format!("{path} is a file"),
            "name a folder",
        ));
    }
    let files = LocalFileSystem::new().with_fsync(true);
    Ok(Arc::new(files))
}
