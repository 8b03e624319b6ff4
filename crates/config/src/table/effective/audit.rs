//! The keys of the audit log.

use super::{Key, Kind, key};

pub(super) const KEYS: &[Key] = &[
    key(
        "audit.output",
        Kind::Text,
        Some(""),
        "Odradek only: where the audit log goes: `stdout`, or a file in an existing directory. \
         Empty turns it off. In a container, `stdout` lasts only as long as the container, unless \
         a log collector runs.",
    ),
    key(
        "audit.events",
        Kind::ChoiceList(&["login", "change", "denial", "access"]),
        Some("login,change,denial"),
        "Odradek only: the kinds of events in the audit log. `access` adds reads and writes.",
    )
    .while_running(),
    key(
        "audit.failure",
        Kind::Choice(&["continue", "refuse-changes"]),
        Some("continue"),
        "Odradek only: with `refuse-changes`, an administrative change fails if its audit event \
         is not written within 5 s. Logins, produces and fetches never wait.",
    ),
    key(
        "audit.file.bytes",
        Kind::Long(65_536, i64::MAX),
        Some("104857600"),
        "Odradek only: the size at which the audit file is rotated.",
    ),
    key(
        "audit.file.count",
        Kind::Int(2, 10_000),
        Some("10"),
        "Odradek only: how many audit files are kept, including the present one.",
    ),
    key(
        "audit.merge.interval.ms",
        Kind::Int(1000, 86_400_000),
        Some("300000"),
        "Odradek only: how often the repeats of a login, a denial or an access are written as \
         one event with a count.",
    ),
];
