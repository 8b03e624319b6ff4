//! Reads one line of the audit log. Pure.

use jiff::Timestamp;
use serde_json::Value;

pub(super) enum Line<'a> {
    /// With its JSON.
    Event(Box<Event>, &'a str),
    Corrupt,
    /// `kubectl logs` also has the broker's other lines.
    Other,
}

/// The fields that are searched or shown. A missing text is empty.
#[derive(Debug)]
pub(super) struct Event {
    /// Incarnation and sequence number.
    pub(super) id: (String, i64),
    /// The number of the node's start.
    pub(super) start_number: Option<i64>,
    pub(super) change: String,
    pub(super) time_ms: i64,
    /// Earlier than the time, if the event stands for repeats.
    pub(super) start_ms: i64,
    pub(super) node: i64,
    pub(super) kind: String,
    pub(super) outcome: String,
    pub(super) principal: String,
    pub(super) groups: Vec<String>,
    address: String,
    pub(super) operation: String,
    /// Such as `Delete`.
    pub(super) activity: String,
    pub(super) resource_type: String,
    pub(super) resource: String,
    /// Whether the resource is the prefix of an ACL.
    pub(super) is_prefix: bool,
    /// The topic whose backup a restore reads.
    pub(super) restored_from: String,
    count: i64,
    pub(super) detail: String,
}

impl<'a> Line<'a> {
    pub(super) fn parse(line: &'a str) -> Self {
        let (prefix, json) = line.trim_end().split_at(line.find('{').unwrap_or(0));
        // A collector may put a time or a pod before the event. But in a line of the broker's
        // other log, JSON is the text of a client.
        if ["TRACE", "DEBUG", "INFO", "WARN", "ERROR"]
            .iter()
            .any(|it| prefix.contains(it))
        {
            return Self::Other;
        }
        match serde_json::from_str::<Value>(json)
            .ok()
            .and_then(|it| Event::of(&it))
        {
            Some(event) => Self::Event(Box::new(event), json),
            None if ["\"activity_id\"", "\"unmapped\""]
                .iter()
                .any(|it| json.contains(it)) =>
            {
                Self::Corrupt
            }
            None => Self::Other,
        }
    }
}

impl Event {
    pub(super) const TITLES: [&'static str; 8] = [
        "TIME",
        "NODE",
        "PRINCIPAL",
        "ADDRESS",
        "OPERATION",
        "RESOURCE",
        "OUTCOME",
        "COUNT",
    ];

    fn of(json: &Value) -> Option<Self> {
        let number = |path| json.pointer(path)?.as_i64();
        let found = |path| Some(json.pointer(path)?.as_str()?.to_owned());
        let text = |path| found(path).unwrap_or_default();
        let groups = json["actor"]["user"]["groups"]
            .as_array()
            .into_iter()
            .flatten();
        let kind = found("/unmapped/kind")?;
        let time_ms = number("/time")?;
        let details = [
            found("/auth_protocol"),
            found("/status_code"),
            found("/status_detail"),
            found("/actor/authorizations/0/policy/name").filter(|_| kind == "denial"),
            json.pointer("/resources/0/data").map(Value::to_string),
        ];
        Some(Self {
            id: (
                found("/unmapped/incarnation")?,
                number("/metadata/sequence")?,
            ),
            start_number: number("/unmapped/start_number"),
            change: text("/metadata/correlation_uid"),
            time_ms,
            start_ms: number("/start_time").unwrap_or(time_ms),
            node: number("/unmapped/node_id").unwrap_or(-1),
            kind,
            outcome: found("/unmapped/outcome")?,
            principal: text("/actor/user/name"),
            groups: groups
                .filter_map(|it| Some(it["name"].as_str()?.to_owned()))
                .collect(),
            address: text("/src_endpoint/ip"),
            operation: found("/api/operation").unwrap_or_else(|| text("/activity_name")),
            activity: text("/activity_name"),
            resource_type: text("/resources/0/type"),
            resource: text("/resources/0/name"),
            is_prefix: text("/resources/0/data/pattern") == "PREFIXED",
            restored_from: text("/resources/0/data/restored_from"),
            count: number("/count").unwrap_or(1),
            detail: details.into_iter().flatten().collect::<Vec<_>>().join(" "),
        })
    }

    /// One for each of the [`TITLES`](Self::TITLES).
    pub(super) fn cells(&self) -> Vec<String> {
        let resource = match &*self.resource_type {
            "" => String::new(),
            kind => format!("{}:{}", kind.to_lowercase(), self.resource),
        };
        let time = time(self.time_ms);
        let node = self.node.to_string();
        let count = self.count.to_string();
        [
            &time,
            &node,
            &self.principal,
            &self.address,
            &self.operation,
            &resource,
            &self.outcome,
            &count,
        ]
        .map(|it| escaped(if it.is_empty() { "-" } else { it }))
        .into()
    }
}

/// A client's text must not begin a row of its own, or control the terminal.
pub(super) fn escaped(text: &str) -> String {
    let mut shown = String::new();
    for it in text.chars() {
        match it {
            '"' | '\'' | '\\' => shown.push(it),
            _ => shown.extend(it.escape_debug()),
        }
    }
    shown
}

pub(super) fn time(time_ms: i64) -> String {
    let time = Timestamp::from_millisecond(time_ms);
    time.map_or_else(|_| time_ms.to_string(), |it| format!("{it:.3}"))
}
