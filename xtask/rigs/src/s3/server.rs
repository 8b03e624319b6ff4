//! Runs SeaweedFS on free ports of loopback, with one bucket and one pair of keys.
//!
//! This program's own requests go through `curl`, which shares no code with the broker's client.

use std::{
    fs::{self, File},
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, ensure};
use odradek_harness::{port, process::Running, wait};
use regex::Regex;
use serde_json::json;

use crate::workspace;

const BUCKET: &str = "odradek";
const KEY_ID: &str = "brokers";

/// The server needs about 17 s.
const START_LIMIT: Duration = Duration::from_mins(2);

/// The parts of the server. Each has a port for HTTP and one for gRPC.
const PARTS: [&str; 4] = ["master", "volume", "filer", "s3"];

const FLAGS: &[&str] = &[
    // Without these two flags, the server listens on the machine's outer address.
    "-ip=127.0.0.1",
    "-ip.bind=127.0.0.1",
    "-master.telemetry=false",
    "-master.volumeSizeLimitMB=1024",
    "-volume.max=256",
    "-s3",
    "-s3.port.iceberg=0",
];

/// The server is killed when this value is dropped, and its objects are deleted.
#[derive(Debug)]
pub(crate) struct Server {
    process: Running,
    folder: PathBuf,
    address: SocketAddr,
    secret: String,
    /// The server puts these Unix sockets into `/tmp`, and no flag moves all of them.
    sockets: Vec<PathBuf>,
}

/// An object in a listing.
#[derive(Debug, Clone)]
pub(crate) struct Object {
    pub(crate) key: String,
    pub(crate) bytes: u64,
}

impl Server {
    /// Empties `folder`, starts the program `weed` in it, and waits until the bucket takes objects.
    pub(crate) fn start(weed: &Path, folder: &Path) -> anyhow::Result<Self> {
        let has_curl = workspace::is_installed("curl", "--version");
        ensure!(has_curl, "install curl 7.75 or newer");
        if folder.exists() {
            fs::remove_dir_all(folder).with_context(|| format!("empty {}", folder.display()))?;
        }
        fs::create_dir_all(folder.join("data"))?;
        let secret = format!("{:032x}", fastrand::u128(..));
        let identities = json!({"identities": [{
            "name": KEY_ID,
            "credentials": [{"accessKey": KEY_ID, "secretKey": secret}],
            "actions": ["Admin", "Read", "Write", "List"],
        }]});
        fs::write(folder.join("identities.json"), identities.to_string())?;

        let mut command = Command::new(weed);
        command.current_dir(folder).arg("server").args(FLAGS);
        command.args(["-dir=data", "-s3.config=identities.json"]);
        // The server would accept keys from the variables of AWS too.
        command.env_clear();
        let ports = PARTS.map(|_| [port::unused(), port::unused()]);
        let mut sockets = Vec::new();
        for (part, [http, grpc]) in PARTS.into_iter().zip(ports) {
            command.arg(format!("-{part}.port={http}"));
            command.arg(format!("-{part}.port.grpc={grpc}"));
            sockets.push(format!("/tmp/seaweedfs-{part}-{http}.sock").into());
            sockets.push(format!("/tmp/seaweedfs-{part}-grpc-{grpc}.sock").into());
        }
        let log = File::create(folder.join("server.log"))?;
        command.stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        let [.., [port, _]] = ports;
        let mut server = Self {
            process: Running::start("the S3 server", &mut command)?,
            folder: folder.to_owned(),
            address: (Ipv4Addr::LOCALHOST, port).into(),
            secret,
            sockets,
        };
        let place = || format!("the S3 server's output is in {}", folder.display());
        server.create_bucket().with_context(place)?;
        server.write_right_keys()?;
        Ok(server)
    }

    fn create_bucket(&mut self) -> anyhow::Result<()> {
        // A new server takes one object, and then no other until it is 15 s old.
        for (key, body) in [("", ""), ("/first", "1"), ("/second", "2")] {
            wait::try_until("the bucket takes objects", START_LIMIT, || {
                self.process.check_alive()?;
                let mut put = self.curl();
                put.args(["--request", "PUT", "--data", body]);
                // The pauses between the server's own attempts grow to several seconds.
                if !key.is_empty() {
                    put.args(["--max-time", "2"]);
                }
                Ok(workspace::output(put.arg(self.url(key))).is_ok())
            })?;
        }
        Ok(())
    }

