//! Builds the container images without a container engine, as folders and as OCI archives.
//!
//! The first layer has the broker, the operator, Kafka's tools, their shared libraries and the
//! public certificate authorities. Alone it is the distroless image. `Dockerfile` makes the same
//! images from the same folders.
//!
//! - [`shell`]: the second layer, with a shell and the start scripts of Kafka's images.
//! - [`system`]: copies libraries and licences from this machine.
//! - [`connect`]: Kafka Connect, its plugins and PostgreSQL, for tests.
//! - [`oci`]: the format of the archives.

pub(crate) mod connect;
mod oci;
mod shell;
mod system;

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use serde_json::{Value, json};

use self::{oci::Layout, system::add_libraries};
use crate::{kubernetes, packing, peer::Peer, workspace};

/// The programs in the image, in the order in which they are built.
const PROGRAMS: [&str; 3] = ["odradek-broker", "odradek", "odradek-operator"];

/// The user of every process in the image.
const USER: &str = "10001:10001";

/// The name of the image, unless an option gives another one.
pub(crate) const NAME: &str = concat!("localhost/odradek:", env!("CARGO_PKG_VERSION"));

/// The folders that any user may write to: the log directories of `apache/kafka`, of Bitnami's
/// image and of Kafka's examples. A new volume takes the mode of its folder.
const WRITABLE: [&str; 6] = [
    "var/lib/kafka",
    "var/lib/kafka/data",
    "bitnami/kafka",
    "tmp",
    "tmp/kafka-logs",
    "tmp/kraft-combined-logs",
];

/// Compose hands this volume on when it recreates a container. It is the parent of the log
/// directory: a volume on that folder itself would hide the data of a user who mounts the parent.
const VOLUME: &str = "/var/lib/kafka";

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
    let archives = build(&arguments.name, debug, None)?;
    if arguments.load {
        kubernetes::load_image(&archives.standard)?;
    }
    Ok(())
}

/// The images of the product.
pub(crate) struct Archives {
    pub(crate) standard: PathBuf,
    /// Has no shell. Its name ends in `-distroless`.
    pub(crate) distroless: PathBuf,
}

/// `broker` takes the place of the ordinary build.
pub(crate) fn build(name: &str, debug: bool, broker: Option<&Path>) -> anyhow::Result<Archives> {
    let shell_programs = shell::programs()?;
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
        match broker.filter(|it| it.ends_with(program)) {
            Some(broker) => add_program(&root, broker)?,
            None => add_program(&root, &build(program)?)?,
        }
    }
    add_tools(&root)?;
    add_authorities(&root)?;
    let libraries = system::libraries(&root.join("bin/odradek-broker"))?;
    system::add_licences(&root, &libraries)?;
    system::copy(
        &workspace::root().join("LICENSE"),
        &root.join("usr/share/doc/odradek/copyright"),
    )?;
    settle(&root)?;
    let second = packing::empty_folder(folder.join("shell"))?;
    shell::fill(&second, &shell_programs, &libraries)?;

    let standard = folder.join("odradek.tar");
    let distroless = folder.join("distroless.tar");
    let mut layout = Layout::new(folder.join("oci"), debug)?;
    layout.add_layer(&root)?;
    layout.pack(
        &format!("{name}-distroless"),
        &distroless_config(),
        &distroless,
    )?;
    layout.add_layer(&second)?;
    layout.pack(name, &shell_config(), &standard)?;
    Ok(Archives {
        standard,
        distroless,
    })
}

/// An image of one program, for tests. Returns the archive.
pub(crate) fn of_program(program: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace::target_folder("test-image")?;
    add_program(&empty_root(&folder)?, program)?;
    pack(&folder, name)
}

/// An image of one program in Go, for tests. Returns the archive.
pub(crate) fn of_go_program(program: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace::target_folder("go-image")?;
    let root = empty_root(&folder)?;
    add_program(&root, program)?;
    // Such a program may need the loader and no library. Then `ldd` does not list the loader.
    add_libraries(&root, &std::env::current_exe()?)?;
    pack(&folder, name)
}

