//! Kafka's command-line tools in one binary.
//!
//! Run it as `odradek topics …`, or through a link named `kafka-topics` or `kafka-topics.sh`.
//! Option names, output and exit codes match Apache Kafka's, so that existing scripts keep working.
//!
//! - `admin_port`: HTTP requests for features that Kafka's protocol lacks
//! - `arguments`: finds the tool, and accepts Kafka's option spellings
//! - `broker_program`: finds `odradek-broker`
//! - `client_keys`: the keys of Kafka's clients
//! - `client_settings`: collects a client's configuration
//! - `connection`: options that all tools share
//! - `java_number`: floating-point numbers as Java prints them
//! - `json_file`: reads JSON input files
//! - `key_value`: parses option values of the form `key=value`
//! - `outages`: warnings about a broker that does not answer, or a missing quorum
//! - `output`: the standard streams
//! - `progress`: a progress bar on the terminal
//! - `properties_file`: reads Java properties files
//! - `signals`: Ctrl-C and SIGTERM
//! - `started_brokers`: the process ids of the brokers that `server-start` has started
//! - `suggest`: suggestions for misspelled names
//! - `table`: tables as Kafka's tools print them
//! - `tools`: one file per tool
//! - `topic_filter`: selects the topics that an option matches
//! - `topic_keys`: the topic keys that have no effect
//! - `usage`: parses options and reports usage errors
//! - `words`: sizes, and text from outside, for a terminal
//!
//! **Invariant:** a tool reports only through its [`ToolOutcome`] and the standard streams. A
//! closed pipe ends it silently.

mod admin_port;
mod arguments;
mod broker_program;
mod client_keys;
mod client_settings;
mod connection;
mod java_number;
mod json_file;
mod key_value;
mod outages;
mod output;
mod progress;
mod properties_file;
mod signals;
mod started_brokers;
mod suggest;
mod table;
mod tools;
mod topic_filter;
mod topic_keys;
mod usage;
mod words;

use std::process::ExitCode;

use arguments::{Invocation, Request};

/// How a tool ended.
#[derive(Debug)]
pub(crate) enum ToolOutcome {
    /// The tool succeeded.
    Done,
    /// The tool failed, and has printed the error.
    Failed,
    /// The signal with this number stopped the tool.
    Signalled(i32),
}

fn main() -> ExitCode {
    let Invocation { tool, arguments } = match arguments::read(given()) {
        Ok(Request::Tool(invocation)) => invocation,
        Ok(Request::Help) => return said(&tools::help::text()),
        Ok(Request::Version) => return said(usage::VERSION),
        Err(unknown) => {
            output::error(&unknown.to_string());
            return ExitCode::FAILURE;
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            output::error(&format!("start: {error}"));
            return ExitCode::FAILURE;
        }
    };
    outages::print_from_now_on();
    let outcome = runtime.block_on(tool.run(arguments));
    output::flush();
    // Do not wait for tasks: a read of standard input cannot be cancelled.
    runtime.shutdown_background();
    match outcome {
        ToolOutcome::Done => ExitCode::SUCCESS,
        ToolOutcome::Failed => ExitCode::FAILURE,
        // The shell convention for a process that a signal has ended.
        ToolOutcome::Signalled(number) => {
            u8::try_from(128 + number).map_or(ExitCode::FAILURE, ExitCode::from)
        }
    }
}

fn said(text: &str) -> ExitCode {
    output::line(text);
    output::flush();
    ExitCode::SUCCESS
}

/// Arguments that are not valid UTF-8 are reported as an unknown tool.
fn given() -> Vec<String> {
    let arguments = std::env::args_os();
    arguments
        .map(|argument| argument.to_string_lossy().into_owned())
        .collect()
}
