//! A broker for one test: a [`Server`] with a temporary folder and unused ports.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Output, Stdio},
    sync::OnceLock,
    thread,
    time::{Duration, Instant},
};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::{
    log_errors, port,
    preload::Preload,
    process::Running,
    program,
    server::{self, Probe, Program, Server},
    wait, watchdog,
};

/// The file with the output of a broker, in its temporary folder.
const LOG: &str = "printed";

/// A running broker with its own directory and ports. It is killed when dropped. The test then
/// fails if the log has an ERROR that no call of [`expect_error`](Broker::expect_error) announced.
#[derive(Debug)]
pub struct Broker {
    process: Running,
    server: Server,
    directory: TempDir,
    admin_port: u16,
    log_dir: PathBuf,
    /// The time of the last process start.
    began: Instant,
    /// The length of the log at that time.
    printed_before: usize,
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
    preloaded: Option<PathBuf>,
}

impl Setup {
    /// Sets a config; the last value counts.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.arguments
            .extend(["--override".to_owned(), format!("{key}={value}")]);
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

    /// Loads this library into each process of the broker.
    #[must_use]
    pub fn preload(mut self, library: PathBuf) -> Self {
        self.preloaded = Some(library);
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
        let log_dir = self
            .disk
            .as_deref()
            .unwrap_or_else(|| directory.path())
            .join("data");
        prepare(&log_dir);
        let admin_port = port::unused();
        let server = self.server(port::unused(), admin_port, &log_dir);
        Broker {
            began: Instant::now(),
            printed_before: 0,
            process: spawn(&server, &directory),
            server,
            directory,
            admin_port,
            log_dir,
            start_to_ready: Duration::ZERO,
            expected_errors: Vec::new(),
            allowed_errors: Vec::new(),
        }
    }

    fn server(self, port: u16, admin_port: u16, log_dir: &Path) -> Server {
        let program = Program::Odradek(binary().to_owned());
        let mut server = Server::new(program, port, Probe::Readyz(admin_port));
        if let Some((soft, hard)) = self.descriptors {
            let limited = format!("ulimit -Sn {soft} && ulimit -Hn {hard} && exec \"$0\" \"$@\"");
            server.wrapper = vec!["sh".to_owned(), "-c".to_owned(), limited];
        }
        let preloaded = self.preloaded.map(|it| ("LD_PRELOAD", it.into()));
        server.variables.extend(preloaded);
        let controller = self.controller_port.map(|port| ("CONTROLLER", port));
        let listeners = [("PLAINTEXT", port)]
            .into_iter()
            .chain(self.listeners)
            .chain(controller);
        let listeners = listeners.map(|(name, port)| format!("{name}://127.0.0.1:{port}"));
        server.set(&format!(
            "listeners={}",
            listeners.collect::<Vec<_>>().join(",")
        ));
        server.set(&format!("admin.listener=127.0.0.1:{admin_port}"));
        server.set("console.listener=");
        server.set(&format!("log.dirs={}", log_dir.display()));
        server
            .arguments
            .extend(self.arguments.into_iter().map(Into::into));
        server
    }
}

fn spawn(server: &Server, directory: &TempDir) -> Running {
    watchdog::restart();
    let spawned = server.spawn("the broker", &directory.path().join(LOG));
    spawned.expect("the broker's binary can be started")
}

impl Broker {
    /// Starts a broker on an empty directory and waits until it is ready.
    ///
    /// # Panics
    /// When the broker does not become ready. The message contains its output.
    pub fn start() -> Self {
        Setup::default().start()
    }

