//! Reads the logs of one cluster for an export: their offsets, leader epochs and committed records.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration, vec};

use odradek_client::{
    Admin, ClientConfig, Consumer, Error, ErrorCode, TopicPartition,
    admin::offsets::OffsetSpec,
    cluster::image::{Partition, Topic},
    consumer::{
        config::{ConsumerConfig, IsolationLevel, OffsetReset},
        record::ConsumerRecord,
    },
};
use odradek_protocol::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use tokio::time::Instant;

use crate::tools::mirror::MirrorFailure;

/// A range that ends with a transaction marker takes one empty poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// The logs of one cluster.
pub(super) struct Logs {
    pub(super) admin: Admin,
    pub(super) topics: BTreeMap<Arc<str>, Topic>,
    consumer: Consumer,
    timeout: Duration,
}

/// The committed records in a range of one partition.
pub(super) struct Reader<'a> {
    logs: &'a mut Logs,
    at: &'a TopicPartition,
    unread: Range<i64>,
    polled: vec::IntoIter<ConsumerRecord>,
}

impl Logs {
    pub(super) async fn open(client: ClientConfig) -> Result<Self, Error> {
        let admin = Admin::new(client.clone());
        Ok(Self {
            topics: admin.list_topics().await?,
            admin,
            timeout: client.api_timeout,
            consumer: Consumer::new(ConsumerConfig {
                offset_reset: OffsetReset::None,
                isolation: IsolationLevel::ReadCommitted,
                fetch_max_wait: POLL_TIMEOUT,
                allow_auto_create_topics: false,
                ..ConsumerConfig::new(client)
            }),
        })
    }

    /// From the log start to the high watermark.
    pub(super) async fn offsets(&self, at: &TopicPartition) -> Result<Range<i64>, Error> {
        let find = async |spec| {
            let mut found = self.admin.list_offsets(&[(at.clone(), spec)].into()).await;
            let offset = found.remove(at).transpose()?.and_then(|it| it.offset);
            offset.ok_or_else(|| Error::Incomplete(at.to_string()))
        };
        Ok(find(OffsetSpec::Earliest).await?..find(OffsetSpec::Latest).await?)
    }

    pub(super) fn read<'a>(
        &'a mut self,
        at: &'a TopicPartition,
        unread: Range<i64>,
    ) -> Result<Reader<'a>, Error> {
        if !unread.is_empty() {
            self.consumer.assign(std::slice::from_ref(at))?;
            self.consumer.seek(&at.topic, at.partition, unread.start)?;
        }
        Ok(Reader {
            logs: self,
            at,
            unread,
            polled: vec::IntoIter::default(),
        })
    }

    fn partition(&self, at: &TopicPartition) -> Option<&Partition> {
        self.topics.get(&at.topic)?.partitions.get(&at.partition)
    }

    /// The highest epoch of the log up to `leader_epoch`, and its end.
    async fn epoch_end(
        &self,
        at: &TopicPartition,
        leader_epoch: i32,
    ) -> Result<EpochEndOffset, Error> {
        let refused = |code| Error::Refused {
            what: "compare the leader epochs".to_owned(),
            code,
            message: None,
        };
        let leader = self.partition(at).and_then(|it| it.leader);
        let leader = leader.ok_or_else(|| refused(ErrorCode::LeaderNotAvailable))?;
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: vec![OffsetForLeaderTopic {
                topic: at.topic.to_string(),
                partitions: vec![OffsetForLeaderPartition {
                    partition: at.partition,
                    leader_epoch,
                    ..Default::default()
                }],
            }],
        };
        let response = self
            .admin
            .connection(Some(leader))
            .await?
            .call(&request)
            .await?;
        match response
            .topics
            .into_iter()
            .flat_map(|it| it.partitions)
            .next()
        {
            Some(found) if found.error_code.is_error() => Err(refused(found.error_code)),
            Some(found) => Ok(found),
            None => Err(Error::Incomplete(at.to_string())),
        }
    }
}

/// The offset up to which both logs are equal. It is below `copied_end` if an unclean election in
/// the source has replaced records that were already copied.
pub(super) async fn shared_end(
    source: &Logs,
    copy: &Logs,
    at: &TopicPartition,
    copied_end: i64,
) -> Result<i64, Error> {
    let current = |logs: &Logs| logs.partition(at)?.leader_epoch.map(|it| it.0);
    let mut epoch = current(source).min(current(copy));
    let mut end = copied_end;
    while let Some(asked) = epoch {
        let theirs = source.epoch_end(at, asked).await?;
        let ours = copy.epoch_end(at, asked).await?;
        let ends = [theirs.end_offset, ours.end_offset].into_iter();
        end = ends.filter(|it| 0 <= *it).fold(end, i64::min);
        let older = theirs.leader_epoch.min(ours.leader_epoch);
        epoch = (0..asked).contains(&older).then_some(older);
    }
    Ok(end)
}

impl Reader<'_> {
    pub(super) async fn next(&mut self) -> Result<Option<ConsumerRecord>, MirrorFailure> {
        let consumer = &mut self.logs.consumer;
        let mut moved_at = Instant::now();
        while self.polled.as_slice().is_empty() && !self.unread.is_empty() {
            self.polled = consumer.poll(POLL_TIMEOUT).await?.into_iter();
            let position = consumer.position(&self.at.topic, self.at.partition);
            if let Some(position) = position.filter(|it| self.unread.start < *it) {
                self.unread.start = position;
                moved_at = Instant::now();
            } else if self.logs.timeout < moved_at.elapsed() {
                return Err(MirrorFailure::Stopped(format!(
                    "no record arrives at offset {}, because a transaction is open or the leader \
                     is down; export again later",
                    self.unread.start
                )));
            }
        }
        Ok(self.polled.next().filter(|it| it.offset < self.unread.end))
    }
}
