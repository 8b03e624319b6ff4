//! Parses and validates the `tier.*` configs that locate an object store and choose its
//! credentials. No I/O: the configs and the environment variables are arguments.
//!
//! Without credentials, the clients of all three clouds ask the instance metadata service. So
//! `tier.credentials` has no default, and a missing input is an error, never a fallback.

use std::{net::Ipv4Addr, path::PathBuf};

use odradek_text::Excerpt;

/// The config with the store's URL.
pub const URL: &str = "tier.url";
/// The config with the URL for replication through a bucket.
pub const RELAY_URL: &str = "tier.relay.url";
const ENDPOINT: &str = "tier.endpoint";
const ACCOUNT: &str = "tier.account";
const CREDENTIALS: &str = "tier.credentials";
/// The config with the path of the static credentials.
pub const CREDENTIALS_PATH: &str = "tier.credentials.path";
/// The config with the path of additional CA certificates.
pub const CA_FILE: &str = "tier.ca.file";

/// The values of `tier.credentials`.
pub const CREDENTIAL_KINDS: &[&str] = &[
    "file",
    "aws-web-identity",
    "aws-pod-identity",
    "aws-ecs-task",
    "azure-workload",
    "instance",
];

const SET_BY_THE_CLOUD: &str =
    "the cloud sets it in a pod whose service account has an identity, or a task with a role";

/// Returns the value of a config or of an environment variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The kind of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    /// Amazon S3, or a server with its protocol.
    S3,
    /// Google Cloud Storage.
    Google,
    /// Azure Blob Storage.
    Azure,
    /// A folder that all brokers share.
    Folder,
}

/// The way to log in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credentials {
    /// A folder needs none.
    None,
    /// Keys in this file or folder.
    File(PathBuf),
    /// A token of a service account, which AWS exchanges for keys (IRSA).
    AwsWebIdentity {
        /// `AWS_ROLE_ARN`.
        role: String,
        /// `AWS_WEB_IDENTITY_TOKEN_FILE`.
        token_file: String,
    },
    /// EKS Pod Identity.
    AwsPodIdentity {
        /// `AWS_CONTAINER_CREDENTIALS_FULL_URI`.
        agent: String,
        /// `AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE`.
        token_file: String,
    },
    /// The role of an ECS task.
    AwsEcsTask {
        /// `AWS_CONTAINER_CREDENTIALS_RELATIVE_URI`.
        path: String,
    },
    /// Microsoft Entra Workload ID.
    AzureWorkload {
        /// `AZURE_CLIENT_ID`.
        client: String,
        /// `AZURE_TENANT_ID`.
        tenant: String,
        /// `AZURE_FEDERATED_TOKEN_FILE`.
        token_file: String,
        /// `AZURE_AUTHORITY_HOST`.
        authority: Option<String>,
    },
    /// The instance metadata service.
    Instance,
    /// A variable of the identity is not set. This stops only the opening of the store, because a
    /// configuration may be checked in another process.
    Incomplete(SettingError),
}

/// The validated `tier.*` configs for one store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreSettings {
    /// [`URL`] or [`RELAY_URL`], for messages.
    pub url_key: &'static str,
    /// The value of that key.
    pub url: String,
    /// The kind of the store.
    pub provider: Provider,
    /// The bucket or container, or the path of the folder.
    pub bucket: String,
    /// The cluster's part of the bucket, without a slash at either end. May be empty.
    pub prefix: String,
    /// `tier.endpoint`.
    pub endpoint: Option<String>,
    /// `tier.region`, or else `AWS_REGION`.
    pub region: Option<String>,
    /// `tier.account`.
    pub account: Option<String>,
    /// `tier.ca.file`.
    pub ca_file: Option<PathBuf>,
    /// The way to log in.
    pub credentials: Credentials,
    /// The configs that only S3 has.
    pub s3: S3Settings,
}

/// The `tier.s3.*` configs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Settings {
    /// `tier.s3.checksum.enable`.
    pub has_checksums: bool,
    /// Whether the signature of a request covers its body, which takes a SHA-256 too.
    pub signs_payload: bool,
    /// `tier.s3.virtual.hosted.enable`.
    pub is_virtual_hosted: bool,
    /// `tier.s3.sse.kms.key.id`.
    pub kms_key: Option<String>,
    /// `tier.s3.sts.endpoint`.
    pub sts_endpoint: Option<String>,
}

