//! A broker in its own process.

use std::{
    ffi::{OsStr, OsString},
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::OnceLock,
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::TempDir;

use crate::{http, log_errors, port, program, wait, watchdog};

/// A running broker with its own directory and ports. It is killed when dropped. The test then
/// fails if the log has an ERROR that no call of [`expect_error`](Broker::expect_error) announced.
#[derive(Debug)]
pub struct Broker {
    child: Child,
    directory: TempDir,
    port: u16,
    admin_port: u16,
    setup: Setup,
    /// The time of the last process start.
    began: Instant,
    start_to_ready: Duration,
    /// Texts of the errors that the test expects in the log.
    expected_errors: Vec<String>,
    /// Texts of the errors that may be in the log.
    allowed_errors: Vec<String>,
}

/// How a broker is started, besides its ports and its directory.
#[derive(Debug, Clone, Default)]
pub struct Setup {
    arguments: Vec<String>,
    /// The soft and the hard limit of file descriptors.
    descriptors: Option<(u64, u64)>,
    /// The parent folder of `log.dirs`. By default it is the folder with the broker's output.
    disk: Option<PathBuf>,
    /// The port of the controller listener.
    controller_port: Option<u16>,
    /// Additional listeners, by name and port.
    listeners: Vec<(&'static str, u16)>,
    /// Additional environment variables.
    variables: Vec<(&'static str, OsString)>,
}

impl Setup {
    /// Sets a configuration key; the last value counts.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.arguments.extend(overriding(key, value));
        self
    }

    /// Adds flags of the command line.
    #[must_use]
    pub fn flags(mut self, flags: &[&str]) -> Self {
        self.arguments
            .extend(flags.iter().map(|&flag| flag.to_owned()));
        self
    }

    /// Limits the broker's file descriptors.
    #[must_use]
    pub fn descriptors(mut self, soft: u64, hard: u64) -> Self {
        self.descriptors = Some((soft, hard));
        self
    }

    /// Puts the data into a new folder under `disk`, which may be on another disk.
    #[must_use]
    pub fn on_disk(mut self, disk: &Path) -> Self {
        self.disk = Some(disk.to_owned());
        self
    }

    /// Opens a listener for other controllers on that port.
    #[must_use]
    pub fn controller_port(mut self, port: u16) -> Self {
        self.controller_port = Some(port);
        self
    }

    /// Opens another listener on that port.
    #[must_use]
    pub fn listener(mut self, name: &'static str, port: u16) -> Self {
        self.listeners.push((name, port));
        self
    }

    fn log_dir(&self, directory: &Path) -> PathBuf {
        self.disk.as_deref().unwrap_or(directory).join("data")
    }

    /// Starts a broker on an empty directory and waits until it is ready.
    ///
    /// # Panics
    /// When the broker does not become ready. The message contains its output.
    pub fn start(self) -> Broker {
        self.start_on(|_| {})
    }

    /// Like `start`, but first calls `prepare` with the path of `log.dirs`, which does not exist
    /// yet.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_on(self, prepare: impl FnOnce(&Path)) -> Broker {
        let mut broker = self.launch_on(prepare);
        broker.wait_until_ready();
        broker
    }

    /// Like `start_on`, without waiting: a broker of a cluster needs other brokers to become ready.
    ///
    /// # Panics
    /// When there is no temporary directory, or the program cannot be started.
    pub fn launch_on(self, prepare: impl FnOnce(&Path)) -> Broker {
        let directory = TempDir::new().expect("a temporary directory can be made");
        prepare(&self.log_dir(directory.path()));
        let (port, admin_port) = (port::unused(), port::unused());
        let began = Instant::now();
        let child = self.spawn(directory.path(), port, admin_port);
        Broker {
            child,
            directory,
            port,
            admin_port,
            setup: self,
            began,
            start_to_ready: Duration::ZERO,
            expected_errors: Vec::new(),
            allowed_errors: Vec::new(),
        }
    }

    fn spawn(&self, directory: &Path, port: u16, admin: u16) -> Child {
        let printed = File::options()
            .create(true)
            .append(true)
            .open(directory.join("printed"))
            .expect("the temporary directory is writable");
        let mut command = match self.descriptors {
            None => Command::new(binary()),
            Some((soft, hard)) => {
                let mut shell = Command::new("sh");
                let limited =
                    format!("ulimit -Sn {soft} && ulimit -Hn {hard} && exec \"$0\" \"$@\"");
                shell.arg("-c").arg(limited).arg(binary());
                shell
            }
        };
        watchdog::restart();
        let controller = self.controller_port.map(|port| ("CONTROLLER", port));
        let others = self.listeners.iter().copied().chain(controller);
        let listeners = [("PLAINTEXT", port)].into_iter().chain(others);
        let listeners = listeners.map(|(name, port)| format!("{name}://127.0.0.1:{port}"));
        let listeners = listeners.collect::<Vec<_>>().join(",");
        command
            .args(overriding("listeners", &listeners))
            .args(overriding("admin.listener", &format!("127.0.0.1:{admin}")))
            .args(overriding("console.listener", ""))
            .args(overriding(
                "log.dirs",
                &self.log_dir(directory).to_string_lossy(),
            ))
            .args(&self.arguments)
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null())
            .stdout(printed.try_clone().expect("a file handle can be copied"))
            .stderr(printed)
            .spawn()
            .expect("the broker's binary can be started")
    }
}

