//! A child that answers lines of its standard input with lines of its standard output.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread::{self, sleep},
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use serde::de::DeserializeOwned;

/// How long a child may take for an answer, or for its end. A child that takes longer is stuck.
const ANSWER_LIMIT: Duration = Duration::from_mins(10);

/// The child process is killed when this value is dropped.
#[derive(Debug)]
pub(crate) struct Dialogue {
    child: Child,
    input: Option<ChildStdin>,
    output: Receiver<String>,
}

impl Dialogue {
    pub(crate) fn start(command: &mut Command) -> anyhow::Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command
            .spawn()
            .with_context(|| format!("start {command:?}"))?;
        let input = child.stdin.take();
        let output = child.stdout.take().context("its output is a pipe")?;
        let mut lines = BufReader::new(output).lines().map_while(Result::ok);
        let (sender, output) = mpsc::channel();
        thread::spawn(move || lines.try_for_each(|line| sender.send(line)));
        Ok(Self {
            child,
            input,
            output,
        })
    }

    /// Sends an empty line, and reads the answer as JSON.
    pub(crate) fn ask<T: DeserializeOwned>(&mut self) -> anyhow::Result<T> {
        self.say("")
    }

    /// Sends a line, and reads the answer as JSON.
    pub(crate) fn say<T: DeserializeOwned>(&mut self, line: &str) -> anyhow::Result<T> {
        let input = self.input.as_mut().context("the input was closed")?;
        writeln!(input, "{line}").context("the load ended early")?;
        self.read()
    }

    /// Closes the child's input, reads its last line as JSON, and waits for its end.
    pub(crate) fn finish<T: DeserializeOwned>(mut self) -> anyhow::Result<T> {
        self.input = None;
        let deadline = Instant::now() + ANSWER_LIMIT;
        let last = self.read();
        loop {
            if let Some(status) = self.child.try_wait()? {
                ensure!(status.success(), "the load ended with {status}");
                return last;
            }
            let is_in_time = Instant::now() < deadline;
            ensure!(is_in_time, "the load did not end in {ANSWER_LIMIT:?}");
            sleep(Duration::from_millis(10));
        }
    }

    fn read<T: DeserializeOwned>(&mut self) -> anyhow::Result<T> {
        let line = match self.output.recv_timeout(ANSWER_LIMIT) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => bail!("the load did not answer in {ANSWER_LIMIT:?}"),
            Err(RecvTimeoutError::Disconnected) => bail!("the load ended without an answer"),
        };
        serde_json::from_str(&line).with_context(|| format!("understand \"{line}\""))
    }
}

impl Drop for Dialogue {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