/// An image with a Java runtime in `/java`, and Kafka's client with this program in `/classes`.
/// Returns the archive.
pub(crate) fn of_java_program(source: &Path, name: &str) -> anyhow::Result<PathBuf> {
    const MODULES: &str = "java.base,java.management,java.security.sasl,jdk.unsupported";
    let folder = workspace::target_folder("java-image")?;
    let root = empty_root(&folder)?;
    let classes = root.join("classes");
    system::add_java(&root, MODULES)?;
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
    pack(&folder, name)
}

/// Creates the root folder, with the files that every image has.
fn empty_root(folder: &Path) -> anyhow::Result<PathBuf> {
    let root = packing::empty_folder(folder.join("root"))?;
    let etc = root.join("etc");
    fs::create_dir_all(root.join("bin"))?;
    fs::create_dir_all(&etc)?;
    // Compose files name the users of Kafka's images.
    let users = [("root", 0), ("odradek", 10001), ("appuser", 10001)];
    let passwd = users.map(|(name, id)| format!("{name}:x:{id}:{id}::/:/bin/false\n"));
    let groups = users.map(|(name, id)| format!("{name}:x:{id}:\n"));
    fs::write(etc.join("passwd"), passwd.concat())?;
    fs::write(etc.join("group"), groups.concat())?;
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

/// Packs the folder `root` in `folder` as an image for tests, and returns the archive.
fn pack(folder: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let root = folder.join("root");
    let archive = folder.join("odradek.tar");
    settle(&root)?;
    let mut layout = Layout::new(folder.join("oci"), true)?;
    layout.add_layer(&root)?;
    layout.pack(name, &distroless_config(), &archive)?;
    Ok(archive)
}

fn distroless_config() -> Value {
    config(
        "/bin/odradek-broker",
        &["CMD", "/bin/odradek-broker", "--ready"],
    )
}

fn shell_config() -> Value {
    config(
        "/bin/odradek-entrypoint",
        &["CMD", "/bin/odradek-healthcheck"],
    )
}

fn config(entry_point: &str, health_check: &[&str]) -> Value {
    const SECOND: u64 = 1_000_000_000;
    json!({
        "User": USER,
        "Env": ["PATH=/bin:/usr/local/bin", "ODRADEK_IMAGE=true", "LOG_DIR=/tmp/logs"],
        "ExposedPorts": { "9092/tcp": {} },
        "Volumes": { VOLUME: {} },
        "Entrypoint": [entry_point],
        // Docker Swarm kills an unhealthy container, so the start period covers a long recovery.
        "Healthcheck": {
            "Test": health_check,
            "Interval": 2 * SECOND,
            "StartPeriod": 600 * SECOND,
            "Retries": 30,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dockerfile_has_the_defaults_of_the_archives() -> anyhow::Result<()> {
        let dockerfile = workspace::read("Dockerfile")?;
        let words = |list: &Value| serde_json::from_value::<Vec<String>>(list.clone());
        for config in [distroless_config(), shell_config()] {
            let check = &config["Healthcheck"];
            let seconds = |key: &str| check[key].as_u64().unwrap_or_default() / 1_000_000_000;
            assert_eq!(config["Volumes"], json!({ VOLUME: {} }));
            for line in [
                format!("VOLUME {VOLUME}"),
                format!("ENV {}", words(&config["Env"])?.join(" ")),
                format!("ENTRYPOINT {}", config["Entrypoint"]),
                format!(
                    "HEALTHCHECK --interval={}s --start-period={}s --retries={} CMD {:?}",
                    seconds("Interval"),
                    seconds("StartPeriod"),
                    check["Retries"],
                    words(&check["Test"])?.split_off(1)
                ),
            ] {
                assert!(dockerfile.lines().any(|it| it == line), "{line}");
            }
        }
        Ok(())
    }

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
