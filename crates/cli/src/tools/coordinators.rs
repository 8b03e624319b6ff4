//! Whether a list from all coordinators is complete. No broker lists the groups or the transactions
//! of an offline partition.

use odradek_client::{Admin, Error, ErrorCode};

/// Fails if a partition of `__consumer_offsets` is offline.
pub(super) async fn check_group_coordinators(admin: &Admin) -> Result<(), Error> {
    check(admin, "__consumer_offsets", "groups").await
}

/// Fails if a partition of `__transaction_state` is offline.
pub(super) async fn check_transaction_coordinators(admin: &Admin) -> Result<(), Error> {
    check(admin, "__transaction_state", "transactions").await
}

async fn check(admin: &Admin, topic: &str, content: &str) -> Result<(), Error> {
    let described = admin.describe_topics(&[topic.to_owned()]).await?;
    let topics = described.into_iter().filter_map(|it| it.1.ok());
    let mut partitions = topics.flat_map(|it| it.partitions.into_values());
    match partitions.find(|it| it.leader.is_none()) {
        None => Ok(()),
        Some(offline) => Err(Error::Refused {
            what: format!("list all {content}"),
            code: ErrorCode::CoordinatorNotAvailable,
            message: Some(format!(
                "{topic}-{} is offline, so its {content} are unknown.",
                offline.index
            )),
        }),
    }
}
