//! House rules that neither rustfmt nor clippy knows, checked in seconds by `cargo xtask tidy` and
//! by every test run.
//!
//! - [`source`]: each Rust file: module documentation, sizes of lines and files.
//! - [`words`]: each text file: leftovers and paths of one machine.
//! - [`templates`]: output of the console that would not be escaped.
//! - [`blocking`]: calls that could stall the threads that serve clients.
//! - [`arrows`]: which package may use which.
//! - [`layers`]: which module may use which, and modules that use each other.
//! - [`features`]: dependencies that cargo would compile twice.
//! - [`links`]: links, anchors and names of pages that lead nowhere.
//! - [`config_keys`]: settings that the broker never reads.
//!
//! [`syntax`] reads Rust files for these rules, and [`modules`] resolves paths to modules.
//!
//! A wrong rule is changed for everybody. The only exceptions are the cycles that are older than
//! their rule. That list can only get shorter.

#![expect(
    clippy::case_sensitive_file_extension_comparisons,
    reason = "the files of this repository are named by its own rules"
)]

mod arrows;
mod blocking;
mod config_keys;
mod features;
mod layers;
mod links;
mod modules;
mod source;
mod syntax;
mod templates;
mod words;

use std::fs;

use anyhow::bail;

use self::modules::Modules;
use crate::workspace;

/// One file of the repository.
struct File {
    /// Relative to the root, with `/`.
    path: String,
    text: String,
}

impl File {
    fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    fn is_markdown(&self) -> bool {
        self.path.ends_with(".md")
    }
}

/// Collects the findings, as `file:line: problem and remedy`.
#[derive(Default)]
struct Findings(Vec<String>);

impl Findings {
    /// `line` counts from 0, as iterators do; people count from 1.
    fn add(&mut self, file: &File, line: usize, what: impl AsRef<str>) {
        self.0
            .push(format!("{}:{}: {}", file.path, line + 1, what.as_ref()));
    }

    fn add_whole(&mut self, what: String) {
        self.0.push(what);
    }
}

pub(crate) fn run() -> anyhow::Result<()> {
    let files = read_files()?;
    let mut findings = Findings::default();
    check(&files, &mut findings)?;
    for finding in &findings.0 {
        println!("{finding}");
    }
    match findings.0.len() {
        0 => println!("tidy: {} files", files.len()),
        count => bail!("{count} findings"),
    }
    Ok(())
}

fn check(files: &[File], findings: &mut Findings) -> anyhow::Result<()> {
    let mut sources = Vec::new();
    for file in files {
        words::check(file, findings);
        templates::check(file, findings);
        if file.is_rust() {
            source::check(file, findings);
            blocking::check(file, findings);
            match syntax::read(&file.text) {
                Ok(syntax) => sources.push((file, syntax)),
                Err(error) => findings.add(file, 0, format!("this is not Rust: {error}")),
            }
        }
    }
    links::check(&workspace::files()?, files, findings);
    layers::check(&Modules::new(&sources), findings);
    arrows::check(findings)?;
    features::check(findings)?;
    config_keys::check(files, findings);
    Ok(())
}

/// Reads all text files. A file that is not UTF-8 counts as data and is skipped.
fn read_files() -> anyhow::Result<Vec<File>> {
    let mut files = Vec::new();
    for path in workspace::files()? {
        let bytes = fs::read(workspace::root().join(&path))?;
        if let Ok(text) = String::from_utf8(bytes) {
            files.push(File { path, text });
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_house_rules_hold_in_this_repository() {
        let mut findings = Findings::default();
        let files = read_files().expect("the repository can be read");
        check(&files, &mut findings).expect("cargo knows the packages");
        assert!(findings.0.is_empty(), "{}", findings.0.join("\n"));
    }
}
