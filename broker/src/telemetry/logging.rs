//! Log lines: one readable line per event for people, one JSON object per line for machines.
//!
//! Lines go to standard error, through a bounded queue. The filter is a level, or a list of
//! `target=level`, such as `info,odradek_storage=debug`. CONTRIBUTING.md explains the levels.
//!
//! **Invariant:** an event is one line, whatever text of a client it contains.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    fmt::{self, Write},
    io::{self, IsTerminal},
    panic,
    sync::Arc,
    thread,
};

use odradek_config::mask::Mask;
use odradek_log_queue::LogQueue;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{
    Layer, Registry,
    field::RecordFields,
    filter::Targets,
    fmt::{
        FormatFields, MakeWriter,
        format::{DefaultFields, Writer},
    },
    layer::SubscriberExt,
    util::{SubscriberInitExt, TryInitError},
};

use super::log_levels::{self, CurrentLevels, Levels, PANIC};

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    /// For people; coloured on a terminal.
    #[default]
    Text,
    /// For machines.
    Json,
}

/// The filter for events.
pub type Filter = Targets;

/// Starts the log of the whole process, with its panics. Fails if there is one already.
pub fn begin(format: Format, filter: &Filter, mask: Mask) -> Result<(), TryInitError> {
    log_levels::update(|levels| *levels = Levels::new(filter));
    let writer = Masked(Arc::new(mask), odradek_log_queue::queue());
    let lines = tracing_subscriber::fmt::layer().with_writer(writer);
    let layer: Box<dyn Layer<Registry> + Send + Sync> = match format {
        Format::Json => lines.json().flatten_event(true).boxed(),
        Format::Text => {
            // The module of a line is shown only if debug lines are enabled at the start.
            let verbose = Some(LevelFilter::INFO) < Layer::<Registry>::max_level_hint(filter);
            lines
                .fmt_fields(EscapedFields)
                .with_ansi(io::stderr().is_terminal())
                .with_target(verbose)
                .boxed()
        }
    };
    tracing_subscriber::registry()
        .with(layer.with_filter(CurrentLevels))
        .try_init()?;
    panic::set_hook(Box::new(|info| log_panic(&info.to_string())));
    Ok(())
}

/// The message of a panic can contain text of a client. `RUST_BACKTRACE=1` adds the backtrace.
fn log_panic(info: &str) {
    let thread = thread::current();
    let backtrace = Backtrace::capture();
    let name = thread.name().unwrap_or("<unnamed>");
    let is_captured = backtrace.status() == BacktraceStatus::Captured;
    let backtrace = is_captured.then(|| backtrace.to_string());
    // Without a span, because the panic may have happened while a span was locked.
    tracing::error!(
        target: PANIC,
        parent: None,
        { backtrace = backtrace.as_deref() },
        "thread '{name}' {info}"
    );
}

/// Writes lines without the addresses and paths from config providers. Each call has a whole line.
struct Masked(Arc<Mask>, LogQueue);

impl MakeWriter<'_> for Masked {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        Self(Arc::clone(&self.0), self.1.clone())
    }
}

impl io::Write for Masked {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        self.1.write_all(self.0.apply(&text).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush()
    }
}

/// Writes the message and the fields of events and spans as usual, but without characters that
/// end a line or steer a terminal. JSON has its own escapes.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'writer>, fields: R) -> fmt::Result {
        DefaultFields::new().format_fields(Writer::new(&mut Escaping(writer)), fields)
    }
}

struct Escaping<'writer>(Writer<'writer>);

impl Write for Escaping<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|character| {
            // Unicode's separators of lines and paragraphs, and its changes of direction.
            let moves_text = matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
            if character.is_control() || moves_text {
                write!(self.0, "{}", character.escape_default())
            } else {
                self.0.write_char(character)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;

    use super::*;

    #[test]
    fn no_text_of_a_client_begins_a_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = tracing_subscriber::fmt()
            .fmt_fields(EscapedFields)
            .with_ansi(false)
            .with_writer(Arc::new(file.reopen().unwrap()))
            .finish();
        let id = "\u{e9}\n\r\u{1b}\u{2028}ERROR";
        tracing::subscriber::with_default(log, || {
            let _span = tracing::info_span!("connection", client = %id).entered();
            tracing::info!(member = %id, "{id} has joined");
        });
        let text = fs::read_to_string(file.path()).unwrap();
        let line = text.strip_suffix('\n').unwrap();
        assert!(!line.contains(['\n', '\r', '\u{1b}', '\u{2028}']), "{line}");
        assert_eq!(line.matches("\u{e9}\\n\\r").count(), 3, "{line}");
    }

    #[test]
    fn a_panic_is_one_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = tracing_subscriber::fmt()
            .fmt_fields(EscapedFields)
            .with_ansi(false)
            .with_writer(Arc::new(file.reopen().unwrap()))
            .finish();
        tracing::subscriber::with_default(log, || log_panic("panicked at a.rs:1:2:\nid\nINFO"));
        let text = fs::read_to_string(file.path()).unwrap();
        assert_eq!(text.lines().count(), 1, "{text}");
        assert!(text.contains(r" panicked at a.rs:1:2:\nid\nINFO"), "{text}");
    }
}
