//! The keys whose meaning differs on a controller-only node (`process.roles=controller`).

use crate::{
    raw::{self, Entry, Origin},
    settings::Settings,
    table::split_list,
};

const ROLES: &str = "process.roles";

/// Kafka's `controller.properties` and `broker.properties` can run on one machine.
const ADMIN_LISTENER: &str = "127.0.0.1:9643";

pub(super) fn is_controller_only(settings: &Settings) -> bool {
    settings.text(ROLES).is_some_and(lacks_broker)
}

fn lacks_broker(roles: &str) -> bool {
    let has = |role: &str| split_list(roles).any(|it| it.eq_ignore_ascii_case(role));
    has("controller") && !has("broker")
}

/// Gives a controller-only node its own admin port. Its log directory is `metadata.log.dir` if that
/// is set, because it has no other logs.
pub(super) fn adapt(entries: &mut Vec<Entry>) {
    if !raw::last(entries, ROLES).is_some_and(|it| lacks_broker(&it.value)) {
        return;
    }
    if raw::last(entries, "admin.listener").is_none() {
        entries.push(Entry {
            key: "admin.listener".to_owned(),
            value: ADMIN_LISTENER.to_owned(),
            origin: Origin::Default,
        });
    }
    if let Some(folder) = raw::last(entries, "metadata.log.dir").filter(|it| !it.value.is_empty()) {
        let folder = Entry {
            key: "log.dirs".to_owned(),
            ..folder.clone()
        };
        entries.retain(|it| it.key != folder.key);
        entries.push(folder);
    }
}
