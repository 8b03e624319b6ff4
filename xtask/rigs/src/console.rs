//! Runs the browser tests of the web console, or makes its screenshots.
//!
//! The scripts of `tests/browser` start their own brokers, because a test kills one of them.

use std::{
    fs,
    path::{self, Path, PathBuf},
    process::Command,
};

use anyhow::ensure;

use crate::workspace;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Writes screenshots of every page (light, dark and narrow) in place of the tests.
    #[arg(long, value_name = "FOLDER", num_args = 0..=1, group = "task")]
    #[arg(default_missing_value = "target/screenshots")]
    screenshots: Option<PathBuf>,
    /// Takes the screenshots while one broker is down, two are down, or one hangs.
    #[arg(long, requires = "screenshots", value_parser = ["down", "no-quorum", "hung"])]
    outage: Option<String>,
    /// Writes only the screenshots of the manual, into docs/images. Needs pngquant.
    #[arg(long, group = "task")]
    manual: bool,
    /// Runs the cluster of the screenshots until Ctrl-C, and prints its address and its login.
    #[arg(long, group = "task")]
    demo: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let folder = workspace::root().join("tests/browser");
    install_packages(&folder)?;
    let mut node = Command::new("node");
    node.current_dir(&folder)
        .env("ODRADEK_BROKER", workspace::build_debug("odradek-broker")?)
        .env("ODRADEK_CLI", workspace::build_debug("odradek")?);
    if let Some(screenshots) = &arguments.screenshots {
        node.arg("screenshots.js").arg(path::absolute(screenshots)?);
        node.args(arguments.outage.iter().flat_map(|it| ["--outage", it]));
    } else if arguments.manual {
        node.args(["screenshots.js", "--manual", "../../docs/images"]);
    } else if arguments.demo {
        node.arg("demo.js");
    } else {
        npm(&folder, &["run", "--silent", "lint"])?;
        npm(&folder, &["run", "--silent", "types"])?;
        node.env(
            "SERIALIZERS_PYTHON",
            crate::python::prepare("serializers", &folder.join("serializers"))?,
        );
        node.args(["--test", "--test-concurrency=1", "--test-reporter=spec"]);
    }
    workspace::run(&mut node)
}

/// Does nothing if the installed packages come from the same lock file.
fn install_packages(folder: &Path) -> anyhow::Result<()> {
    ensure!(
        workspace::is_installed("npm", "--version"),
        "please install Node.js 26 or later, with npm"
    );
    let wanted = fs::read(folder.join("package-lock.json"))?;
    let installed = folder.join("node_modules/.installed-lock.json");
    if !fs::read(&installed).is_ok_and(|lock| lock == wanted) {
        npm(folder, &["ci"])?;
        fs::write(installed, wanted)?;
    }
    Ok(())
}

fn npm(folder: &Path, arguments: &[&str]) -> anyhow::Result<()> {
    workspace::run(Command::new("npm").current_dir(folder).args(arguments))
}
