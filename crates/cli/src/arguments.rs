//! Finds the tool on the command line, and accepts every option spelling that Kafka's tools accept.

use std::path::Path;

use crate::{
    suggest,
    tools::{Tool, help},
};

/// The length of a UUID in base64. Such an id may begin with a dash.
const ID_LEN: usize = 22;

/// The action that the command line requests.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// Run a tool.
    Tool(Invocation),
    /// List the tools.
    Help,
    /// Print the version.
    Version,
}

/// A tool and its arguments. The first argument is the tool's name, for messages.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Invocation {
    pub(crate) tool: Tool,
    pub(crate) arguments: Vec<String>,
}

/// No tool has that name.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnknownTool {
    #[error("{}", help::text())]
    None,
    #[error(
        "odradek: there is no tool \"{name}\"{}\n`odradek --help` lists the tools.",
        suggestion(name)
    )]
    Unknown { name: String },
}

fn suggestion(name: &str) -> String {
    match suggest::nearest(without_affixes(name), Tool::all_names()) {
        Some(nearest) => format!("; did you mean {nearest}?"),
        None => String::new(),
    }
}

/// The tool is the name under which the program was started, or else its first argument.
pub(crate) fn read(arguments: Vec<String>) -> Result<Request, UnknownTool> {
    let mut arguments = arguments.into_iter();
    let program = arguments.next().unwrap_or_default();
    let linked_as = Path::new(&program)
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let (tool, implied) = if let Some(found) = find(linked_as) {
        found
    } else {
        let name = arguments.next().ok_or(UnknownTool::None)?;
        match name.as_str() {
            "help" if 0 < arguments.len() => {
                let words = [program]
                    .into_iter()
                    .chain(arguments.filter(|it| it != "help"));
                return read(words.chain(["--help".to_owned()]).collect());
            }
            "--help" | "-h" | "help" => return Ok(Request::Help),
            "--version" | "-V" => return Ok(Request::Version),
            _ => find(&name).ok_or(UnknownTool::Unknown { name })?,
        }
    };
    let name = format!("kafka-{}", tool.name());
    // Kafka's storage tool has another parser, and a cluster id may begin with a dash.
    let mut follows_id_option = false;
    let arguments = arguments.map(|argument| {
        let is_id = follows_id_option && argument.len() == ID_LEN;
        follows_id_option = argument == "-d" || argument.ends_with("-id");
        if is_id || tool == Tool::Storage {
            argument
        } else {
            with_two_dashes(argument)
        }
    });
    Ok(Request::Tool(Invocation {
        tool,
        arguments: std::iter::once(name)
            .chain(implied)
            .chain(arguments)
            .collect(),
    }))
}

/// The tool, and the argument that the name of one of Confluent's consumers implies.
fn find(name: &str) -> Option<(Tool, Option<String>)> {
    let format = match without_affixes(name) {
        "avro-console-consumer" => "Avro",
        "protobuf-console-consumer" => "protobuf.Protobuf",
        "json-schema-console-consumer" => "json.JsonSchema",
        other => return Some((Tool::find(other)?, None)),
    };
    let formatter = format!("--formatter=io.confluent.kafka.formatter.{format}MessageFormatter");
    Some((Tool::ConsoleConsumer, Some(formatter)))
}

/// `kafka-topics.sh` and `kafka-topics` are both `topics`.
fn without_affixes(name: &str) -> &str {
    let name = name.strip_prefix("kafka-").unwrap_or(name);
    name.strip_suffix(".sh").unwrap_or(name)
}

/// Kafka's tools accept `-group` for `--group`.
fn with_two_dashes(argument: String) -> String {
    let mut characters = argument.chars();
    let has_one_dash = characters.next() == Some('-');
    let is_word = characters.next().is_some_and(char::is_alphabetic) && characters.next().is_some();
    if has_one_dash && is_word {
        format!("-{argument}")
    } else {
        argument
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(arguments: &[&str]) -> Result<Request, UnknownTool> {
        read(arguments.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn the_tool_is_the_programs_name_or_its_first_argument() {
        for arguments in [
            &["/usr/bin/odradek", "topics", "--list"][..],
            &["odradek", "kafka-topics.sh", "--list"],
            &["bin/kafka-topics.sh", "--list"],
            &["kafka-topics", "--list"],
        ] {
            let expected = Invocation {
                tool: Tool::Topics,
                arguments: ["kafka-topics", "--list"].map(str::to_owned).to_vec(),
            };
            assert_eq!(of(arguments), Ok(Request::Tool(expected)));
        }
    }

    #[test]
    fn a_name_that_no_tool_has_is_told_with_those_that_there_are() {
        let error = of(&["odradek", "topic"])
            .err()
            .map(|error| error.to_string());
        assert!(error.is_some_and(
            |text| text.contains("did you mean topics?") && text.contains("odradek --help")
        ));
        assert_eq!(of(&["odradek"]), Err(UnknownTool::None));
        assert_eq!(of(&["odradek", "--help"]), Ok(Request::Help));
        assert_eq!(of(&["odradek", "help", "help"]), Ok(Request::Help));
        let of_tool = of(&["odradek", "mirror", "promote", "--help"]);
        assert_eq!(of(&["odradek", "help", "mirror", "promote"]), of_tool);
        assert_eq!(of(&["odradek", "--version"]), Ok(Request::Version));
    }

    #[test]
    fn an_id_that_begins_with_a_dash_is_no_option() {
        let id = "-ynyMJgtSm6wutSGloF_lw";
        for option in [
            "-d",
            "--controller-directory-id",
            "-controller-directory-id",
        ] {
            let Ok(Request::Tool(found)) = of(&["kafka-metadata-quorum", option, id, "-dry-run"])
            else {
                panic!("{option} is refused");
            };
            assert_eq!(found.arguments[2..], [id, "--dry-run"]);
        }
    }

    #[test]
    fn long_options_may_have_one_dash() {
        let changed = |text: &str| with_two_dashes(text.to_owned());
        assert_eq!(changed("-group"), "--group");
        for same in ["--group", "-1", "-h", "group", "-", "--"] {
            assert_eq!(changed(same), same);
        }
    }
}
