//! The options that select events. An event must match each option that is given.

use jiff::Timestamp;
use odradek_protocol::ApiKey;

use super::{coverage::Question, event::Event};
use crate::{
    suggest,
    tools::group_admin::time::{parse_datetime, parse_duration},
};

#[derive(Debug, clap::Args)]
pub(super) struct Filter {
    /// From this time on, such as 2027-01-31, 2027-01-31T14:00 (UTC), or 2h for two hours ago.
    #[arg(long, value_name = "TIME", value_parser = time_ms)]
    since: Option<i64>,
    /// Before this time.
    #[arg(long, value_name = "TIME", value_parser = time_ms)]
    until: Option<i64>,
    /// Such as alice, User:alice or Group:ops. A * at the end matches any rest.
    #[arg(long)]
    principal: Option<String>,
    /// Such as orders or topic:orders. A * at the end matches any rest.
    #[arg(long)]
    resource: Option<String>,
    /// APIs such as `DeleteTopics`, or create, read, update and delete.
    #[arg(long, value_delimiter = ',', value_parser = operation)]
    operation: Vec<String>,
    /// These kinds of events.
    #[arg(long, value_delimiter = ',', ignore_case = true)]
    #[arg(value_parser = ["login", "change", "denial", "access", "lifecycle"])]
    kind: Vec<String>,
    /// These outcomes. A change with an unknown outcome may have been made.
    #[arg(long, value_delimiter = ',', ignore_case = true)]
    #[arg(value_parser = ["success", "failure", "denied", "unknown", "attempt"])]
    outcome: Vec<String>,
}

/// Stands for any name: in an ACL, an election of all partitions, or the count of a flood.
const ANY: &str = "*";

/// The broker cuts longer names.
const NAME_BYTES_MAX: usize = 255;

impl Filter {
    pub(super) fn question(&self) -> Question<'_> {
        Question {
            since: self.since,
            until: self.until,
            kinds: &self.kind,
            implied_kinds: self.implied_kinds(),
        }
    }

    /// The kinds that have the events of these options, without `--kind`.
    fn implied_kinds(&self) -> &'static [&'static str] {
        let has = |given: &[String], word| !given.is_empty() && is_among(given, word);
        let accesses = [
            "Produce",
            "Fetch",
            "ShareFetch",
            "OffsetCommit",
            "TxnOffsetCommit",
            "read",
        ];
        if has(&self.outcome, "denied") {
            &["denial"]
        } else if accesses.into_iter().any(|it| has(&self.operation, it)) {
            &["access"]
        } else if has(&self.operation, "Logon") {
            &["login"]
        } else {
            &[]
        }
    }

    pub(super) fn matches(&self, event: &Event) -> bool {
        let is_principal = |wanted: &str| {
            event
                .groups
                .iter()
                .chain([&event.principal])
                .any(|it| is_named(wanted, it))
                || event
                    .principal
                    .strip_prefix("User:")
                    .is_some_and(|it| is_named(wanted, it))
        };
        let has_name = |wanted: &str| {
            is_named(wanted, &event.resource)
                || is_named(wanted, &event.restored_from)
                || event.is_prefix && wanted.starts_with(&event.resource)
        };
        let is_resource = |wanted: &str| {
            has_name(wanted)
                || wanted.split_once(':').is_some_and(|(kind, name)| {
                    kind.eq_ignore_ascii_case(&event.resource_type) && has_name(name)
                })
        };
        // Earlier versions give a denial the activity of the missing right.
        let is_denied_deletion = event.kind == "denial" && event.operation.contains("Delete");
        self.since.is_none_or(|it| it <= event.time_ms)
            && self.until.is_none_or(|it| event.start_ms < it)
            && self.principal.as_deref().is_none_or(is_principal)
            && self.resource.as_deref().is_none_or(is_resource)
            && (is_among(&self.operation, &event.operation)
                || is_among(&self.operation, &event.activity)
                || is_denied_deletion && is_among(&self.operation, "delete"))
            && is_among(&self.kind, &event.kind)
            && is_among(&self.outcome, &event.outcome)
    }
}

/// A search for a mistyped operation would look like proof that nothing has happened.
fn operation(given: &str) -> Result<String, String> {
    let others = "create read update delete Logon Start Stop Reconfigure EventsLost AdminPort \
                  Console";
    let apis = ApiKey::ALL.iter().map(|it| it.name());
    let known: Vec<_> = apis.chain(others.split(' ')).collect();
    if known.iter().any(|it| it.eq_ignore_ascii_case(given)) {
        return Ok(given.to_owned());
    }
    Err(match suggest::nearest(given, known) {
        Some(nearest) => format!("there is no such operation; did you mean {nearest}?"),
        None => "expected an API such as DeleteTopics, or create, read, update or delete".into(),
    })
}

fn is_named(wanted: &str, name: &str) -> bool {
    let is_cut = NAME_BYTES_MAX - 4 < name.len() && wanted.starts_with(name);
    let prefix = wanted.strip_suffix('*');
    name == ANY || is_cut || prefix.map_or(wanted == name, |start| name.starts_with(start))
}

fn is_among(wanted: &[String], word: &str) -> bool {
    wanted.is_empty() || wanted.iter().any(|it| it.eq_ignore_ascii_case(word))
}

fn time_ms(text: &str) -> Result<i64, &'static str> {
    let ago = |it: std::time::Duration| Timestamp::now().as_millisecond() - it.as_millis() as i64;
    parse_datetime(&text.replacen(' ', "T", 1))
        .or_else(|_| parse_datetime(&format!("{text}T00:00")))
        .or_else(|_| parse_duration(text).map(ago))
        .map_err(|_| "expected a time such as 2027-01-31 or 2027-01-31T14:00, or an age such as 2h")
}