impl S3Settings {
    fn read(key: Lookup<'_>) -> Result<Self, SettingError> {
        const STS: &str = "tier.s3.sts.endpoint";
        let is = |name, value| key(name).is_some_and(|it| it.eq_ignore_ascii_case(value));
        let sts_endpoint = key(STS);
        if sts_endpoint
            .as_ref()
            .is_some_and(|it| !is_endpoint(it) || !it.starts_with("https://"))
        {
            return Err(SettingError::new(
                STS,
                "this is not the URL of a server with TLS",
                "write it as https://host",
            ));
        }
        let is_virtual_hosted = is("tier.s3.virtual.hosted.enable", "true");
        if is_virtual_hosted && key(ENDPOINT).is_some_and(|it| has_ip_address(&it)) {
            let remedy = "use a host name, or remove tier.s3.virtual.hosted.enable";
            return Err(SettingError::new(
                ENDPOINT,
                "an IP address has no virtual hosts",
                remedy,
            ));
        }
        Ok(Self {
            has_checksums: !is("tier.s3.checksum.enable", "false"),
            signs_payload: true,
            is_virtual_hosted,
            kms_key: key("tier.s3.sse.kms.key.id"),
            sts_endpoint,
        })
    }
}

/// A setting that cannot work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {what}; {remedy}")]
pub struct SettingError {
    /// The key.
    pub key: &'static str,
    /// The problem. It never quotes a secret.
    pub what: String,
    /// The remedy.
    pub remedy: &'static str,
}

impl SettingError {
    pub(crate) fn new(key: &'static str, what: impl Into<String>, remedy: &'static str) -> Self {
        let what = what.into();
        Self { key, what, remedy }
    }
}

impl StoreSettings {
    /// `None` if `tier.url` is not set.
    pub fn read(key: Lookup<'_>, variable: Lookup<'_>) -> Result<Option<Self>, SettingError> {
        Self::read_at(URL, key, variable)
    }

    /// The store of `tier.relay.url`; `None` if that key is not set.
    ///
    /// The relay has its own CRC, so its uploads save the CPU time of SHA-256. The bucket of
    /// `tier.url` keeps its settings, because it may have Object Lock.
    pub fn read_relay(key: Lookup<'_>, variable: Lookup<'_>) -> Result<Option<Self>, SettingError> {
        let Some(mut relay) = Self::read_at(RELAY_URL, key, variable)? else {
            return Ok(None);
        };
        let tier = Self::read(key, variable).ok().flatten();
        if tier.is_none_or(|it| it.provider != relay.provider || it.bucket != relay.bucket) {
            relay.s3.has_checksums = false;
            relay.s3.signs_payload = false;
        }
        Ok(Some(relay))
    }

    fn read_at(
        url_key: &'static str,
        key: Lookup<'_>,
        variable: Lookup<'_>,
    ) -> Result<Option<Self>, SettingError> {
        let filled =
            |value: Option<String>| Some(value?.trim().to_owned()).filter(|it| !it.is_empty());
        let key = |name: &str| filled(key(name));
        let variable = |name: &str| filled(variable(name));
        let Some(url) = key(url_key) else {
            return Ok(None);
        };
        let (provider, bucket, prefix) = parse_url(url_key, &url)?;
        let endpoint = key(ENDPOINT);
        let account = key(ACCOUNT);
        if endpoint.as_deref().is_some_and(|it| !is_endpoint(it)) {
            let remedy = "write it as https://host or http://host:port, without a user";
            return Err(SettingError::new(
                ENDPOINT,
                "this is not the URL of a server",
                remedy,
            ));
        }
        if provider == Provider::Azure && account.is_none() {
            let remedy = "set it to the name of the storage account";
            return Err(SettingError::new(
                ACCOUNT,
                "an az:// URL needs this key",
                remedy,
            ));
        }
        Ok(Some(Self {
            credentials: credentials(url_key, provider, &key, &variable).or_else(|error| {
                match error.remedy {
                    SET_BY_THE_CLOUD => Ok(Credentials::Incomplete(error)),
                    _ => Err(error),
                }
            })?,
            s3: S3Settings::read(&key)?,
            region: key("tier.region").or_else(|| variable("AWS_REGION")),
            ca_file: key(CA_FILE).map(PathBuf::from),
            endpoint: endpoint.map(|it| it.trim_end_matches('/').to_owned()),
            url_key,
            url,
            provider,
            bucket,
            prefix,
            account,
        }))
    }
}

