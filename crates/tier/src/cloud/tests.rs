//! The folder, and answers of a server on loopback. `cargo xtask bucket` uses a real S3 server.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
};

use super::*;
use crate::{
    owners,
    settings::{RELAY_URL, URL},
};

fn open(keys: &[(&str, &str)]) -> CloudStore {
    let find = |name: &str| {
        keys.iter()
            .find(|it| it.0 == name)
            .map(|it| it.1.to_owned())
    };
    let relay = StoreSettings::read_relay(&find, &|_| None).unwrap();
    let tier = StoreSettings::read(&find, &|_| None).unwrap();
    CloudStore::open(&relay.or(tier).unwrap()).unwrap()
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

    let mut upload = store.upload("a/b/c".to_owned());
    let part = Bytes::from(vec![7; PART_BYTES / 2]);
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
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    let folder = tempfile::tempdir().unwrap();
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
    (open_s3(&endpoint, &folder, keys), serving, folder)
}

fn open_s3(endpoint: &str, folder: &tempfile::TempDir, keys: &[(&str, &str)]) -> CloudStore {
    let path = folder.path().join("keys");
    std::fs::write(
        &path,
        "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n",
    )
    .unwrap();
    let common = [
        (URL, "s3://bucket/prefix"),
        ("tier.endpoint", endpoint),
        ("tier.credentials", "file"),
        ("tier.credentials.path", path.to_str().unwrap()),
    ];
    open(&[&common, keys].concat())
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
    let wrong_region = error_of("301 Moved Permanently", "PermanentRedirect").await;
    assert!(matches!(wrong_region, StoreError::Misconfigured(_)));
    let wrong_header = error_of("400 Bad Request", "InvalidRequest").await;
    assert!(matches!(wrong_header, StoreError::Unsupported(_)));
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
async fn the_relay_hashes_its_uploads_only_for_the_bucket_of_the_backup() {
    for (url, is_hashed) in [("s3://other/prefix", false), ("s3://bucket/other", true)] {
        let keys = [(RELAY_URL, url)];
        let (store, serving, _folder) = answering("403 Forbidden", "AccessDenied", &keys);
        store.create("k", Bytes::new()).await.unwrap_err();
        let head = serving.join().unwrap();
        assert_eq!(head.contains("x-amz-checksum-sha256"), is_hashed, "{head}");
        assert_eq!(head.contains("UNSIGNED-PAYLOAD"), !is_hashed, "{head}");
    }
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

#[tokio::test]
async fn a_listing_without_an_answer_ends_after_the_time_of_a_small_request() {
    let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let store = open_s3(&endpoint, &folder, &[]);
    let listing = tokio::spawn(async move { store.list("a").await });
    let (first, _) = server.accept().await.unwrap();
    first.readable().await.unwrap();
    tokio::time::pause();
    let began = tokio::time::Instant::now();
    assert!(matches!(listing.await.unwrap(), Err(StoreError::Failed(_))));
    assert!(began.elapsed() < http::REQUEST_TIME_MAX);
}

/// Whether a client accepts a certificate with `CA:TRUE` for `host` that expires in `year`.
async fn accepts_self_signed(host: &str, year: i32, is_in_ca_file: bool) -> bool {
    let mut params = rcgen::CertificateParams::new([host.to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(year, 1, 1);
    let keys = [(); 2].map(|()| rcgen::KeyPair::generate().unwrap());
    let [own, other] = keys.each_ref().map(|it| params.self_signed(it).unwrap());
    let folder = tempfile::tempdir().unwrap();
    let ca_file = folder.path().join("ca");
    std::fs::write(
        &ca_file,
        if is_in_ca_file {
            own.pem()
        } else {
            other.pem()
        },
    )
    .unwrap();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("https://{}", server.local_addr().unwrap());
    let store = open_s3(
        &endpoint,
        &folder,
        &[("tier.ca.file", ca_file.to_str().unwrap())],
    );
    let key = keys[0].serialize_der().try_into().unwrap();
    let provider = rustls::crypto::CryptoProvider::get_default().unwrap();
    let config = rustls::ServerConfig::builder_with_provider(Arc::clone(provider));
    let config = config
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    let config = Arc::new(config.with_single_cert(vec![own.into()], key).unwrap());
    std::thread::spawn(move || {
        for stream in server.incoming() {
            let tls = rustls::ServerConnection::new(Arc::clone(&config)).unwrap();
            let mut stream = rustls::StreamOwned::new(tls, stream.unwrap());
            if BufReader::new(&mut stream)
                .lines()
                .map_while(Result::ok)
                .any(|it| it.is_empty())
            {
                write!(
                    stream,
                    "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"
                )
                .unwrap();
            }
        }
    });
    match store.read("k", None).await {
        Err(StoreError::Missing(_)) => true,
        Err(StoreError::Misconfigured(_)) => false,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_self_signed_certificate_needs_the_ca_file_the_host_name_and_valid_dates() {
    assert!(accepts_self_signed("127.0.0.1", 3000, true).await);
    assert!(!accepts_self_signed("127.0.0.1", 3000, false).await);
    assert!(!accepts_self_signed("other", 3000, true).await);
    assert!(!accepts_self_signed("127.0.0.1", 2000, true).await);
}

#[tokio::test]
async fn incomplete_new_keys_are_reported_and_the_old_ones_stay() {
    let (store, serving, folder) = answering("404 Not Found", "NoSuchKey", &[]);
    assert_eq!(store.credentials_error(), None);
    std::fs::write(folder.path().join("keys"), "AWS_ACCESS_KEY_ID=new\n").unwrap();
    store.client.lock().keys_read -= super::KEYS_INTERVAL;
    store.read("k", None).await.unwrap_err();
    assert!(serving.join().unwrap().contains("Credential=id/"));
    let error = store.credentials_error().unwrap();
    assert!(error.contains("AWS_SECRET_ACCESS_KEY"), "{error}");
}

#[tokio::test]
async fn the_unfinished_relay_object_of_a_crash_is_listed_and_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&[(RELAY_URL, &format!("file://{}", folder.path().display()))]);
    let left = folder.path().join("relay/a.relay#1");
    std::fs::create_dir(left.parent().unwrap()).unwrap();
    std::fs::write(&left, "half").unwrap();
    assert_eq!(
        store.list("relay").await.unwrap().objects[0].name,
        "a.relay"
    );
    store.delete("relay/a.relay").await.unwrap();
    assert!(!left.exists());
}
