#![allow(clippy::unwrap_used)]

use super::*;

/// `text` has keys and variables, as `name=value` with spaces between them.
fn read(text: &str) -> Result<StoreSettings, SettingError> {
    let find = |name: &str| {
        let mut pairs = text.split(' ').filter_map(|it| it.split_once('='));
        pairs
            .find(|(key, _)| *key == name)
            .map(|(_, value)| value.to_owned())
    };
    StoreSettings::read(&find, &find).map(Option::unwrap)
}

#[test]
fn a_url_names_the_store_the_bucket_and_the_prefix() {
    for (url, provider, bucket, prefix) in [
        ("s3://logs/a/b/", Provider::S3, "logs", "a/b"),
        ("S3://logs", Provider::S3, "logs", ""),
        ("gs://logs/a", Provider::Google, "logs", "a"),
        ("az://logs/a", Provider::Azure, "logs", "a"),
        ("file:///mnt/a", Provider::Folder, "/mnt/a", ""),
    ] {
        let found = read(&format!(
            "tier.url={url} tier.credentials=instance tier.account=x"
        ))
        .unwrap();
        assert_eq!(
            (found.provider, &*found.bucket, &*found.prefix),
            (provider, bucket, prefix)
        );
    }
}

#[test]
fn a_mistake_names_its_key_and_never_falls_back_to_another_login() {
    for (text, key) in [
        ("tier.url=https://s3.example.com/logs", URL),
        ("tier.url=s3://logs/../other", URL),
        ("tier.url=s3://key:secret@logs/a", URL),
        ("tier.url=file://relative", URL),
        ("tier.url=s3://logs", CREDENTIALS),
        ("tier.url=s3://logs tier.credentials=file", CREDENTIALS_PATH),
        (
            "tier.url=s3://logs tier.credentials=aws-web-identity AWS_ROLE_ARN=r",
            CREDENTIALS,
        ),
        (
            "tier.url=gs://logs tier.credentials=aws-pod-identity",
            CREDENTIALS,
        ),
        (
            "tier.url=s3://logs tier.credentials=aws-ecs-task",
            CREDENTIALS,
        ),
        (
            "tier.url=s3://logs tier.credentials=file tier.credentials.path=keys \
             tier.endpoint=http://127.0.0.1:1 tier.s3.virtual.hosted.enable=true",
            ENDPOINT,
        ),
        ("tier.url=az://logs tier.credentials=instance", ACCOUNT),
        ("tier.url=s3://logs tier.endpoint=s3.example.com", ENDPOINT),
        (
            "tier.url=s3://logs tier.endpoint=https://key:secret@example.com",
            ENDPOINT,
        ),
    ] {
        let opened = read(text).and_then(|it| crate::cloud::CloudStore::open(&it));
        let error = opened.unwrap_err();
        assert_eq!(error.key, key, "{text}");
        assert!(!error.to_string().contains("secret"), "{error}");
    }
}