fn is_endpoint(text: &str) -> bool {
    let rest = text
        .strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"));
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._:/[]".contains(c);
    rest.is_some_and(|rest| {
        !rest.is_empty() && !rest.starts_with('/') && rest.chars().all(is_plain)
    })
}

fn has_ip_address(endpoint: &str) -> bool {
    let host = endpoint.split(['/', ':']).nth(3).unwrap_or_default();
    host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok()
}

fn parse_url(url_key: &'static str, url: &str) -> Result<(Provider, String, String), SettingError> {
    let remedy = "write s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or \
                  file:///FOLDER. The address of a server belongs in tier.endpoint";
    let refuse = |what: &str| Err(SettingError::new(url_key, what, remedy));
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let provider = match scheme.to_ascii_lowercase().as_str() {
        "s3" => Provider::S3,
        "gs" => Provider::Google,
        "az" => Provider::Azure,
        "file" if rest.starts_with('/') => {
            return Ok((Provider::Folder, rest.to_owned(), String::new()));
        }
        "file" => return refuse("the path of the folder is not absolute"),
        _ => return refuse("the kind of the store is unknown"),
    };
    let rest = rest.trim_end_matches('/');
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._=".contains(c);
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && name.chars().all(is_plain);
    if !rest.split('/').all(is_name) {
        return refuse("a name is empty, or has other characters than letters, digits and -._=");
    }
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    Ok((provider, bucket.to_owned(), prefix.to_owned()))
}

fn credentials(
    url_key: &str,
    provider: Provider,
    key: Lookup<'_>,
    variable: Lookup<'_>,
) -> Result<Credentials, SettingError> {
    let needed = |name: &str| {
        let remedy = SET_BY_THE_CLOUD;
        let missing = || {
            SettingError::new(
                CREDENTIALS,
                format!("the variable {name} is not set"),
                remedy,
            )
        };
        variable(name).ok_or_else(missing)
    };
    let remedy = "use file or instance; for s3:// also aws-web-identity, aws-pod-identity or \
                  aws-ecs-task; for az:// also azure-workload";
    Ok(match (key(CREDENTIALS).as_deref(), provider) {
        (_, Provider::Folder) => Credentials::None,
        (None, _) => {
            return Err(SettingError::new(
                CREDENTIALS,
                format!("{url_key} needs this key"),
                remedy,
            ));
        }
        (Some("instance"), _) => Credentials::Instance,
        (Some("file"), _) => {
            let remedy = "name the file or the folder with the keys";
            let missing = || SettingError::new(CREDENTIALS_PATH, "this key is not set", remedy);
            Credentials::File(key(CREDENTIALS_PATH).ok_or_else(missing)?.into())
        }
        (Some("aws-web-identity"), Provider::S3) => Credentials::AwsWebIdentity {
            role: needed("AWS_ROLE_ARN")?,
            token_file: needed("AWS_WEB_IDENTITY_TOKEN_FILE")?,
        },
        (Some("aws-pod-identity"), Provider::S3) => Credentials::AwsPodIdentity {
            agent: needed("AWS_CONTAINER_CREDENTIALS_FULL_URI")?,
            token_file: needed("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?,
        },
        (Some("aws-ecs-task"), Provider::S3) => Credentials::AwsEcsTask {
            path: needed("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")?,
        },
        (Some("azure-workload"), Provider::Azure) => Credentials::AzureWorkload {
            client: needed("AZURE_CLIENT_ID")?,
            tenant: needed("AZURE_TENANT_ID")?,
            token_file: needed("AZURE_FEDERATED_TOKEN_FILE")?,
            authority: variable("AZURE_AUTHORITY_HOST"),
        },
        (Some(other), _) => {
            let what = format!("\"{}\" does not fit {url_key}", Excerpt(other));
            return Err(SettingError::new(CREDENTIALS, what, remedy));
        }
    })
}

#[cfg(test)]
#[path = "settings_tests.rs"]
mod tests;
