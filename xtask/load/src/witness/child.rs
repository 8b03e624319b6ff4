//! A client of Java or franz-go in a child process, which ends with its input.
//!
//! The arguments are `BROKERS CA_FILE ROLE NAME`, and the roles are:
//!
//! - `produce`, `produce-singly` (a batch for each record) and `transact`. A line of input is
//!   `commit`, `abort`, or `send` and the words `TOPIC,PARTITION,KEY,TIMESTAMP,VALUE`. The answer
//!   is a line, with the offsets after `send`. At its first error the program ends.
//! - `assign` (no group), `classic`, `consumer` and `share`. The topics follow the name. The
//!   program prints `TOPIC PARTITION OFFSET VALUE` for each record.
//! - `streams`, which runs `WordCount.java` with its state in the folder `NAME`.

use std::{
    io::{BufRead, BufReader, Lines, Write},
    process::{self, ChildStdin, ChildStdout, Command, Stdio},
};

use anyhow::Context;

use super::arguments::Arguments;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Language {
    Java,
    Go,
}

pub(super) struct Child {
    process: process::Child,
    pub(super) input: Option<ChildStdin>,
    pub(super) output: Lines<BufReader<ChildStdout>>,
}

impl Language {
    /// The class path or the program, if this run has the language.
    pub(super) fn path(self, arguments: &Arguments) -> Option<&str> {
        match self {
            Self::Java => arguments.java.as_deref(),
            Self::Go => arguments.go.as_deref(),
        }
    }
}

impl Child {
    pub(super) fn start(
        language: Language,
        arguments: &Arguments,
        words: &[&str],
    ) -> anyhow::Result<Self> {
        let path = language.path(arguments).context("find the program")?;
        let mut command = match language {
            Language::Go => Command::new(path),
            Language::Java => {
                let mut java = Command::new("java");
                java.args(["-Xmx256M", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
                java.args(["-cp", path, "Witness"]);
                java
            }
        };
        command.args(&arguments.tls_servers);
        command.args(
            arguments
                .credentials
                .iter()
                .map(|it| it.clone() + "/ca.pem"),
        );
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.args(words).spawn()?;
        Ok(Self {
            input: process.stdin.take(),
            output: BufReader::new(process.stdout.take().context("find the pipe")?).lines(),
            process,
        })
    }

    pub(super) fn ask(&mut self, line: &str) -> anyhow::Result<String> {
        let input = self.input.as_mut().context("the input is closed")?;
        input.write_all(format!("{line}\n").as_bytes())?;
        Ok(self.output.next().context("the client has failed")??)
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
