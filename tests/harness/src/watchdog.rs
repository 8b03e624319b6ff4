//! Ends the test program if a test hangs, and names that test.
//!
//! Some waits have no deadline, such as calls of librdkafka. The test runner would wait for ever.

use std::{
    cell::Cell,
    fs,
    io::{self, Write},
    process::{self, Command},
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};

/// How long a test may run after it has started its last broker.
const LIMIT: Duration = Duration::from_mins(10);

thread_local! {
    /// Each test has its own thread. The end of the thread drops the sender, which ends the watch.
    static WATCH: Cell<Option<Sender<()>>> = const { Cell::new(None) };
}

/// Gives the calling test [`LIMIT`] from now on.
pub(crate) fn restart() {
    let (sender, receiver) = mpsc::channel();
    WATCH.set(Some(sender));
    let test = thread::current();
    thread::spawn(move || {
        if receiver.recv_timeout(LIMIT) == Err(RecvTimeoutError::Timeout) {
            print_stacks();
            kill_children();
            let name = test.name().unwrap_or("without a name");
            // The test runner would hold back the output of `eprintln!`.
            let _ = writeln!(io::stderr(), "error: the test {name} hung for {LIMIT:?}");
            #[expect(clippy::disallowed_methods, reason = "the test will never return")]
            process::exit(101);
        }
    });
}

/// Prints the stacks of all threads, if gdb is installed.
fn print_stacks() {
    let mut gdb = Command::new("timeout");
    gdb.args(["--kill-after=5", "60", "gdb"]);
    gdb.args(["-batch", "-p", &process::id().to_string()]);
    gdb.args(["-ex", "set print frame-arguments none"]);
    gdb.args(["-ex", "set print frame-info short-location"]);
    let _ = gdb.args(["-ex", "thread apply all backtrace 16"]).status();
}

/// Kills the brokers, because `process::exit` does not drop them.
fn kill_children() {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten();
    for thread in threads.flatten() {
        let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        let ids = children.split_whitespace().filter_map(|id| id.parse().ok());
        for child in ids.filter_map(Pid::from_raw) {
            // It may have ended meanwhile.
            let _ = kill_process(child, Signal::KILL);
        }
    }
}
