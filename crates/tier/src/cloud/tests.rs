//! The folder, and answers of a server on loopback. `cargo xtask bucket` uses a real S3 server.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
};

use super::*;
use crate::owners;

fn open(keys: &[(&str, &str)]) -> CloudStore {
    let find = |name: &str| {
        keys.iter()
            .find(|it| it.0 == name)
            .map(|it| it.1.to_owned())
    };
    CloudStore::open(&StoreSettings::read(&find, &|_| None).unwrap().unwrap()).unwrap()
}

#[tokio::test]
async fn a_folder_behaves_like_a_bucket() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("my backups");
    let store = open(&[(URL, &format!("file://{}", root.display()))]);
    assert_eq!(store.list("a").await, Ok(Listing::default()));
    assert_eq!(
        store.read("a/b/c", None).await,
        Err(StoreError::Missing("a/b/c".to_owned()))
    );
    assert_eq!(
        owners::has_create_only(&store, uuid::Uuid::max()).await,
        Ok(true)
    );

    let (mut upload, part) = (
        store.upload("a/b/c".to_owned()),
        Bytes::from(vec![7; PART_BYTES / 2]),
    );
    for _ in 0..5 {
        upload.write(part.clone()).await.unwrap();
    }
    assert_eq!(store.list("a/b").await.unwrap().objects, []);
    upload.finish().await.unwrap();
    let end = 5 * part.len() as u64;
    assert_eq!(store.list("a").await.unwrap().folders, ["b"]);
    assert_eq!(
        store.read("a/b/c", Some(end - 2..end)).await.unwrap(),
        [7, 7][..]
    );
    for range in [end - 1..end + 1, end..end + 1] {
        assert_eq!(
            store.read("a/b/c", Some(range)).await,
            Err(StoreError::Damaged("a/b/c".to_owned()))
        );
    }
    for _ in 0..2 {
        store.delete("a/b/c").await.unwrap();
    }
    assert_eq!(store.list("a").await, Ok(Listing::default()));
}

/// A store whose server gives this answer once, and returns the head of the request.
fn answering(
    status: &'static str,
    code: &'static str,
    keys: &[(&str, &str)],
) -> (
    CloudStore,
    std::thread::JoinHandle<String>,
    tempfile::TempDir,
) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let (endpoint, folder) = (
        format!("http://{}", server.local_addr().unwrap()),
        tempfile::tempdir().unwrap(),
    );
    let serving = std::thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        let head: std::io::Result<String> = BufReader::new(&stream)
            .lines()
            .take_while(|it| !it.as_ref().unwrap().is_empty())
            .collect();
        let body =
            format!("<Error><Code>{code}</Code><Message>No.</Message><Token>t0ken</Token></Error>");
        write!(
            stream,
            "HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        head.unwrap()
    });
    let path = folder.path().join("keys");
    std::fs::write(
        &path,
        "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n",
    )
    .unwrap();
    let common = [
        (URL, "s3://bucket/prefix"),
        ("tier.endpoint", &endpoint),
        ("tier.credentials", "file"),
        ("tier.credentials.path", path.to_str().unwrap()),
    ];
    (open(&[&common, keys].concat()), serving, folder)
}

async fn error_of(status: &'static str, code: &'static str) -> StoreError {
    let (store, serving, _folder) = answering(status, code, &[]);
    let error = store.read("k", None).await.unwrap_err();
    serving.join().unwrap();
    error
}

#[tokio::test]
async fn only_a_missing_key_is_a_loss_and_no_message_repeats_the_request() {
    assert!(error_of("404 Not Found", "NoSuchKey").await.is_loss());
    let no_bucket = StoreError::Failed("404 Not Found: NoSuchBucket: No.".to_owned());
    assert_eq!(error_of("404 Not Found", "NoSuchBucket").await, no_bucket);
    let denied = StoreError::Denied("403 Forbidden: InvalidToken: No.".to_owned());
    assert_eq!(error_of("403 Forbidden", "InvalidToken").await, denied);
}

#[tokio::test]
async fn a_share_that_is_not_mounted_gets_no_owner() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&[(
        URL,
        &format!("file://{}/backups/kafka", folder.path().display()),
    )]);
    assert!(store.create("owners/1", Bytes::new()).await.is_err());
    std::fs::create_dir(folder.path().join("backups")).unwrap();
    store.create("owners/1", Bytes::new()).await.unwrap();
}

#[tokio::test]
async fn a_refusal_that_never_ends_by_itself_names_its_cause() {
    assert!(matches!(
        error_of("400 Bad Request", "ExpiredToken").await,
        StoreError::Denied(_)
    ));
    assert_eq!(
        error_of("403 Forbidden", "InvalidObjectState").await,
        StoreError::Archived("k".to_owned())
    );
}

#[tokio::test]
async fn an_upload_has_the_headers_for_object_lock_and_sse_kms() {
    let keys = [("tier.s3.sse.kms.key.id", "alias/kafka")];
    let (store, serving, _folder) = answering("403 Forbidden", "AccessDenied", &keys);
    store.create("k", Bytes::new()).await.unwrap_err();
    let head = serving.join().unwrap();
    assert!(head.contains("x-amz-checksum-sha256: "), "{head}");
    assert!(head.contains("aws-kms-key-id: alias/kafka"), "{head}");
}
