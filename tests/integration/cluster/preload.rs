//! Small C libraries that replace calls in a broker's process.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use odradek_harness::broker;

/// Returns the library, for `LD_PRELOAD`.
pub(super) fn compile(code: &str, folder: &Path) -> PathBuf {
    let [source, library] = ["library.c", "library.so"].map(|it| folder.join(it));
    fs::write(&source, code).unwrap();
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-o"]);
    let compiled = broker::run(compile.args([&library, &source]));
    assert!(compiled.status.success(), "{compiled:?}");
    library
}
