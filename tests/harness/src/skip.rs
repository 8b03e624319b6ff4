//! Reports a test that cannot run on this machine. `scripts/test` counts these reports.

use std::{
    io::{self, Write},
    thread,
};

/// Prints the name of the running test with the reason. The test must then return.
pub fn skip(reason: &str) {
    let thread = thread::current();
    let test = thread.name().unwrap_or("unnamed");
    // The test harness would capture the output of `eprintln!`.
    let line = format!("\nSKIPPED {test}: {reason}\n");
    io::stderr()
        .write_all(line.as_bytes())
        .expect("tests have a standard error");
}
