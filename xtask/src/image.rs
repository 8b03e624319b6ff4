//! Builds the container image without a container engine, as a root folder and as an OCI archive.
//!
//! The image has the broker, the operator, Kafka's tools, their shared libraries and the public
//! certificate authorities, but no shell. `Dockerfile` makes the same image from the same folder.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use serde_json::{Value, json};

use crate::{kubernetes, packing, peer::Peer, workspace};

/// The programs in the image, in the order in which they are built.
const PROGRAMS: [&str; 3] = ["odradek-broker", "odradek", "odradek-operator"];

/// The user of every process in the image.
const USER: &str = "10001:10001";

/// The name of the image, unless an option gives another one.
pub(crate) const NAME: &str = concat!("localhost/odradek:", env!("CARGO_PKG_VERSION"));

/// The folders that any user may write to: the data folders of `apache/kafka`, of Bitnami's image
/// and of Kafka's examples. A new volume takes the mode of its folder.
const WRITABLE: [&str; 3] = ["var/lib/kafka/data", "bitnami/kafka", "tmp"];

/// The folders in which health checks of compose files look for Kafka's tools.
const TOOL_FOLDERS: [&str; 3] = ["opt/kafka", "opt/bitnami/kafka", "usr"];

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The name of the image.
    #[arg(long, default_value = NAME)]
    name: String,
    /// Uses the debug builds of the tests. The image is built faster, but the programs are slow.
    #[arg(long)]
    debug: bool,
    /// Loads the image onto the nodes of the test cluster: the cluster of `cargo xtask e2e`, or
    /// kind.
    #[arg(long)]
    load: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let debug = arguments.debug || workspace::is_debug_wanted();
    let archive = build(&arguments.name, debug)?;
    if arguments.load {
        kubernetes::load_image(&archive)?;
    }
    Ok(())
}

/// Builds the image of the product, and returns the archive.
pub(crate) fn build(name: &str, debug: bool) -> anyhow::Result<PathBuf> {
    let build = if debug {
        workspace::build_debug
    } else {
        workspace::build_release
    };
    // The Dockerfile copies from here, and cannot reach a build directory outside of the clone.
    let folder = workspace::root().join("target/image");
    fs::create_dir_all(&folder)?;
    let root = empty_root(&folder)?;
    for program in PROGRAMS {
        add_program(&root, &build(program)?)?;
    }
    add_tools(&root)?;
    add_authorities(&root)?;
    pack(&folder, name, debug)
}

/// An image of one program, for tests. Returns the archive.
pub(crate) fn of_program(program: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace::target_folder("test-image")?;
    add_program(&empty_root(&folder)?, program)?;
    pack(&folder, name, true)
}

/// An image of one program in Go, for tests. Returns the archive.
pub(crate) fn of_go_program(program: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace::target_folder("go-image")?;
    let root = empty_root(&folder)?;
    add_program(&root, program)?;
    // Such a program may need the loader and no library. Then `ldd` does not list the loader.
    add_libraries(&root, &std::env::current_exe()?)?;
    pack(&folder, name, true)
}

/// An image with a Java runtime in `/java`, and Kafka's client with this program in `/classes`.
/// Returns the archive.
pub(crate) fn of_java_program(source: &Path, name: &str) -> anyhow::Result<PathBuf> {
    const MODULES: &str = "java.base,java.management,java.security.sasl,jdk.unsupported";
    let folder = workspace::target_folder("java-image")?;
    let root = empty_root(&folder)?;
    let (java, classes) = (root.join("java"), root.join("classes"));
    let mut jlink = Command::new("jlink");
    workspace::run(
        jlink
            .args(["--add-modules", MODULES, "--output"])
            .arg(&java),
    )?;
    for file in ["bin/java", "lib/server/libjvm.so"] {
        add_libraries(&root, &java.join(file))?;
    }
    fs::create_dir(&classes)?;
    for jar in fs::read_dir(Peer::fetch()?.jars())? {
        let jar = jar?;
        let name = jar.file_name().to_string_lossy().into_owned();
        if name.starts_with("kafka-clients-") || name.starts_with("slf4j-api-") {
            fs::copy(jar.path(), classes.join(name))?;
        }
    }
    let mut javac = Command::new("javac");
    javac.arg("-cp").arg(classes.join("*"));
    workspace::run(javac.arg("-d").arg(&classes).arg(source))?;
    pack(&folder, name, true)
}

