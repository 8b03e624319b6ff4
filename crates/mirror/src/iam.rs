//! Logs in to Amazon MSK with IAM. The token for OAUTHBEARER is a URL for the action
//! `kafka-cluster:Connect`, presigned with Signature Version 4.
//!
//! Each login gets a new token. MSK ends a session when its token expires, and the client opens a
//! new connection before that.

use std::{env, sync::Arc};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use jiff::Timestamp;
use odradek_connection::{
    login::Login,
    oauth::{Signer, Signing, TokenSource},
};
use odradek_tier::{
    cloud::identity::{AwsIdentity, AwsKeys},
    settings::{SettingError, StoreSettings},
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::{digest, hmac};

/// Each key of the client config, with the broker's key that means the same for its bucket.
pub const KEYS: [(&str, &str); 4] = [
    ("aws.credentials.path", "tier.credentials.path"),
    ("aws.credentials", "tier.credentials"),
    ("aws.region", "tier.region"),
    ("aws.sts.endpoint", "tier.s3.sts.endpoint"),
];

const SERVICE: &str = "kafka-cluster";
const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const LIFETIME_SECONDS: &str = "900";
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

#[derive(Debug)]
struct Identity {
    aws: AwsIdentity,
    region: String,
}

impl Signer for Identity {
    fn sign(&self) -> Signing<'_> {
        Box::pin(async {
            Ok(
                token(&self.aws.keys().await?, &self.region, Timestamp::now())
                    .as_str()
                    .into(),
            )
        })
    }
}

/// The login of a client config for which [`uses_iam`](crate::client_file::uses_iam) holds. Blocks.
pub fn login<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Result<Login, String> {
    if value("aws.credentials").is_none() {
        return Err(
            "IAM needs aws.credentials; set it to file, aws-web-identity, aws-pod-identity, \
                    aws-ecs-task or instance"
                .to_owned(),
        );
    }
    if value("sasl.jaas.config")
        .is_some_and(|it| it.contains("awsRoleArn") || it.contains("awsProfileName"))
    {
        return Err(
            "sasl.jaas.config: awsRoleArn and awsProfileName are not supported; choose the \
                    identity with aws.credentials"
                .to_owned(),
        );
    }
    let region = value("aws.region").or_else(|| region_of(value("bootstrap.servers")?));
    let region = region.filter(|it| {
        it.bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'-')
    });
    let region =
        region.ok_or("IAM needs the cluster's region; set aws.region, such as eu-west-1")?;
    let key = |name: &str| match name {
        "tier.url" => Some("s3://unused".to_owned()),
        "tier.region" => Some(region.to_owned()),
        _ => value(KEYS.iter().find(|it| it.1 == name)?.0).map(str::to_owned),
    };
    let renamed = |error: SettingError| {
        let text = error
            .to_string()
            .replace("does not fit tier.url", "is not for AWS");
        KEYS.iter()
            .fold(text, |text, (ours, theirs)| text.replace(theirs, ours))
    };
    let settings = StoreSettings::read(&key, &|name| env::var(name).ok()).map_err(renamed)?;
    let aws = AwsIdentity::open(settings.expect("the URL is given")).map_err(renamed)?;
    let signer = Arc::new(Identity {
        aws,
        region: region.to_owned(),
    });
    Ok(Login::Token(Box::new(TokenSource::signed(
        "AWS IAM", signer,
    ))))
}

/// The region in a broker's name, such as `b-1.shop.a1b2c3.c2.kafka.eu-west-1.amazonaws.com`.
fn region_of(servers: &str) -> Option<&str> {
    servers.split_once(".amazonaws.com")?.0.rsplit('.').next()
}

fn token(keys: &AwsKeys, region: &str, now: Timestamp) -> String {
    let host = format!("kafka.{region}.amazonaws.com");
    let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
    let scope = format!("{}/{region}/{SERVICE}/aws4_request", &time[..8]);
    let credential = format!("{}/{scope}", keys.id);
    // In the order of their names, as the signature needs them.
    let parameters = [
        ("Action", Some("kafka-cluster:Connect")),
        ("X-Amz-Algorithm", Some(ALGORITHM)),
        ("X-Amz-Credential", Some(&credential)),
        ("X-Amz-Date", Some(&time)),
        ("X-Amz-Expires", Some(LIFETIME_SECONDS)),
        ("X-Amz-Security-Token", keys.token.as_deref()),
        ("X-Amz-SignedHeaders", Some("host")),
    ];
    let pairs = parameters
        .map(|(name, value)| Some(format!("{name}={}", utf8_percent_encode(value?, ENCODED))));
    let query = pairs.into_iter().flatten().collect::<Vec<_>>().join("&");
    let hash = |text: &str| hex::encode(digest::digest(&digest::SHA256, text.as_bytes()));
    let request = format!("GET\n/\n{query}\nhost:{host}\n\nhost\n{}", hash(""));
    let signed = format!("{ALGORITHM}\n{time}\n{scope}\n{}", hash(&request));
    let first = format!("AWS4{}", keys.secret).into_bytes();
    let signature = scope
        .split('/')
        .chain([signed.as_str()])
        .fold(first, |key, text| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes())
                .as_ref()
                .to_vec()
        });
    let signature = hex::encode(signature);
    URL_SAFE_NO_PAD.encode(format!(
        "https://{host}/?{query}&X-Amz-Signature={signature}&User-Agent=odradek"
    ))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The signatures are those of aws-msk-iam-sasl-signer-python 1.0.2 for the same input.
    #[test]
    fn the_token_has_the_signature_of_amazons_signer() {
        for (session, signature) in [
            (
                None,
                "ca6dfe301353dbc3e5c14612000b6589b7261e453a1bf244dd0867b4277eaed4",
            ),
            (
                Some("a/b+c=="),
                "0638907eb8d4727629d4d177483f6b3b8627458a2345656d1b2d83227feb3159",
            ),
        ] {
            let id = "EXAMPLEID".to_owned();
            let secret = "example/secret".to_owned();
            let keys = AwsKeys {
                id,
                secret,
                token: session.map(str::to_owned),
            };
            let token = token(&keys, "eu-west-1", "2026-03-01T14:30:05Z".parse().unwrap());
            let url = String::from_utf8(URL_SAFE_NO_PAD.decode(token).unwrap()).unwrap();
            assert!(url.starts_with(
                "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&"
            ));
            assert!(
                url.contains(&format!("&X-Amz-Signature={signature}&")),
                "{url}"
            );
        }
    }

    #[test]
    fn each_mistake_names_its_key() {
        let servers = (
            "bootstrap.servers",
            "b-1.shop.x.c2.kafka.eu-west-1.amazonaws.com:9098",
        );
        assert_eq!(region_of(servers.1), Some("eu-west-1"));
        for (file, expected) in [
            (vec![servers], "needs aws.credentials"),
            (vec![("aws.credentials", "file")], "set aws.region"),
            (
                vec![servers, ("aws.credentials", "file")],
                "aws.credentials.path: this key is not set",
            ),
            (
                vec![servers, ("aws.credentials", "files")],
                "is not for AWS",
            ),
        ] {
            let error = login(|key| file.iter().find(|it| it.0 == key).map(|it| it.1)).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
