//! The log levels of the process, which can change at run time.
//!
//! A logger is a crate or a module. Its name has dots in place of `::`, because Kafka's tool
//! refuses colons in keys. A logger without a level of its own has the level of its parent.

use std::{collections::BTreeMap, sync::LazyLock};

use parking_lot::{Mutex, RwLock};
use tracing::{Metadata, level_filters::LevelFilter, subscriber::Interest};
use tracing_subscriber::{
    filter::Targets,
    layer::{Context, Filter},
};

/// The parent of all loggers.
pub(crate) const ROOT: &str = "root";

/// The target of the line about a panic. It passes at every level.
pub(super) const PANIC: &str = "panic";

/// The target of the line about a changed level. It passes at every level.
pub(crate) const LEVEL_CHANGE: &str = "log_level";

/// These libraries are silent unless they have a level of their own. The consensus library reports
/// normal events, such as a stopped voter, as problems. The client of the bucket logs each repeated
/// request. The broker itself reports everything that an operator must know.
const LIBRARIES: [&str; 2] = ["openraft", "object_store"];

/// Our crates and the folders of the broker, with commas. `--log-filter` can name more.
const LOGGERS: &str = concat!(
    "root,odradek_broker,odradek_broker.api.sasl,",
    env!("ODRADEK_LOGGERS")
);

/// A global, as the subscriber of `tracing` is.
static LEVELS: LazyLock<RwLock<Levels>> = LazyLock::new(RwLock::default);

/// The current levels.
pub(crate) fn current() -> Levels {
    LEVELS.read().clone()
}

/// Changes the levels until the process ends. `change` must not log.
pub(crate) fn update(change: impl FnOnce(&mut Levels)) {
    // Otherwise the slower of two rebuilds could leave outdated decisions in the cache.
    static UPDATING: Mutex<()> = Mutex::new(());
    let _updating = UPDATING.lock();
    change(&mut LEVELS.write());
    tracing::callsite::rebuild_interest_cache();
}

/// The levels by the prefix of a target. The root has the empty prefix. `None` inherits.
#[derive(Debug, Clone)]
pub(crate) struct Levels(BTreeMap<String, Option<LevelFilter>>);

impl Default for Levels {
    fn default() -> Self {
        let mut levels = Self(BTreeMap::new());
        for logger in LOGGERS.split(',').chain(LIBRARIES) {
            levels.set(logger, None);
        }
        levels
    }
}

impl Levels {
    /// The levels of `--log-filter`.
    pub(super) fn new(filter: &Targets) -> Self {
        let mut levels = Self::default();
        levels.set(ROOT, filter.default_level());
        for (target, level) in filter {
            levels.set(target, Some(level));
        }
        levels
    }

    /// Sets or removes the logger's own level.
    pub(crate) fn set(&mut self, logger: &str, level: Option<LevelFilter>) {
        let silence = LIBRARIES.contains(&logger).then_some(LevelFilter::OFF);
        let prefix = if logger == ROOT { "" } else { logger };
        self.0.insert(prefix.replace('.', "::"), level.or(silence));
    }

    /// All loggers with their effective levels.
    pub(crate) fn loggers(&self) -> BTreeMap<String, LevelFilter> {
        let loggers = self.0.keys().map(|prefix| {
            let name = if prefix.is_empty() { ROOT } else { prefix };
            (name.replace("::", "."), self.of_target(prefix))
        });
        loggers.collect()
    }

    fn of_target(&self, target: &str) -> LevelFilter {
        if [PANIC, LEVEL_CHANGE].contains(&target) {
            return LevelFilter::INFO;
        }
        // The longest prefix sorts last.
        let mut levels = self.0.iter().rev();
        let nearest = levels.find_map(|(prefix, it)| it.filter(|_| target.starts_with(prefix)));
        nearest.unwrap_or(LevelFilter::OFF)
    }
}

/// Filters by the current levels. `tracing` caches the decision for each line of code, so a
/// disabled event takes no lock. Its own `reload` filter would lock at each entry into a span.
pub(super) struct CurrentLevels;

fn is_enabled(metadata: &Metadata<'_>) -> bool {
    *metadata.level() <= LEVELS.read().of_target(metadata.target())
}

impl<S> Filter<S> for CurrentLevels {
    fn enabled(&self, metadata: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        is_enabled(metadata)
    }

    fn callsite_enabled(&self, metadata: &'static Metadata<'static>) -> Interest {
        if is_enabled(metadata) {
            Interest::always()
        } else {
            Interest::never()
        }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        let highest = LEVELS.read().0.values().flatten().copied().max();
        highest.max(Some(LevelFilter::INFO))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn levels(filter: &str) -> Levels {
        Levels::new(&filter.parse().unwrap())
    }

    #[test]
    fn a_logger_without_a_level_follows_its_nearest_parent() {
        let mut levels = levels("warn,odradek_broker::api::fetch=trace");
        let logger = "odradek_broker.api.fetch";
        levels.set("odradek_broker", Some(LevelFilter::DEBUG));
        assert_eq!(levels.loggers()[logger], LevelFilter::TRACE);
        levels.set(logger, None);
        assert_eq!(levels.loggers()[logger], LevelFilter::DEBUG);
        assert_eq!(levels.of_target("odradek_storage::log"), LevelFilter::WARN);
    }

    #[test]
    fn libraries_are_logged_only_on_request_and_panics_always() {
        let retries = |filter| levels(filter).of_target("object_store::client::retry");
        assert_eq!(retries("debug"), LevelFilter::OFF);
        assert_eq!(retries("warn,object_store=info"), LevelFilter::INFO);
        assert!(LevelFilter::ERROR <= levels("off").of_target(PANIC));
    }

    #[test]
    fn the_folders_of_the_broker_and_the_released_names_are_loggers() {
        let loggers = levels("info").loggers();
        let of_broker = "api api.authorize api.sasl audit coordinator coordinator.transaction disk \
                         fetch liveness metadata mirror network status peer process.console \
                         quota relay replica replica.replication share telemetry tier";
        let of_broker = of_broker.split(' ').map(|it| format!("broker.{it}"));
        let crates = ["client", "connection", "console", "quorum", "storage"];
        for name in of_broker.chain(crates.map(String::from)) {
            assert!(loggers.contains_key(&format!("odradek_{name}")), "{name}");
        }
    }
}