/// Creates the root folder, with the files that every image has.
fn empty_root(folder: &Path) -> anyhow::Result<PathBuf> {
    let root = packing::empty_folder(folder.join("root"))?;
    let etc = root.join("etc");
    fs::create_dir_all(root.join("bin"))?;
    fs::create_dir_all(&etc)?;
    fs::write(etc.join("passwd"), "odradek:x:10001:10001::/:/bin/false\n")?;
    fs::write(etc.join("group"), "odradek:x:10001:\n")?;
    // Without this file, names would be looked up in DNS first, even localhost.
    fs::write(etc.join("nsswitch.conf"), "hosts: files dns\n")?;
    Ok(root)
}

/// Adds a program with the shared libraries that it needs.
fn add_program(root: &Path, program: &Path) -> anyhow::Result<()> {
    let name = program.file_name().context("a program has a name")?;
    packing::strip(program, &root.join("bin").join(name))?;
    add_libraries(root, program)
}

/// Adds the shared libraries of a program that are not in the image yet.
fn add_libraries(root: &Path, program: &Path) -> anyhow::Result<()> {
    for library in libraries(program)?
        .into_iter()
        .filter(|it| !it.starts_with(root))
    {
        let copy = root.join(library.strip_prefix("/")?);
        fs::create_dir_all(copy.parent().context("a library is in a folder")?)?;
        fs::copy(&library, copy)?;
    }
    Ok(())
}

/// Adds the names of Kafka's tools, also without `.sh` as in Confluent's images.
fn add_tools(root: &Path) -> anyhow::Result<()> {
    for name in packing::tool_names()? {
        symlink(
            "odradek",
            root.join("bin").join(name.trim_end_matches(".sh")),
        )?;
        symlink("odradek", root.join("bin").join(name))?;
    }
    for folder in TOOL_FOLDERS {
        fs::create_dir_all(root.join(folder))?;
        let up = "../".repeat(folder.split('/').count());
        symlink(format!("{up}bin"), root.join(folder).join("bin"))?;
    }
    Ok(())
}

/// Adds Mozilla's certificate authorities. The bundle of a Debian machine is not used, because it
/// also has the private authorities of that machine.
fn add_authorities(root: &Path) -> anyhow::Result<()> {
    const BUNDLE: &str = "etc/ssl/certs/ca-certificates.crt";
    let mut files = Vec::new();
    match fs::read_dir("/usr/share/ca-certificates/mozilla") {
        Ok(entries) => files.extend(entries.flatten().map(|entry| entry.path())),
        Err(_) => files.push(Path::new("/").join(BUNDLE)),
    }
    files.sort();
    let mut bundle = String::new();
    for file in files {
        let remedy = || format!("read {}: install ca-certificates", file.display());
        bundle += fs::read_to_string(&file).with_context(remedy)?.trim_end();
        bundle += "\n";
    }
    fs::create_dir_all(root.join("etc/ssl/certs"))?;
    Ok(fs::write(root.join(BUNDLE), bundle)?)
}

/// Gives every file its final mode, and adds the folders for data.
fn settle(root: &Path) -> anyhow::Result<()> {
    for folder in WRITABLE {
        fs::create_dir_all(root.join(folder))?;
    }
    packing::set_modes(root)?;
    for folder in WRITABLE {
        fs::set_permissions(root.join(folder), fs::Permissions::from_mode(0o1777))?;
    }
    Ok(())
}

/// The shared libraries of a program, its loader included.
fn libraries(program: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let listing = workspace::output(Command::new("ldd").arg(program))?;
    let paths = listing
        .split_whitespace()
        .filter(|word| word.starts_with('/'));
    Ok(paths.map(PathBuf::from).collect())
}

