//! Unpacks the archive outside the checkout, and runs the README's tour there, on a free port.

use std::{path::Path, process::Command};

use anyhow::{Context, ensure};
use odradek_harness::port;

use super::archive;
use crate::{operations, workspace};

/// The steps before the tour, as in Kafka's quick start. The broker stops also after a failure.
const START: &str = r#"
trap 'bin/kafka-server-stop.sh || true' EXIT
bin/kubectl-odradek --version
bin/kafka-storage.sh format --standalone -t "$(bin/kafka-storage.sh random-uuid)" \
  -c config/server.properties
bin/kafka-server-start.sh -daemon config/server.properties \
  --override "listeners=PLAINTEXT://$ADDRESS" --override admin.listener=
"#;

pub(super) fn run(archive: &Path) -> anyhow::Result<()> {
    let home = tempfile::tempdir()?;
    let mut tar = Command::new("tar");
    workspace::run(tar.arg("-xzf").arg(archive).arg("-C").arg(home.path()))?;
    let address = format!("127.0.0.1:{}", port::unused());
    let tour = operations::printed()?.remove("printed/readme-2");
    let tour = tour.context("find the tour in the README")?;
    let script = START.to_owned() + &tour.replace("localhost:9092", &address);
    // Without the variables of this process, nothing leads back to the checkout.
    let mut shell = Command::new("timeout");
    shell
        .args(["120", "bash", "-ec", &script])
        .current_dir(home.path().join(archive::folder_name()))
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("HOME", home.path())
        .env("ADDRESS", address);
    let said = workspace::output(&mut shell)?;
    ensure!(
        said.lines().any(|line| line == "hello") && said.contains("has stopped"),
        "the tour printed: {said}"
    );
    Ok(())
}
