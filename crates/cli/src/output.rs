//! The standard streams. If the reader closes the pipe (`| head`), the output is dropped, and the
//! tool finishes its changes. A tool that [only prints](only_prints) exits silently.

use std::{
    io::{self, BufWriter, IsTerminal, Stdout, Write},
    sync::{
        LazyLock, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use crate::{progress, table::Table, words::printable};

/// Buffered standard output. One system call per record would take most of the time.
static STDOUT: LazyLock<Mutex<BufWriter<Stdout>>> =
    LazyLock::new(|| Mutex::new(BufWriter::new(io::stdout())));

static ONLY_PRINTS: AtomicBool = AtomicBool::new(false);

/// Declares that the tool has nothing left to do once nobody reads its output.
pub(crate) fn only_prints() {
    ONLY_PRINTS.store(true, Relaxed);
}

fn stdout() -> MutexGuard<'static, BufWriter<Stdout>> {
    // The buffer can still be written after a panic.
    STDOUT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes a line to standard output.
pub(crate) fn line(text: &str) {
    bytes(text.as_bytes());
    bytes(b"\n");
}

/// Writes bytes to standard output.
pub(crate) fn bytes(bytes: &[u8]) {
    settle(stdout().write_all(bytes));
}

/// Writes bytes and flushes. Returns the error, for a tool that must clean up after a failure.
pub(crate) fn write(bytes: &[u8]) -> io::Result<()> {
    let mut stdout = stdout();
    stdout.write_all(bytes)?;
    stdout.flush()
}

/// Writes a table to standard output. On a terminal the columns are aligned.
pub(crate) fn table(table: &Table) {
    for text in table.lines(is_terminal()) {
        line(&text);
    }
}

/// Flushes standard output.
pub(crate) fn flush() {
    progress::clear();
    settle(stdout().flush());
}

/// Whether standard output is a terminal.
pub(crate) fn is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// Writes a line to standard error. Ignores a failure, because it cannot be reported.
pub(crate) fn error(text: &str) {
    progress::clear();
    let _ = writeln!(io::stderr(), "{text}");
}

/// Like [`line`], for text with parts from outside. It appears at once.
pub(crate) fn say(text: &str) {
    line(&printable(text));
    flush();
}

/// Like [`error`], for text with parts from outside.
pub(crate) fn complain(text: &str) {
    error(&printable(text));
}

fn settle(result: io::Result<()>) {
    let Err(failure) = result else {
        return;
    };
    let is_closed = failure.kind() == io::ErrorKind::BrokenPipe;
    if !is_closed {
        error(&format!("write to standard output: {failure}"));
    } else if !ONLY_PRINTS.load(Relaxed) {
        return;
    }
    #[expect(
        clippy::disallowed_methods,
        reason = "nobody reads any more: there is nothing to go on for"
    )]
    std::process::exit(i32::from(!is_closed));
}
