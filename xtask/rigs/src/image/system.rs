//! Copies shared libraries and licences from this machine into a layer.

use std::{
    collections::BTreeSet,
    env::consts::ARCH,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};

use crate::workspace;

/// Debian's copyright files refer to these texts.
const COMMON_LICENCES: [&str; 3] = ["GPL-2", "GPL-3", "LGPL-2.1"];

/// Copies a file, and creates the folder of the copy.
pub(super) fn copy(file: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to.parent().context("a file is in a folder")?)?;
    fs::copy(file, to).with_context(|| format!("copy {}", file.display()))?;
    Ok(())
}

/// Adds a file under the path that it has on this machine.
pub(super) fn add(root: &Path, file: &Path) -> anyhow::Result<()> {
    copy(file, &root.join(file.strip_prefix("/")?))
}

/// Adds the shared libraries of a program that are not in the image yet.
pub(super) fn add_libraries(root: &Path, program: &Path) -> anyhow::Result<()> {
    let libraries = libraries(program)?;
    let mut missing = libraries.iter().filter(|it| !it.starts_with(root));
    missing.try_for_each(|library| add(root, library))
}

/// Adds a Java runtime with these modules as `/java`.
pub(super) fn add_java(root: &Path, modules: &str) -> anyhow::Result<()> {
    let java = root.join("java");
    let mut jlink = Command::new("jlink");
    jlink.args([
        "--generate-cds-archive",
        "--add-modules",
        modules,
        "--output",
    ]);
    crate::workspace::run(jlink.arg(&java))?;
    let files = ["bin/java", "lib/server/libjvm.so"];
    files
        .into_iter()
        .try_for_each(|it| add_libraries(root, &java.join(it)))
}

/// The shared libraries of a program, its loader included. A static program has none.
pub(super) fn libraries(program: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut ldd = Command::new("ldd");
    // The image has no `ld.so.cache`, so its loader would not find a compiler's own libraries.
    ldd.env("LD_LIBRARY_PATH", format!("/lib/{ARCH}-linux-gnu"));
    let output = ldd.env("LC_ALL", "C").arg(program).output();
    let output = output.context("start ldd")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let is_static = errors.contains("not a dynamic executable");
    ensure!(output.status.success() || is_static, "ldd failed: {errors}");
    let listing = String::from_utf8_lossy(&output.stdout);
    let paths = listing.split_whitespace().filter(|it| it.starts_with('/'));
    Ok(paths.map(PathBuf::from).collect())
}

/// Adds `usr/share/doc/PACKAGE` for each file: the licence, and the name of the source package.
pub(super) fn add_licences(root: &Path, files: &[PathBuf]) -> anyhow::Result<()> {
    const SOURCE: &str = "--showformat=apt-get source ${source:Package}=${source:Version}\n";
    let mut packages = BTreeSet::new();
    for file in files {
        if let Some(package) = package_of(file) {
            packages.insert(package);
        } else {
            let file = file.display();
            eprintln!(
                "{file} is in no Debian package: add its licence before you publish the image"
            );
        }
    }
    for package in &packages {
        let name = package.split(':').next().unwrap_or(package);
        let folder = Path::new("usr/share/doc").join(name);
        add(root, &Path::new("/").join(&folder).join("copyright"))?;
        let source = workspace::output(Command::new("dpkg-query").args(["-W", SOURCE, package]))?;
        fs::write(root.join(folder).join("source"), source)?;
    }
    if !packages.is_empty() {
        for name in COMMON_LICENCES {
            add(root, &Path::new("/usr/share/common-licenses").join(name))?;
        }
    }
    Ok(())
}

fn package_of(file: &Path) -> Option<String> {
    // A package may list a file of `/usr/bin` under `/bin`.
    let file = file.canonicalize().ok()?;
    let file = file.to_str()?;
    let arguments = ["--search", file, file.trim_start_matches("/usr")];
    let output = Command::new("dpkg-query").args(arguments).output().ok()?;
    let listing = String::from_utf8(output.stdout).ok()?;
    let mut owners = listing.lines().filter_map(|line| line.split_once(": "));
    // The other lines describe diversions.
    let (package, _) = owners.find(|(owner, _)| !owner.contains(' '))?;
    Some(package.to_owned())
}
