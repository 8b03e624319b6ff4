//! Reads the `leader.racks` of topics.

use std::collections::BTreeMap;

use odradek_client::{
    Admin, Error, ErrorCode,
    admin::configs::{ConfigDetail, ConfigResource},
};
use odradek_placement::LeaderRacks;

/// Keeps a request below about 0.5 MB.
const TOPICS_PER_REQUEST: usize = 2_000;

/// The errors for a topic that was just deleted, or whose configs the caller may not read.
const HIDDEN: [ErrorCode; 2] = [
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::TopicAuthorizationFailed,
];

/// The `leader.racks` of the pinned ones among these topics, which must be distinct. A topic counts
/// as not pinned if the caller lacks DescribeConfigs on it.
pub async fn leader_racks(
    admin: &Admin,
    topics: Vec<String>,
) -> Result<BTreeMap<String, String>, Error> {
    let topics: Vec<_> = topics.into_iter().map(ConfigResource::Topic).collect();
    let keys = [LeaderRacks::KEY.to_owned()];
    let mut pinned = BTreeMap::new();
    for some in topics.chunks(TOPICS_PER_REQUEST) {
        let described = admin.describe_config_keys(some, &keys, ConfigDetail::default());
        for (resource, configs) in described.await {
            let configs = match configs {
                Err(error) if error.code().is_some_and(|it| HIDDEN.contains(&it)) => continue,
                configs => configs?,
            };
            let config = configs.into_iter().find(|it| it.name == LeaderRacks::KEY);
            if let ConfigResource::Topic(name) = resource
                && let Some(racks) = config.and_then(|it| it.value)
                && !LeaderRacks::new(&racks).is_empty()
            {
                pinned.insert(name, racks);
            }
        }
    }
    Ok(pinned)
}
