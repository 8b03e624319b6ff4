//! Lookups at a small server on loopback.

use std::fs;

use odradek_security::tls::{TlsSettings, server::ClientAuth};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
};

use super::{SchemaId::Number, *};

/// Gets the path and the whole head of a request.
type Answer = fn(&str, &str) -> (u16, Value);

async fn respond(stream: impl AsyncRead + AsyncWrite + Unpin, answer: Answer) {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while 2 < stream.read_line(&mut head).await.unwrap() {}
    let (status, body) = answer(head.split(' ').nth(1).unwrap(), &head);
    let size = body.to_string().len();
    let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {size}\r\n\r\n{body}");
    let _ = stream.write_all(response.as_bytes()).await;
    let _ = stream.shutdown().await;
}

async fn listen() -> (String, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    (
        format!("http://{}", listener.local_addr().unwrap()),
        listener,
    )
}

async fn serve(answer: Answer) -> String {
    let (url, listener) = listen().await;
    tokio::spawn(async move {
        loop {
            respond(listener.accept().await.unwrap().0, answer).await;
        }
    });
    url
}

fn registry(keys: &[(&str, &str)]) -> Registry {
    let settings = RegistrySettings::read(|key| Some(keys.iter().find(|it| it.0 == key)?.1));
    Registry::new(settings.unwrap().unwrap(), Duration::from_mins(1))
}

fn referring(schema: &str, subject: &str) -> (u16, Value) {
    (
        200,
        json!({"schema": schema, "references": [{"subject": subject, "version": 1}]}),
    )
}

#[tokio::test]
async fn a_second_url_serves_escaped_deleted_and_circular_references() {
    let down = serve(|_, _| (503, Value::Null)).await;
    let up = serve(|path, head| match path {
        _ if !head.contains("Bearer t\r\n") => (401, Value::Null),
        "/api/schemas/ids/1" => referring("\"F\"", "a/b?"),
        "/api/subjects/a%2Fb%3F/versions/1?deleted=true" => {
            referring(r#"{"type":"fixed","name":"F","size":1}"#, "a/b?")
        }
        _ => (404, json!({"error_code": 40401})),
    });
    let urls = format!("{down}, {}/api/", up.await);
    let registry = registry(&[("url", &urls), ("bearer.auth.token", "t")]);
    assert_eq!(
        registry.schema(Number(1)).await.unwrap().to_string(),
        "Avro"
    );
}

#[tokio::test]
async fn each_failure_has_its_reason_and_is_cached() {
    let url = serve(|path, _| match path.strip_prefix("/schemas/ids/") {
        Some("1") => (404, json!({"error_code": 40403})),
        Some("2") => (404, Value::Null),
        Some("3") => (200, json!({"schema": " ".repeat(RESPONSE_BYTES_MAX)})),
        Some("5") => (401, json!({"message": "who\nare you"})),
        _ => referring("\"int\"", &"x".repeat(path.len())),
    });
    let registry = registry(&[("url", &url.await)]);
    let reasons = [
        "has no schema 1",
        "404",
        "1048576 bytes",
        "100 references",
        "who are you",
    ];
    for (id, reason) in (1..).map(Number).zip(reasons) {
        let error = registry.schema(id).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!(registry.cached(id).unwrap().unwrap_err(), error);
    }
}

#[tokio::test]
async fn a_silent_registry_delays_one_lookup_and_its_late_answer_counts() {
    let (url, listener) = listen().await;
    let registry = Registry {
        patience: Duration::from_millis(1),
        ..registry(&[("url", &url)])
    };
    assert!(registry.schema(Number(1)).await.unwrap_err().is_retriable());
    assert!(registry.cached(Number(2)).unwrap().is_err());
    respond(listener.accept().await.unwrap().0, |_, _| {
        (200, json!({"schema": "\"int\""}))
    })
    .await;
    let _idle = registry.downloads.acquire_many(DOWNLOADS_MAX as u32).await;
    assert!(registry.cached(Number(1)).unwrap().is_ok());
}

#[tokio::test]
async fn mtls_works_and_changed_credentials_need_no_restart() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let certificate = identity.cert.pem();
    let path = folder.path().to_str().unwrap();
    write("tls.crt", &certificate);
    write("tls.key", &identity.signing_key.serialize_pem());
    let (url, listener) = listen().await;
    let keys = [
        ("url", &*url.replace("http", "https")),
        ("credentials.path", path),
        ("ssl.keystore.location", path),
        ("ssl.truststore.certificates", &certificate),
    ];
    let tls = TlsSettings::read(|key| Some(keys.iter().find(|it| it.0 == key)?.1)).unwrap();
    let tls = tokio_rustls::TlsAcceptor::from(tls.server(ClientAuth::Required).unwrap().config);
    tokio::spawn(async move {
        loop {
            let stream = tls
                .accept(listener.accept().await.unwrap().0)
                .await
                .unwrap();
            respond(stream, |_, head| (403, json!({"message": head}))).await;
        }
    });
    let registry = registry(&keys);
    write("username", "\u{feff}a\r\n");
    for (id, password, expected) in [(1, "b\n", "Basic YTpi"), (2, "c", "Basic YTpj")] {
        write("password", password);
        let echo = registry.schema(Number(id)).await.unwrap_err().to_string();
        assert!(echo.contains(expected), "{echo}");
    }
}
