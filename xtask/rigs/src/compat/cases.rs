//! The cases that every client runs, in the order of the table.
//!
//! The programs under `tests/compat` use the same names. The meaning of each case is written only
//! here, and becomes part of docs/reference/client-matrix.md.

/// One row of the table.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Case {
    pub(super) name: &'static str,
    /// The behaviour that a pass proves.
    pub(super) meaning: &'static str,
}

const fn case(name: &'static str, meaning: &'static str) -> Case {
    Case { name, meaning }
}

/// Every case.
pub(super) const CASES: &[Case] = &[
    case(
        "produce-none",
        "1 000 records into 3 partitions with acks=all, read back and compared",
    ),
    case("produce-gzip", "the same with gzip"),
    case("produce-snappy", "the same with snappy"),
    case("produce-lz4", "the same with lz4"),
    case("produce-zstd", "the same with zstd"),
    case("acks-0", "records sent without acknowledgement arrive"),
    case("acks-1", "records sent with acks=1 arrive"),
    case(
        "idempotent",
        "an idempotent producer's records arrive once and in order",
    ),
    case(
        "consume-from-beginning",
        "a consumer without offsets reads all records",
    ),
    case(
        "consume-from-timestamp",
        "a timestamp finds the first record at or after it",
    ),
    case("seek", "a consumer seeks backward and forward"),
    case(
        "large-message",
        "a record of 900 KB, below the broker's limit of 1 MiB",
    ),
    case("group-one-member", "one member gets all partitions"),
    case(
        "group-join-leave",
        "a second member joins and both get partitions; one leaves and the other gets all",
    ),
    case(
        "group-member-death",
        "a member dies; after its session timeout the other member gets all partitions",
    ),
    case(
        "group-cooperative",
        "incremental rebalancing: partitions move one by one",
    ),
    case(
        "group-static-member",
        "a member with an instance id gets its partitions back",
    ),
    case(
        "group-spare-member",
        "more members than partitions: the spare member waits, and later takes over",
    ),
    case(
        "commit-and-resume",
        "a second consumer continues at the offset that the first consumer committed",
    ),
    case(
        "commit-metadata",
        "the metadata of a committed offset is returned",
    ),
    case(
        "reset-earliest",
        "without a commit, earliest begins at the first record",
    ),
    case("reset-latest", "without a commit, latest begins at the end"),
    case(
        "offsets-admin",
        "groups are listed and described, offsets changed and deleted, a group deleted",
    ),
    case(
        "transaction-abort",
        "the second of three transactions is aborted, and read_committed skips it",
    ),
    case(
        "transaction-offsets",
        "an offset in a transaction is stored on commit, and discarded on abort",
    ),
    case(
        "transaction-fencing",
        "a second producer with the same transactional id fences the first producer and aborts its \
         transaction",
    ),
    case(
        "create-topic",
        "a topic is created with partitions and settings",
    ),
    case(
        "create-partitions",
        "partitions are added to a topic, and accept records",
    ),
    case("delete-topic", "a deleted topic is gone"),
    case(
        "delete-records",
        "records below an offset are gone, and the log begins there",
    ),
    case(
        "describe-configs",
        "the settings of a topic and of a broker are listed with their sources",
    ),
    case(
        "alter-configs",
        "all settings of a topic are replaced (the old API)",
    ),
    case(
        "incremental-alter-configs",
        "settings of a topic are set and unset one by one",
    ),
    case(
        "list-offsets",
        "first and last offset, and the offset of a timestamp",
    ),
    case(
        "describe-cluster",
        "the cluster's id, its nodes, its controller",
    ),
    case(
        "error-unknown-topic",
        "a missing topic is reported as unknown",
    ),
    case(
        "error-too-large-record",
        "a record above the topic's limit is refused as too large",
    ),
    case(
        "error-invalid-topic-name",
        "a topic name with a space is refused as invalid",
    ),
    case(
        "error-duplicate-topic",
        "a second topic with the same name is refused as a duplicate",
    ),
    case(
        "error-bad-partition-count",
        "a lower partition count is refused as invalid",
    ),
    case(
        "error-unknown-group",
        "deleting a missing group fails with a not-found error",
    ),
];

/// The cases that run with `group.protocol=consumer`.
pub(super) fn of_new_protocol() -> Vec<&'static Case> {
    const BEGINNINGS: [&str; 5] = [
        "group-",
        "commit-and-resume",
        "reset-",
        "offsets-admin",
        "transaction-offsets",
    ];
    let has_members = |case: &&Case| BEGINNINGS.iter().any(|it| case.name.starts_with(it));
    CASES
        .iter()
        .filter(has_members)
        .chain(NEW_PROTOCOL_ONLY)
        .collect()
}

const NEW_PROTOCOL_ONLY: &[Case] = &[
    case(
        "group-regex",
        "a regular expression finds only the matching topics, also a later one",
    ),
    case(
        "group-range",
        "the broker's assignor `range` gives each member adjacent partitions",
    ),
];

/// The cases of share groups. [`BEYOND_KAFKA`] comes last.
pub(super) fn of_share_groups() -> Vec<&'static Case> {
    SHARE.iter().chain(BEYOND_KAFKA).collect()
}

const SHARE: &[Case] = &[
    case(
        "share-verifiable",
        "Kafka's `VerifiableShareConsumer` acknowledges each record once, in its three modes",
    ),
    case(
        "share-acknowledge",
        "only a released record comes again, up to the delivery limit; then the lag is 0",
    ),
    case(
        "share-lock",
        "another member gets a record when its lock expires",
    ),
    case(
        "share-renew",
        "a member keeps a record for two lock durations by renewals",
    ),
    case(
        "share-read-committed",
        "records of aborted and open transactions are not delivered",
    ),
    case(
        "share-compacted",
        "all records that compaction has left are delivered",
    ),
];

/// The cases for features that the compared version of Apache Kafka lacks.
pub(super) const BEYOND_KAFKA: &[Case] = &[
    case(
        "share-dead-letters",
        "a rejected record and one at the delivery limit are copied, with headers",
    ),
    case(
        "share-backoff",
        "a record waits after a release, and twice as long after an expired lock; others pass it",
    ),
    case(
        "share-delay",
        "no record comes before its timestamp plus the group's delay",
    ),
];

/// The cases with these names, in the order of the table. All cases if `names` is empty.
///
/// # Errors
///
/// Names the first unknown case.
pub(super) fn named(names: &[String]) -> anyhow::Result<Vec<&'static Case>> {
    if let Some(unknown) = names
        .iter()
        .find(|name| CASES.iter().all(|case| case.name != **name))
    {
        anyhow::bail!("{unknown} is not a case; xtask/rigs/src/compat/cases.rs lists the cases");
    }
    let wanted = |case: &&Case| names.is_empty() || names.iter().any(|name| name == case.name);
    Ok(CASES.iter().filter(wanted).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases_come_in_the_order_of_the_table() {
        let names = ["seek".to_owned(), "acks-0".to_owned()];
        let found: Vec<_> = named(&names)
            .unwrap_or_default()
            .iter()
            .map(|case| case.name)
            .collect();
        assert_eq!(found, ["acks-0", "seek"]);
        assert!(named(&["sek".to_owned()]).is_err());
        assert_eq!(named(&[]).unwrap_or_default().len(), CASES.len());
    }
}
