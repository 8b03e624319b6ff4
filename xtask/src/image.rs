//! Builds the container image without a container engine, as a root folder and as an OCI archive.
//!
//! The image has the broker, the operator, Kafka's tools and their shared libraries, but no shell.
//! `Dockerfile` makes the same image from the same folder.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use serde_json::{Value, json};

use crate::{kubernetes, peer::Peer, workspace};

/// The programs in the image, in the order in which they are built.
const PROGRAMS: [&str; 3] = ["odradek-broker", "odradek", "odradek-operator"];

/// The user of every process in the image.
const USER: &str = "10001:10001";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The name of the image.
    #[arg(long, default_value = concat!("localhost/odradek:", env!("CARGO_PKG_VERSION")))]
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
    let build = if debug {
        workspace::build_debug
    } else {
        workspace::build_release
    };
    let folder = workspace::target_folder("image")?;
    let root = empty_root(&folder)?;
    for program in PROGRAMS {
        add_program(&root, &build(program)?)?;
    }
    add_tools(&root)?;
    let archive = pack(&folder, &arguments.name, debug)?;
    if arguments.load {
        kubernetes::load_image(&archive)?;
    }
    Ok(())
}

/// An image of one program, for tests. Returns the archive.
pub(crate) fn of_program(program: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace::target_folder("test-image")?;
    add_program(&empty_root(&folder)?, program)?;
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
    let root = folder.join("root");
    if root.exists() {
        fs::remove_dir_all(&root)?;
    }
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
    // The names of functions would take 2.7 MB of the image. A panic still names its file and line.
    let mut strip = Command::new("strip");
    strip.arg("--strip-all").arg("-o");
    workspace::run(strip.arg(root.join("bin").join(name)).arg(program))?;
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

/// Adds the names of Kafka's tools.
fn add_tools(root: &Path) -> anyhow::Result<()> {
    for entry in fs::read_dir(workspace::root().join("bin"))? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        // Kubernetes starts and formats the servers, and these scripts would need a shell.
        let is_of_server = name.starts_with("kafka-server-") || name == "kafka-storage.sh";
        let is_tool = name.starts_with("kafka-") && !is_of_server;
        if is_tool {
            symlink("odradek", root.join("bin").join(&*name))?;
        }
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
    let layout = folder.join("oci");
    if layout.exists() {
        fs::remove_dir_all(&layout)?;
    }
    fs::create_dir_all(layout.join("blobs/sha256"))?;
    let layer = layout.join("layer.tar");
    tar(&folder.join("root"), &layer)?;
    let uncompressed = digest(&layer)?;
    let effort = if hasty { "-1" } else { "-6" };
    workspace::run(Command::new("gzip").args(["--no-name", effort]).arg(&layer))?;
    write_layout(&layout, &uncompressed, name)?;
    let archive = folder.join("odradek.tar");
    tar(&layout, &archive)?;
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
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let config = json!({
        "architecture": architecture,
        "os": "linux",
        "config": {
            "User": USER,
            "Env": ["PATH=/bin"],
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

/// Packs the content of a folder reproducibly: with fixed order, owners and times.
fn tar(folder: &Path, archive: &Path) -> anyhow::Result<()> {
    let mut command = Command::new("tar");
    command
        .args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner"])
        .args(["--mtime=@0", "--create", "--file"])
        .arg(archive)
        .arg("--directory")
        .arg(folder);
    // List the entries one by one, because the archive itself may be in the folder.
    let mut names: Vec<_> = fs::read_dir(folder)?.collect::<Result<_, _>>()?;
    names.retain(|entry| entry.path() != archive);
    names.sort_by_key(fs::DirEntry::file_name);
    workspace::run(command.args(names.iter().map(fs::DirEntry::file_name)))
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