impl Broker {
    /// Starts a broker on an empty directory and waits until it is ready.
    ///
    /// # Panics
    /// When the broker does not become ready. The message contains its output.
    pub fn start() -> Self {
        Setup::default().start()
    }

    /// Like `start`, with these configuration keys set.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_with(overrides: &[(&str, &str)]) -> Self {
        let setup = Setup::default();
        overrides
            .iter()
            .fold(setup, |setup, &(key, value)| setup.set(key, value))
            .start()
    }

    /// `127.0.0.1:PORT`, for `bootstrap.servers`.
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The port of Kafka's protocol.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The port of the admin API.
    pub fn admin_port(&self) -> u16 {
        self.admin_port
    }

    /// The URL of the console, with a slash at its end.
    ///
    /// # Panics
    /// Unless the test has set `console.listener`.
    pub fn console_url(&self) -> String {
        let printed = self.printed();
        let (_, rest) = printed
            .rsplit_once("console at ")
            .expect("the console is switched on");
        rest.lines().next().unwrap_or_default().to_owned()
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The folder that contains the partition directories.
    pub fn log_dir(&self) -> PathBuf {
        self.setup.log_dir(self.directory.path())
    }

    /// How long the last start took, from the start of the process to `/readyz`.
    pub fn start_to_ready(&self) -> Duration {
        self.start_to_ready
    }

    /// Everything that the broker has printed so far, over all its starts.
    pub fn printed(&self) -> String {
        fs::read_to_string(self.directory.path().join("printed")).unwrap_or_default()
    }

    /// Waits until the broker has printed `text`.
    pub fn wait_for_line(&self, text: &str) {
        wait::until(text, || self.printed().contains(text).then_some(()));
    }

    /// Expects an ERROR line that contains `text`. The test fails if no such line is logged.
    pub fn expect_error(&mut self, text: &str) {
        self.expected_errors.push(text.to_owned());
    }

    /// Allows ERROR lines that contain `text`, if the test cannot know which broker logs them.
    pub fn allow_error(&mut self, text: &str) {
        self.allowed_errors.push(text.to_owned());
    }

    /// Resident memory in bytes, without the program's code, which is large in a debug build.
    ///
    /// # Panics
    /// When the process is gone.
    pub fn resident_bytes(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid()))
            .expect("the broker's process exists");
        let line = status.lines().find(|line| line.starts_with("RssAnon:"));
        let kib = line
            .and_then(|line| line.split_whitespace().nth(1))
            .and_then(|n| n.parse().ok());
        kib.map_or(0, |kib: u64| kib * 1024)
    }

    /// Sends SIGKILL, and waits until the process is gone.
    pub fn kill(&mut self) {
        // Fails only if it is gone already.
        let _ = self.child.kill();
        self.child.wait().expect("our own child can be waited for");
    }

    /// Sends SIGTERM, and waits until the process is gone. Returns its exit status.
    ///
    /// # Panics
    /// When it does not end in time.
    pub fn stop(&mut self) -> ExitStatus {
        self.stop_by(Signal::TERM)
    }

    /// Like `stop`, with another signal.
    ///
    /// # Panics
    /// As [`stop`](Self::stop).
    pub fn stop_by(&mut self, signal: Signal) -> ExitStatus {
        self.signal(signal);
        self.wait_for_end()
    }

    /// Waits until the process is gone, and returns how it ended.
    ///
    /// # Panics
    /// When it does not end in time.
    pub fn wait_for_end(&mut self) -> ExitStatus {
        wait::until("the broker ends", || {
            self.child
                .try_wait()
                .expect("our own child can be waited for")
        })
    }

    /// Sends a signal. After SIGSTOP it waits until all threads have stopped, because the kernel
    /// stops them later, and they can still answer requests until then.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).expect("our own child can be signalled");
        if signal == Signal::STOP {
            let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
            wait::until("the broker has stopped", || {
                waitid(WaitId::Pid(pid), options).expect("it is our own child")
            });
        }
    }

    /// Starts it again on the same directory and ports, after [`kill`](Self::kill) or
    /// [`stop`](Self::stop), and waits until it is ready.
    pub fn start_again(&mut self) {
        self.launch_again();
        self.wait_until_ready();
    }

    /// Like `start_again`, without waiting.
    pub fn launch_again(&mut self) {
        self.began = Instant::now();
        self.child = self
            .setup
            .spawn(self.directory.path(), self.port, self.admin_port);
    }

    /// Changes a configuration key for the next start.
    pub fn set(&mut self, key: &str, value: &str) {
        self.setup.arguments.extend(overriding(key, value));
    }

    /// Sets an environment variable for the next start.
    pub fn set_variable(&mut self, name: &'static str, value: &OsStr) {
        self.setup.variables.push((name, value.to_owned()));
    }

    /// Waits until the broker is ready.
    ///
    /// # Panics
    /// When the broker does not become ready. The message contains its output.
    pub fn wait_until_ready(&mut self) {
        let admin_port = self.admin_port;
        wait::until("the broker becomes ready", || {
            if let Ok(Some(status)) = self.child.try_wait() {
                panic!(
                    "the broker ended with {status}; it printed:\n{}",
                    self.printed()
                );
            }
            matches!(http::get(admin_port, "/readyz"), Ok((200, _))).then_some(())
        });
        self.start_to_ready = self.began.elapsed();
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            // Show the broker's last log lines in the output of the failed test.
            #[expect(
                clippy::print_stderr,
                reason = "shown by the test runner for a failed test"
            )]
            {
                let printed = self.printed();
                let tail: Vec<_> = printed.lines().rev().take(40).collect();
                for line in tail.iter().rev() {
                    eprintln!("broker: {line}");
                }
            }
            return;
        }
        let printed = self.printed();
        let is_logged =
            |text: &String| log_errors::errors(&printed).any(|line| line.contains(text));
        let allowed = self.allowed_errors.drain(..).filter(is_logged);
        self.expected_errors.extend(allowed);
        if let Err(problem) = log_errors::check(&printed, &self.expected_errors) {
            panic!("{problem}");
        }
    }
}

/// Runs a command that should end by itself, and returns exit status and output.
///
/// # Panics
/// When it does not end in time; it is killed then.
pub fn run(command: &mut Command) -> Output {
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be started");
    let deadline = Instant::now() + wait::PATIENCE;
    // The output fits into the pipes, so it need not be read before the command ends.
    while child
        .try_wait()
        .expect("our own child can be waited for")
        .is_none()
    {
        if deadline < Instant::now() {
            // It may end at this very moment; then there is nothing to kill.
            let _ = child.kill();
            let output = child.wait_with_output();
            panic!("{command:?} does not end; it printed {output:?}");
        }
        thread::sleep(Duration::from_millis(2));
    }
    child
        .wait_with_output()
        .expect("the output of our own child can be read")
}

fn overriding(key: &str, value: &str) -> [String; 2] {
    ["--override".to_owned(), format!("{key}={value}")]
}

/// The broker's binary: the one that `ODRADEK_BROKER` names, or else one built with the same
/// profile as this test.
pub fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| program::find("ODRADEK_BROKER", "odradek-broker"))
}