    /// Lets every other process run first.
    pub(crate) fn use_only_idle_cpu(&self) -> anyhow::Result<()> {
        let pid = self.process.pid().to_string();
        workspace::run(Command::new("chrt").args(["--all-tasks", "--idle", "--pid", "0", &pid]))
    }

    /// The address of the S3 port.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// The lines for brokers that use `prefix`. `endpoint` is this server, or a proxy before it.
    pub(crate) fn settings(&self, prefix: &str, endpoint: SocketAddr) -> Vec<String> {
        let mut settings = vec![format!("tier.url={}", Self::location(prefix))];
        settings.extend(self.access(endpoint));
        settings
    }

    /// The URL of `prefix` in a broker's config.
    pub(crate) fn location(prefix: &str) -> String {
        format!("s3://{BUCKET}/{prefix}")
    }

    /// The [`settings`](Self::settings) without a URL.
    pub(crate) fn access(&self, endpoint: SocketAddr) -> Vec<String> {
        vec![
            format!("tier.endpoint=http://{endpoint}"),
            "tier.region=us-east-1".to_owned(),
            "tier.credentials=file".to_owned(),
            format!("tier.credentials.path={}", self.keys().display()),
        ]
    }

    /// Gives the brokers the keys that the server accepts.
    pub(crate) fn write_right_keys(&self) -> anyhow::Result<()> {
        self.write_keys(&self.secret)
    }

    /// Gives the brokers keys that the server refuses.
    pub(crate) fn write_wrong_keys(&self) -> anyhow::Result<()> {
        self.write_keys("a-wrong-secret")
    }

    fn write_keys(&self, secret: &str) -> anyhow::Result<()> {
        let text = format!("AWS_ACCESS_KEY_ID={KEY_ID}\nAWS_SECRET_ACCESS_KEY={secret}\n");
        Ok(fs::write(self.keys(), text)?)
    }

    fn keys(&self) -> PathBuf {
        self.folder.join("keys")
    }

    /// The segment objects below `prefix`, which has only letters, digits and dashes.
    pub(crate) fn segments(&self, prefix: &str) -> anyhow::Result<Vec<Object>> {
        self.objects(prefix, "topics", "segment")
    }

    /// The objects below `prefix/folder` whose names have that extension.
    pub(crate) fn objects(
        &self,
        prefix: &str,
        folder: &str,
        extension: &str,
    ) -> anyhow::Result<Vec<Object>> {
        let listing = self.list(&format!("{prefix}%2F{folder}"))?;
        let entry = format!(r"(?s)<Key>([^<]*\.{extension})</Key>.*?<Size>(\d+)</Size>");
        let entry = Regex::new(&entry)?;
        let objects = entry.captures_iter(&listing).map(|found| {
            let key = found[1].to_owned();
            let bytes = found[2].parse()?;
            Ok(Object { key, bytes })
        });
        objects.collect()
    }

    /// The number of all objects below `prefix`.
    pub(crate) fn count(&self, prefix: &str) -> anyhow::Result<usize> {
        Ok(self.list(prefix)?.matches("<Key>").count())
    }

    fn list(&self, folder: &str) -> anyhow::Result<String> {
        // Older versions of curl sign the query as it is, so its names must be sorted.
        let query = format!("?list-type=2&max-keys=10000&prefix={folder}%2F");
        let listing = workspace::output(self.curl().arg(self.url(&query)))?;
        let is_whole = listing.contains("<IsTruncated>false<");
        ensure!(is_whole, "{folder} has too many objects for one listing");
        Ok(listing)
    }

    /// The command that downloads the objects one after the other, and discards their bytes.
    pub(crate) fn download(&self, objects: &[Object]) -> Command {
        let mut command = self.curl();
        command.args(objects.iter().map(|it| self.url(&format!("/{}", it.key))));
        command.arg("--fail-early").stdout(Stdio::null());
        command
    }

    fn url(&self, rest: &str) -> String {
        format!("http://{}/{BUCKET}{rest}", self.address)
    }

    fn curl(&self) -> Command {
        let mut command = Command::new("curl");
        command.args(["--disable", "--silent", "--show-error", "--fail"]);
        command.args(["--noproxy", "*", "--max-time", "120"]);
        command.args(["--aws-sigv4", "aws:amz:us-east-1:s3"]);
        command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
        command.args(["--user", &format!("{KEY_ID}:{}", self.secret)]);
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill_now();
        let _ = fs::remove_dir_all(self.folder.join("data"));
        for socket in &self.sockets {
            let _ = fs::remove_file(socket);
        }
    }
}