    /// Like `start`, with these configs set.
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
        self.server.address()
    }

    /// The port of Kafka's protocol.
    pub fn port(&self) -> u16 {
        self.server.port()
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
        wait::until("the console is switched on", || {
            let printed = self.printed();
            let of_this_start = printed.get(self.printed_before..)?;
            let (_, rest) = of_this_start.rsplit_once("console at ")?;
            Some(rest.split_once('\n')?.0.to_owned())
        })
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// The folder that contains the partition directories.
    pub fn log_dir(&self) -> PathBuf {
        self.log_dir.clone()
    }

    /// How long the last start took, from the start of the process to `/readyz`.
    pub fn start_to_ready(&self) -> Duration {
        self.start_to_ready
    }

    /// Everything that the broker has printed so far, over all its starts.
    pub fn printed(&self) -> String {
        self.process.wait_until_asleep("log");
        fs::read_to_string(self.directory.path().join(LOG)).unwrap_or_default()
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
    pub fn resident_bytes(&self) -> u64 {
        let megabytes = self.process.memory_mb("RssAnon");
        (megabytes.expect("the broker's process exists") * 1e6) as u64
    }

    /// Sends SIGKILL, and waits until the process is gone.
    pub fn kill(&mut self) {
        self.process
            .kill_now()
            .expect("our own child can be killed");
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
            self.process
                .exit_status()
                .expect("our own child can be waited for")
        })
    }

    /// Whether the process is gone.
    pub fn has_ended(&mut self) -> bool {
        let status = self.process.exit_status();
        status.expect("our own child can be waited for").is_some()
    }

    /// See [`Running::signal`].
    pub fn signal(&self, signal: Signal) {
        self.process
            .signal(signal)
            .expect("our own child can be signalled");
    }

    /// Starts it again on the same directory and ports, after [`kill`](Self::kill) or
    /// [`stop`](Self::stop), and waits until it is ready.
    pub fn start_again(&mut self) {
        self.launch_again();
        self.wait_until_ready();
    }

    /// Like `start_again`, without waiting.
    pub fn launch_again(&mut self) {
        self.printed_before = self.printed().len();
        self.began = Instant::now();
        self.process = spawn(&self.server, &self.directory);
    }

    /// Whether `--check` accepts the configuration of the next start.
    pub fn passes_check(&self) -> bool {
        run(self.server.command().arg("--check")).status.success()
    }

    /// Changes a config for the next start.
    pub fn set(&mut self, key: &str, value: &str) {
        self.server.set(&format!("{key}={value}"));
    }

    /// Sets an environment variable for the next start.
    pub fn set_variable(&mut self, name: &'static str, value: &OsStr) {
        self.server.variables.push((name, value.to_owned()));
    }

    /// Starts the broker again with a preloaded library of its own, in `folder`.
    ///
    /// # Panics
    /// When the library cannot be built, or the broker does not become ready.
    pub fn restart_preloaded(&mut self, folder: &Path, clock_error_s: i64) -> Preload {
        let folder = folder.join(self.port().to_string());
        let preload = Preload::build(&folder, 0, None).expect("cc is installed");
        preload
            .set_clock_error(clock_error_s)
            .expect("the file is open");
        self.stop();
        self.set_variable("LD_PRELOAD", preload.library().as_os_str());
        self.start_again();
        preload
    }

    /// Waits until the broker is ready.
    ///
    /// # Panics
    /// When the broker does not become ready. The message contains its output.
    pub fn wait_until_ready(&mut self) {
        let log = self.directory.path().join(LOG);
        if let Err(error) = self
            .server
            .wait_until_ready(&mut self.process, &log, wait::PATIENCE)
        {
            panic!("{error:#}");
        }
        self.start_to_ready = self.began.elapsed();
    }

    /// The broker logs in the background, so an error may follow the effect that a test has seen.
    fn wait_for_expected_errors(&self) {
        let are_logged = || {
            let printed = self.printed();
            let mut expected = self.expected_errors.iter();
            Ok(expected.all(|text| log_errors::has(&printed, text)))
        };
        // The check of the log names the error that is missing.
        let _ = wait::try_until("the errors are logged", wait::PATIENCE, are_logged);
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if !std::thread::panicking() && !self.expected_errors.is_empty() {
            self.wait_for_expected_errors();
        }
        self.kill();
        if std::thread::panicking() {
            // Show the broker's last log lines in the output of the failed test.
            #[expect(
                clippy::print_stderr,
                reason = "shown by the test runner for a failed test"
            )]
            {
                for line in server::tail(&self.directory.path().join(LOG)).lines() {
                    eprintln!("broker: {line}");
                }
            }
            return;
        }
        let printed = self.printed();
        let is_logged = |text: &String| log_errors::has(&printed, text);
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

/// Formats the folder `log_dir` with these `properties`, which are lines without `log.dirs`.
///
/// # Panics
/// When the `format` command fails.
pub fn format(log_dir: &Path, properties: &str, cluster_id: &str, options: &[&str]) {
    let file = log_dir.with_file_name("server.properties");
    let text = format!("log.dirs={}\n{properties}", log_dir.display());
    fs::write(&file, text).expect("the temporary directory is writable");
    let formatted = Program::Odradek(binary().to_owned()).format(&file, cluster_id, options);
    formatted.expect("the folder can be formatted");
}

/// The broker's binary: the one that `ODRADEK_BROKER` names, or else the workspace's own.
pub fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| program::find("ODRADEK_BROKER", "odradek-broker"))
}
