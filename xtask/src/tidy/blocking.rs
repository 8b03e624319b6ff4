//! Calls that may block without a limit, in code that runs beside clients. A file system can hang,
//! and so can the reader of a pipe. Such a call on a network thread stalls every client there.

use super::{File, Findings};

/// The code that the threads for clients, replication and the controller can reach. The storage
/// engine and the quorum use files only through the disk threads.
const SERVING: &[&str] = &[
    "broker/src/",
    "crates/connection/src/",
    "crates/console/src/",
    "crates/coordinator/src/",
    "crates/metadata/src/",
    "crates/mirror/src/",
    "crates/replication/src/",
    "crates/schemas/src/",
    "crates/security/src/",
    "crates/tier/src/",
];

const CALLS: &[&str] = &[
    "fs::",
    "File::",
    "odradek_text::read",
    "read_document(",
    ".exists()",
    ".is_dir()",
    ".is_file()",
    "thread::sleep",
    ".to_socket_addrs()",
    "io::stderr()",
    "io::stdout()",
];

/// The files and folders that may block, each with the thread on which it does so.
const ALLOWED: &[(&str, &str)] = &[
    ("broker/src/audit/", "its writer, and the start"),
    ("broker/src/authentication/certificates.rs", "disk"),
    ("broker/src/authentication/saved_keys.rs", "disk"),
    ("broker/src/authentication/token_keys.rs", "disk"),
    ("broker/src/mirror/source/credentials.rs", "disk"),
    ("broker/src/network/response_writer.rs", "only cached pages"),
    ("broker/src/node/format.rs", "the start"),
    ("broker/src/node/new_cluster.rs", "the start"),
    ("broker/src/node/recover_quorum/", "the start"),
    ("broker/src/node/unmounted.rs", "the start"),
    ("broker/src/peer/resolver.rs", "its own"),
    ("broker/src/process/bootstrap.rs", "the start"),
    ("broker/src/process/preflight.rs", "the start, and disk"),
    ("broker/src/replica/background/cleaner.rs", "its own"),
    ("broker/src/telemetry/logging.rs", "the start"),
    ("broker/src/telemetry/permission.rs", "the admin port's"),
    ("broker/src/telemetry/process.rs", "the admin port's"),
    ("crates/connection/src/oauth.rs", "tokio's blocking pool"),
    ("crates/connection/src/schema_registry.rs", "the console's"),
    ("crates/security/src/tls/", "the start, and disk"),
    ("crates/tier/src/cloud/client.rs", "tokio's blocking pool"),
    ("crates/tier/src/cloud/folder.rs", "tokio's blocking pool"),
    ("crates/tier/src/cloud/keys.rs", "tokio's blocking pool"),
];

pub(super) fn check(file: &File, findings: &mut Findings) {
    let path = file.path.as_str();
    let name = path.rsplit('/').next().unwrap_or(path);
    let is_checked = SERVING.iter().any(|it| path.starts_with(it))
        && !ALLOWED.iter().any(|(it, _)| path.starts_with(it))
        && !name.contains("test");
    if !is_checked {
        return;
    }
    let code = file.text.split("\nmod tests {").next().unwrap_or_default();
    for (number, line) in code.lines().enumerate() {
        if let Some(call) = blocking_call(line) {
            let remedy = "run it on a disk thread, and list its file in xtask/src/tidy/blocking.rs";
            findings.add(file, number, format!("{call} may block: {remedy}"));
        }
    }
}

fn blocking_call(line: &str) -> Option<&'static str> {
    let code = line.split("//").next().unwrap_or_default();
    let continues_word = |at: usize| code[..at].ends_with(|c: char| c.is_alphanumeric());
    CALLS.iter().copied().find(|call| {
        let mut places = code.match_indices(call);
        places.any(|(at, _)| call.starts_with('.') || !continues_word(at))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_found_but_not_in_comments_and_longer_names() {
        assert_eq!(blocking_call("std::fs::remove_file(a)"), Some("fs::"));
        assert_eq!(blocking_call("if path.is_dir() {"), Some(".is_dir()"));
        assert_eq!(blocking_call("CrlFile::open(a) // fs::read"), None);
    }
}
