//! Builds the files of a release for the processor of this machine, with their checksums.
//!
//! - [`archive`]: a folder like Kafka's, with `bin/` and `config/`.
//! - [`debian`]: a Debian package with a systemd unit and shell completions.
//! - [`tour`]: installs the archive elsewhere, and runs the commands of the README.

mod archive;
mod debian;
mod tour;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
use odradek_harness::program::prebuilt;

use crate::{image, packing, pgo, workspace};

const VERSION: &str = env!("CARGO_PKG_VERSION");

const CHART: &str = "odradek-operator";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The repository of the image, which the chart uses by default. The tag is the version.
    #[arg(long, default_value = "localhost/odradek")]
    repository: String,
    /// Builds the broker without profile-guided optimization, which needs Go and llvm-profdata.
    #[arg(long)]
    no_pgo: bool,
}

/// The broker, the tools and the plugin, each with the name under which it is installed.
type Programs = [(&'static str, PathBuf); 3];

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let hasty = workspace::is_debug_wanted();
    let out = packing::empty_folder(workspace::target_folder("dist")?)?;
    let broker = if hasty || arguments.no_pgo || prebuilt("odradek-broker").is_some() {
        workspace::build_release("odradek-broker")?
    } else {
        pgo::broker().context("optimize the broker (--no-pgo leaves that out)")?
    };
    let programs = programs(broker.clone(), workspace::build_release)?;
    let archive = archive::build(&programs, &out, hasty)?;
    tour::run(&archive)?;
    if workspace::is_installed("dpkg-shlibdeps", "--version") {
        debian::build(&programs, &out, hasty)?;
    } else {
        eprintln!("skipped: the Debian package needs dpkg-shlibdeps, from the package dpkg-dev");
    }
    chart(&arguments.repository, &out)?;
    let images = image::build(
        &format!("{}:{VERSION}", arguments.repository),
        hasty,
        Some(&broker),
    )?;
    for (kind, image) in [
        ("image", images.standard),
        ("distroless", images.distroless),
    ] {
        let name = format!("odradek-{VERSION}-{kind}-{}.tar", packing::architecture());
        fs::copy(image, out.join(name))?;
    }
    print!("{}", write_checksums(&out)?);
    println!("the files are in {}", out.display());
    Ok(())
}

fn programs(
    broker: PathBuf,
    build: fn(&str) -> anyhow::Result<PathBuf>,
) -> anyhow::Result<Programs> {
    let built = |name: &'static str| build(name).map(|path| (name, path));
    Ok([
        ("odradek-broker", broker),
        built("odradek")?,
        built("kubectl-odradek")?,
    ])
}

/// Copies files and folders of the workspace into a folder.
fn copy(paths: &[&str], folder: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(folder)?;
    let mut command = Command::new("cp");
    command.current_dir(workspace::root()).arg("-R");
    workspace::run(command.args(paths).arg(folder))
}

/// Packs the chart in Helm's format, which is its folder in a compressed tar file.
fn chart(repository: &str, out: &Path) -> anyhow::Result<()> {
    const DEFAULT: &str = "repository: localhost/odradek\n";
    let stage = tempfile::tempdir()?;
    copy(&[&format!("charts/{CHART}")], stage.path())?;
    let file = |name: &str| stage.path().join(CHART).join(name);
    let description = fs::read_to_string(file("Chart.yaml"))?;
    for key in ["version", "appVersion"] {
        let line = format!("\n{key}: {VERSION}\n");
        ensure!(
            description.contains(&line),
            "{key} of the chart must be {VERSION}"
        );
    }
    let values = fs::read_to_string(file("values.yaml"))?;
    let (before, after) = values
        .split_once(DEFAULT)
        .context("find the chart's image")?;
    let values = format!("{before}repository: {repository}\n{after}");
    fs::write(file("values.yaml"), values)?;
    let tar = out.join(format!("{CHART}-{VERSION}.tar"));
    packing::set_modes(stage.path())?;
    packing::tar(stage.path(), &tar)?;
    Ok(fs::rename(
        packing::gzip(&tar, false)?,
        tar.with_extension("tgz"),
    )?)
}

/// Writes `SHA256SUMS` for all files of the folder, and returns its text.
fn write_checksums(out: &Path) -> anyhow::Result<String> {
    let names = fs::read_dir(out)?.map(|entry| entry.map(|it| it.file_name()));
    let mut names = names.collect::<Result<Vec<_>, _>>()?;
    names.sort();
    let sums = workspace::output(Command::new("sha256sum").current_dir(out).args(names))?;
    fs::write(out.join("SHA256SUMS"), &sums)?;
    Ok(sums)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tour_of_the_readme_works_in_an_installed_archive() -> anyhow::Result<()> {
        let out = tempfile::tempdir()?;
        let programs = programs(
            workspace::build_debug("odradek-broker")?,
            workspace::build_debug,
        )?;
        tour::run(&archive::build(&programs, out.path(), true)?)
    }

    #[test]
    fn the_packed_chart_names_the_published_image_and_has_a_checksum() -> anyhow::Result<()> {
        let out = tempfile::tempdir()?;
        chart("registry.example.com/odradek", out.path())?;
        let name = format!("{CHART}-{VERSION}.tgz");
        assert!(write_checksums(out.path())?.ends_with(&format!("  {name}\n")));
        let mut tar = Command::new("tar");
        tar.current_dir(out.path()).args(["-xzOf", &name]);
        let values = workspace::output(tar.arg(format!("{CHART}/values.yaml")))?;
        assert!(values.contains("  repository: registry.example.com/odradek\n"));
        Ok(())
    }
}
