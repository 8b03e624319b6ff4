//! The entries of a Secret, which Kubernetes keeps in base64.

use k8s_openapi::ByteString;
use serde_json::{Value, json};

/// The text of an entry; `None` if it is missing, empty or not UTF-8.
pub fn entry(secret: &Value, name: &str) -> Option<String> {
    let ByteString(bytes) = serde_json::from_value(secret["data"][name].clone()).ok()?;
    String::from_utf8(bytes).ok().filter(|it| !it.is_empty())
}

/// The value of an entry with this text.
pub fn encode(text: &str) -> Value {
    json!(ByteString(text.into()))
}
