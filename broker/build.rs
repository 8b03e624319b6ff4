//! Tells the broker two things that no `cfg` has: its optimization level, and its loggers.

use std::{env, error::Error, fs, io, path::Path};

fn main() -> Result<(), Box<dyn Error>> {
    let level = env::var("OPT_LEVEL")?;
    println!("cargo::rustc-env=ODRADEK_OPT_LEVEL={level}");
    println!("cargo::rustc-env=ODRADEK_LOGGERS={}", loggers()?.join(","));
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=src");
    Ok(())
}

/// The folders of the broker's source, two levels deep, and each of our crates that logs.
fn loggers() -> io::Result<Vec<String>> {
    let mut loggers = Vec::new();
    for module in folders(Path::new("src"))? {
        for part in folders(&Path::new("src").join(&module))? {
            loggers.push(format!("odradek_broker.{module}.{part}"));
        }
        loggers.push(format!("odradek_broker.{module}"));
    }
    for name in folders(Path::new("../crates"))? {
        let manifest = fs::read_to_string(format!("../crates/{name}/Cargo.toml"));
        let logs = manifest.is_ok_and(|it| it.contains("\ntracing.workspace"));
        if logs && name != "cli" {
            loggers.push(format!("odradek_{}", name.replace('-', "_")));
        }
    }
    loggers.sort();
    Ok(loggers)
}

fn folders(parent: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(parent)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    Ok(names)
}
