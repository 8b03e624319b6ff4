//! The windows of quotas. The quotas themselves are metadata.

use super::{Key, POSITIVE, key};

/// See the module's documentation.
pub(super) const KEYS: &[Key] = &[
    key(
        "quota.window.num",
        POSITIVE,
        Some("11"),
        "A client that was idle may use the quota of this many windows at once.",
    ),
    key(
        "quota.window.size.seconds",
        POSITIVE,
        Some("1"),
        "The length of one quota window. It is also the longest delay that `request_percentage` or \
         `connection_creation_rate` can cause.",
    ),
    key(
        "controller.quota.window.num",
        POSITIVE,
        Some("11"),
        "Like `quota.window.num`, but for `controller_mutation_rate`.",
    ),
    key(
        "controller.quota.window.size.seconds",
        POSITIVE,
        Some("1"),
        "The length of one window of `controller_mutation_rate`.",
    ),
];