/// Packs the folder `root` in `folder` into an archive, and returns its path. `hasty` compresses
/// faster, for when size does not matter.
fn pack(folder: &Path, name: &str, hasty: bool) -> anyhow::Result<PathBuf> {
    settle(&folder.join("root"))?;
    let layout = packing::empty_folder(folder.join("oci"))?;
    fs::create_dir_all(layout.join("blobs/sha256"))?;
    let layer = layout.join("layer.tar");
    packing::tar(&folder.join("root"), &layer)?;
    let uncompressed = digest(&layer)?;
    packing::gzip(&layer, hasty)?;
    write_layout(&layout, &uncompressed, name)?;
    let archive = folder.join("odradek.tar");
    packing::set_modes(&layout)?;
    packing::tar(&layout, &archive)?;
    println!(
        "{name}: {:.1} MB, {}",
        fs::metadata(&archive)?.len() as f64 / 1e6,
        archive.display()
    );
    Ok(archive)
}

/// Writes the OCI image layout around its one layer. The same layer always gives the same files.
fn write_layout(layout: &Path, uncompressed: &str, name: &str) -> anyhow::Result<()> {
    let media = |kind: &str| format!("application/vnd.oci.image.{kind}");
    let layer = blob(
        layout,
        &layout.join("layer.tar.gz"),
        &media("layer.v1.tar+gzip"),
    )?;
    let config = json!({
        "architecture": packing::architecture(),
        "os": "linux",
        "config": {
            "User": USER,
            "Env": ["PATH=/bin", "ODRADEK_IMAGE=true"],
            "ExposedPorts": { "9092/tcp": {} },
            "Entrypoint": ["/bin/odradek-broker"],
        },
        "rootfs": { "type": "layers", "diff_ids": [uncompressed] },
    });
    let config = document(layout, &config, &media("config.v1+json"))?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": media("manifest.v1+json"),
        "config": config,
        "layers": [layer],
    });
    let mut manifest = document(layout, &manifest, &media("manifest.v1+json"))?;
    manifest["annotations"] = json!({
        "io.containerd.image.name": name,
        "org.opencontainers.image.ref.name": name.rsplit(':').next(),
    });
    let index = json!({ "schemaVersion": 2, "manifests": [manifest] });
    fs::write(layout.join("index.json"), index.to_string())?;
    fs::write(
        layout.join("oci-layout"),
        r#"{"imageLayoutVersion":"1.0.0"}"#,
    )?;
    Ok(())
}

fn document(layout: &Path, document: &Value, media_type: &str) -> anyhow::Result<Value> {
    let file = layout.join("document.json");
    fs::write(&file, document.to_string())?;
    blob(layout, &file, media_type)
}

/// Moves a file into the blobs of the layout, and returns its descriptor.
fn blob(layout: &Path, file: &Path, media_type: &str) -> anyhow::Result<Value> {
    let digest = digest(file)?;
    let size = fs::metadata(file)?.len();
    fs::rename(file, layout.join("blobs").join(digest.replace(':', "/")))?;
    Ok(json!({ "mediaType": media_type, "digest": digest, "size": size }))
}

fn digest(file: &Path) -> anyhow::Result<String> {
    let printed = workspace::output(Command::new("sha256sum").arg(file))?;
    let sum = printed
        .split_whitespace()
        .next()
        .context("read what sha256sum printed")?;
    Ok(format!("sha256:{sum}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_modes_of_the_image_do_not_depend_on_the_umask() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let root = empty_root(folder.path())?;
        fs::write(root.join("bin/program"), "")?;
        // The modes that the umasks 077 and 000 give.
        for (path, mode) in [
            ("etc", 0o700),
            ("etc/passwd", 0o600),
            ("bin/program", 0o777),
        ] {
            fs::set_permissions(root.join(path), fs::Permissions::from_mode(mode))?;
        }
        settle(&root)?;
        for (path, mode) in [
            ("etc", 0o755),
            ("etc/passwd", 0o644),
            ("bin/program", 0o755),
            ("var/lib/kafka/data", 0o1777),
        ] {
            let found = fs::metadata(root.join(path))?.permissions().mode();
            assert_eq!(found & 0o7777, mode, "{path}");
        }
        Ok(())
    }
}
