//! `kafka-server-start`: starts a broker in the foreground, or in the background until it is ready.

use std::{
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Seek as _, SeekFrom},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{self, Child, Command, Stdio},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::{ToolOutcome, broker_program, output, started_brokers::StartedBrokers};

/// A crash may leave much to read. If a start takes longer than this, somebody should look.
const READY_WITHIN: Duration = Duration::from_mins(1);

const PAUSE: Duration = Duration::from_millis(20);

/// The lines of the log that are shown when a start fails.
const LAST_LINES: usize = 20;

/// Starts a broker.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-server-start")]
pub(crate) struct Options {
    /// Run the broker in the background, and return when it is ready. Its log goes to LOG_DIR.
    #[arg(long)]
    daemon: bool,
    /// The configuration file and the options for odradek-broker, such as --override KEY=VALUE.
    #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
    arguments: Vec<String>,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let started = StartedBrokers::of_environment();
    let mut command = broker_program::command();
    command.args(options.arguments);
    if !options.daemon {
        if let Err(error) = started.add(process::id()) {
            let problem = unwritable(&started, &error);
            output::error(&format!(
                "kafka-server-stop will not find this broker: {problem}"
            ));
        }
        return broker_program::replace_process(&mut command);
    }
    match start_daemon(&started, command).await {
        Ok(ready) => {
            output::line(&ready);
            ToolOutcome::Done
        }
        Err(problem) => {
            started.forget_ended();
            output::error(&problem);
            ToolOutcome::Failed
        }
    }
}

async fn start_daemon(started: &StartedBrokers, mut command: Command) -> Result<String, String> {
    let path = started.folder.join("broker.log");
    let log = redirect(&mut command, started, &path).map_err(|it| unwritable(started, &it))?;
    // In its own process group, the broker does not get the signals of the terminal.
    let child = command.stdin(Stdio::null()).process_group(0).spawn();
    let mut child = child.map_err(|error| broker_program::explain(&command, &error))?;
    let pid = child.id();
    let shown = path.display();
    if let Err(error) = started.add(pid) {
        let problem = unwritable(started, &error);
        output::error(&format!(
            "kafka-server-stop will not find this broker: {problem}"
        ));
    }
    match follow(&mut child, log).await {
        Ok(Start::Ready(console)) => {
            let console = console.map_or_else(String::new, |url| format!("\nconsole at {url}"));
            Ok(format!(
                "the broker with pid {pid} is ready; it writes {shown}{console}"
            ))
        }
        Ok(Start::Ended(lines)) => Err(format!("the broker did not start:\n{}", lines.trim_end())),
        Ok(Start::Slow) => Err(format!(
            "the broker with pid {pid} runs, but has not said within {} s that it is ready; see \
             {shown}",
            READY_WITHIN.as_secs()
        )),
        Err(error) => Err(format!("read {shown}: {error}")),
    }
}

/// Appends the output of the broker to the log, and returns a reader at the present end of the log.
fn redirect(
    command: &mut Command,
    started: &StartedBrokers,
    path: &Path,
) -> io::Result<BufReader<File>> {
    fs::create_dir_all(&started.folder)?;
    let log = File::options().create(true).append(true).open(path)?;
    command.stdout(log.try_clone()?).stderr(log);
    let mut reader = File::open(path)?;
    reader.seek(SeekFrom::End(0))?;
    Ok(BufReader::new(reader))
}

/// How a start in the background went.
enum Start {
    /// With the URL of the console, if the broker has one.
    Ready(Option<String>),
    /// The process has ended. These are the last lines of its log.
    Ended(String),
    Slow,
}

async fn follow(child: &mut Child, mut log: BufReader<File>) -> io::Result<Start> {
    let deadline = Instant::now() + READY_WITHIN;
    let mut lines = Vec::new();
    let mut line = Vec::new();
    let mut console = None;
    while Instant::now() < deadline {
        // Checked first, so that the last words of the process are read below.
        let has_ended = child.try_wait()?.is_some();
        while log.read_until(b'\n', &mut line)? != 0 && line.ends_with(b"\n") {
            let text = String::from_utf8_lossy(&line).into_owned();
            if is_ready_line_of(&text, child.id()) {
                return Ok(Start::Ready(console));
            }
            if let Some((_, rest)) = text.split_once("console at ") {
                // A quote ends the message in a log of JSON.
                console = rest.split(['"', '\n']).next().map(str::to_owned);
            }
            lines.push(text);
            lines.drain(..lines.len().saturating_sub(LAST_LINES));
            line.clear();
        }
        if has_ended {
            return Ok(Start::Ended(lines.concat()));
        }
        sleep(PAUSE).await;
    }
    Ok(Start::Slow)
}

/// Brokers that were started from one folder share the log.
fn is_ready_line_of(line: &str, pid: u32) -> bool {
    let named = line.rsplit_once(", pid ").map(|(_, rest)| {
        let mut numbers = rest.split(|it: char| !it.is_ascii_digit());
        numbers.next().and_then(|it| it.parse().ok())
    });
    line.contains("ready after ") && line.contains(" ms: ") && named.flatten() == Some(pid)
}

fn unwritable(started: &StartedBrokers, error: &io::Error) -> String {
    format!(
        "cannot write to {}: {error}. Set LOG_DIR to a folder that can be written to",
        started.folder.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ready_line_of_another_broker_does_not_count() {
        let line = "INFO ready after 5 ms: PLAINTEXT on h:1, data in d, pid 12\n";
        assert_eq!([12, 1].map(|it| is_ready_line_of(line, it)), [true, false]);
    }
}
