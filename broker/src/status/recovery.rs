//! `/v1/brokers/{id}/recovery`: how many bytes the replicas on a broker still have to copy.
//!
//! It compares the log sizes on the leaders and on the broker. It does so twice, to measure the
//! speed.

use std::{collections::BTreeMap, time::Duration};

use odradek_admin_api::duty::BrokerRecovery;
use odradek_connection::CallError;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId, TopicPartition,
    messages::{
        describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest},
        peer_hello,
    },
};
use tokio::time::{Instant, sleep};

use crate::peer::{
    dial::{DialError, Dialler},
    directory,
};

/// The time between the two measurements.
const LOOKS_APART: Duration = Duration::from_secs(1);

/// How long a broker may take to report the sizes of its logs.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// Why the size of logs is unknown.
#[derive(Debug, thiserror::Error)]
enum Unknown {
    #[error("broker {0} is not available")]
    Away(BrokerId),
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error(transparent)]
    Call(#[from] CallError),
}

/// `None` if there is no such broker. `listener` is the one on which brokers reach each other.
pub(super) async fn of(
    id: BrokerId,
    image: &MetadataImage,
    dialler: &Dialler,
    listener: &str,
) -> Option<BrokerRecovery> {
    image.brokers.get(&id)?;
    let behind = behind(id, image);
    let mut recovery = BrokerRecovery {
        id: id.0,
        is_done: behind.is_empty(),
        partitions_behind: behind.values().map(Vec::len).sum(),
        ..Default::default()
    };
    if recovery.is_done {
        recovery.bytes_behind = Some(0);
        return Some(recovery);
    }
    let sizes = Sizes {
        image,
        dialler,
        listener,
    };
    let began = Instant::now();
    let first = sizes.lacking(id, &behind).await;
    sleep(LOOKS_APART).await;
    let second = sizes.lacking(id, &behind).await;
    let (first, second) = match (first, second) {
        (Ok(first), Ok(second)) => (first, second),
        (Err(error), _) | (_, Err(error)) => {
            tracing::debug!(%error, "could not compare the sizes of logs");
            return Some(recovery);
        }
    };
    recovery.bytes_behind = Some(second);
    let pace = pace(first.saturating_sub(second), began.elapsed());
    recovery.bytes_per_second = Some(pace);
    recovery.seconds_left = second.div_ceil(pace.max(1)).into();
    if pace == 0 && second != 0 {
        recovery.seconds_left = None;
    }
    Some(recovery)
}

/// Bytes per second.
fn pace(bytes: u64, took: Duration) -> u64 {
    (bytes as f64 / took.as_secs_f64()) as u64
}

/// The partitions whose replica on the broker is not in sync, by leader.
fn behind(id: BrokerId, image: &MetadataImage) -> BTreeMap<Option<BrokerId>, Vec<TopicPartition>> {
    let mut behind = BTreeMap::<_, Vec<_>>::new();
    for topic in image.topics.iter() {
        for (index, partition) in (0..).zip(&topic.partitions) {
            if partition.replicas.contains(&id) && !partition.isr.contains(&id) {
                let name = TopicPartition::new(&*topic.name, index);
                behind.entry(partition.leader).or_default().push(name);
            }
        }
    }
    behind
}

/// Asks brokers for the sizes of their logs.
struct Sizes<'a> {
    image: &'a MetadataImage,
    dialler: &'a Dialler,
    listener: &'a str,
}

impl Sizes<'_> {
    /// The bytes that the leaders have and the broker lacks. Partitions without a leader do not
    /// count.
    async fn lacking(
        &self,
        id: BrokerId,
        behind: &BTreeMap<Option<BrokerId>, Vec<TopicPartition>>,
    ) -> Result<u64, Unknown> {
        let led = behind
            .iter()
            .filter_map(|(leader, names)| Some(((*leader)?, names)));
        let led: Vec<_> = led.collect();
        let names = led.iter().flat_map(|(_, names)| names.iter().cloned());
        let own = self.on(id, &names.collect::<Vec<_>>()).await?;
        let mut lacking = 0;
        for (leader, names) in led {
            for (name, size) in self.on(leader, names).await? {
                lacking += size.saturating_sub(own.get(&name).copied().unwrap_or(0));
            }
        }
        Ok(lacking)
    }

    /// The sizes of these logs on a broker. Logs that the broker does not have are left out.
    async fn on(
        &self,
        id: BrokerId,
        names: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, u64>, Unknown> {
        let broker = self.image.brokers.get(&id);
        let address = broker.and_then(|broker| directory::address_of(broker, self.listener));
        let address = address.ok_or(Unknown::Away(id))?;
        let dialled = self
            .dialler
            .dial(Some(id), &address, peer_hello::PROBE, ANSWER_TIME_MAX);
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        for TopicPartition { topic, partition } in names {
            topics.entry(topic).or_default().push(*partition);
        }
        let topics = topics
            .into_iter()
            .map(|(topic, partitions)| DescribableLogDirTopic {
                topic: topic.to_string(),
                partitions,
            });
        let request = DescribeLogDirsRequest {
            topics: Some(topics.collect()),
            with_load: false,
        };
        let answer = dialled.await?.connection.call(&request).await?;
        let topics = answer.results.into_iter().flat_map(|result| result.topics);
        let sizes = topics.flat_map(|topic| {
            let partitions = topic.partitions.into_iter();
            partitions.map(move |partition| {
                let size = u64::try_from(partition.partition_size).unwrap_or(0);
                let name = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                (name, size)
            })
        });
        Ok(sizes.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pace_is_in_bytes_per_second() {
        let second = Duration::from_secs(1);
        assert_eq!(pace(200, second * 2), 100);
        assert_eq!(pace(0, second), 0);
    }
}
