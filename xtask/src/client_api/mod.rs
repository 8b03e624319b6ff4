//! Compares the public API of the Rust client with the released one, `tests/released/client.txt`.
//!
//! The API includes each type of our other crates that a user can reach through the client: by a
//! signature, a field, or a trait that the type implements. It is read from rustdoc's JSON, whose
//! format is fixed by the compiler in `rust-toolchain.toml`.
//!
//! - [`facts`]: each thing on which a program can rely
//! - [`lines`]: the format of the list
//! - [`syntax`]: types and signatures as text

mod facts;
mod lines;
mod syntax;

use std::{fs, path::Path};

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::workspace;

const LIST: &str = "tests/released/client.txt";
const TITLE: &str =
    "# Public items of the Rust client, and the types of other crates that they expose.";

/// The client, and the crates under it.
const CRATES: [&str; 5] = ["client", "connection", "protocol", "security", "text"];

const RUSTDOC: &str = "scripts/rustdoc-unstable";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Adds today's items to the list, at a release.
    #[arg(long)]
    release: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let today = facts::of(&document()?);
    let released = lines::read(&workspace::read(LIST)?);
    let lost: Vec<_> = released.difference(&today).map(String::as_str).collect();
    ensure!(
        lost.is_empty(),
        "these facts of {LIST} are no longer true. Keep the released item beside a new one:\n{}",
        lost.join("\n")
    );
    println!("{} released facts about the client hold", released.len());
    if arguments.release {
        let lines = lines::write(&today);
        fs::write(workspace::root().join(LIST), format!("{TITLE}\n{lines}"))?;
    }
    Ok(())
}

/// Runs rustdoc on [`CRATES`]. Cargo runs it again each time, because it finds no HTML.
fn document() -> anyhow::Result<Vec<Value>> {
    let root = workspace::root();
    let target = workspace::target();
    let folder = target.join("doc");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let mut cargo = workspace::cargo(root, &target);
    cargo
        .env("RUSTDOC", root.join(RUSTDOC))
        .env("RUSTDOCFLAGS", "--output-format=json --cap-lints=allow")
        .args(["doc", "--quiet", "--locked", "--no-deps"])
        .args(CRATES.map(|name| format!("--package=odradek-{name}")))
        // These two give the dependencies the features with which clippy has checked them.
        .args(["--package=odradek-features", "--package=odradek-tests"]);
    workspace::run(&mut cargo)?;
    let file = |name| read(&folder.join(format!("odradek_{name}.json")));
    CRATES.into_iter().map(file).collect()
}

fn read(path: &Path) -> anyhow::Result<Value> {
    let bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
    Ok(serde_json::from_slice(&bytes)?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::{collections::BTreeSet, process::Command};

    use super::*;

    const CLIENT: &str = "
        mod private { pub struct Client(u8); }
        pub use private::Client;
        impl Client { pub fn call(&self, times: u32) -> Option<lower::Error> { None } }
        impl Client { pub fn send<R: lower::Request>(&self, it: R) -> Option<R::Answer> { None } }
        #[derive(Clone)] pub struct Config { pub id: i32 }
        #[non_exhaustive] pub enum Open { One }
        pub trait Listener { fn hear(&self); }";
    const LOWER: &str = "
        pub enum Error { Read { path: String }, Unknown(Key) }
        pub enum Key { Fetch }
        pub trait Request { type Answer; }
        impl Request for Ask { type Answer = Reply; }
        pub struct Ask { pub topics: Vec<Topic> }
        pub struct Topic { pub name: String }
        pub struct Reply { pub code: i16 }
        pub enum Unexposed { First }";

    /// The facts of the two crates after these replacements in their sources.
    fn facts_after(changes: &[(&str, &str)]) -> BTreeSet<String> {
        let folder = tempfile::tempdir().unwrap();
        let mut crates = Vec::new();
        for (name, source) in [("lower", LOWER), ("client", CLIENT)] {
            let replace = |text: String, (old, new): &(&str, &str)| text.replace(old, new);
            let file = folder.path().join(format!("{name}.rs"));
            fs::write(&file, changes.iter().fold(source.to_owned(), replace)).unwrap();
            let rustdoc = (workspace::root().join(RUSTDOC), "--output-format=json");
            for (program, output) in [("rustc".into(), "--emit=metadata"), rustdoc] {
                let mut command = Command::new(program);
                command.args([
                    output,
                    "--edition=2024",
                    "--crate-type=lib",
                    "--extern=lower",
                ]);
                command.arg("-L").arg(folder.path()).arg(&file);
                workspace::output(command.arg("--out-dir").arg(folder.path())).unwrap();
            }
            crates.insert(0, read(&file.with_extension("json")).unwrap());
        }
        facts::of(&crates)
    }

    #[test]
    fn each_breaking_change_loses_a_fact() {
        let changed = facts_after(&[
            ("Fetch", "Fetch, Produce"),
            ("Read { path: String }", "Read(String)"),
            ("id: i32", "id: i32, pub rack: u8"),
            ("#[derive(Clone)]", ""),
            ("times: u32", "times: u64"),
            ("Client(u8)", "Client(std::cell::Cell<u8>)"),
            ("fn hear(&self);", "fn hear(&self); fn see(&self);"),
        ]);
        let lost = Vec::from_iter(&facts_after(&[]) - &changed);
        let expected = [
            "client::Client impl Sync",
            "client::Client::call fn(&Self, u32) -> Option<lower::Error>",
            "client::Config has only id",
            "client::Config impl Clone",
            "client::Listener requires only hear",
            "lower::Error::Read has only path",
            "lower::Error::Read.path String",
            "lower::Key has only Fetch",
        ];
        assert_eq!(lost, expected);
    }

    #[test]
    fn a_new_field_loses_a_fact_in_a_type_that_only_a_bound_exposes() {
        let changed = facts_after(&[
            ("pub topics", "pub is_mirror: bool, pub topics"),
            ("pub name", "pub id: u8, pub name"),
            ("pub code", "pub message: String, pub code"),
        ]);
        let expected = [
            "lower::Ask has only topics",
            "lower::Reply has only code",
            "lower::Topic has only name",
        ];
        assert_eq!(Vec::from_iter(&facts_after(&[]) - &changed), expected);
    }

    #[test]
    fn the_list_has_one_line_for_a_type_and_keeps_every_fact() {
        let facts = facts_after(&[]);
        let text = lines::write(&facts);
        let key =
            "lower::Key | enum | has only Fetch | impl Send | impl Sync | ::Fetch unit variant";
        assert!(text.lines().any(|it| it == key), "{text}");
        assert_eq!(lines::read(&text), facts);
    }

    #[test]
    fn additions_and_private_changes_lose_no_fact() {
        let changed = facts_after(&[
            ("private", "moved"),
            ("times", "count"),
            ("One", "One, Two"),
            ("First", "Second"),
            ("fn hear(&self);", "fn hear(&self); fn see(&self) {}"),
        ]);
        assert_eq!(&facts_after(&[]) - &changed, BTreeSet::new());
    }
}
