//! Sends single Fetch requests to one broker, and checks each answer.

use std::{collections::BTreeSet, time::Duration};

use anyhow::Context;
use odradek_client::{Admin, ClientConfig, ErrorCode};
use odradek_protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};

use super::{
    answers::{self, Consumed, Question},
    run::{Run, now_ms, own_config},
    topics::Partition,
};

/// The last version that names topics.
const FETCH_VERSION: i16 = 12;

/// A reader then turns to another broker.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// Followers answer only a consumer with a rack. No broker has this one, so none sends it away.
const RACK: &str = "elsewhere";

/// The replicas from which a [`Source`] wants answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Replicas {
    Leaders,
    All,
    Standby,
}

/// The connection to one broker.
pub(super) struct Source {
    address: String,
    admin: Admin,
    /// A broker other than that of the address.
    broker: Option<i32>,
    replicas: Replicas,
}

impl Source {
    pub(super) fn new(mut config: ClientConfig, replicas: Replicas) -> Self {
        config.request_timeout = ANSWER_LIMIT;
        config.connect_timeout = ANSWER_LIMIT;
        Self {
            address: format!("{}", config.bootstrap_servers[0]),
            admin: Admin::beside_broker(config),
            broker: None,
            replicas,
        }
    }

    /// One source for each of these addresses.
    pub(super) fn each(servers: &str, replicas: Replicas) -> anyhow::Result<Vec<Self>> {
        let source = |address| Ok(Self::new(own_config(address)?, replicas));
        servers.split(',').map(source).collect()
    }

    /// One source for each of the first brokers, and for each later one that leads a partition.
    pub(super) fn with_added_brokers(run: &Run) -> anyhow::Result<Vec<Self>> {
        let mut sources = Self::each(&run.servers, Replicas::Leaders)?;
        let admin = Admin::new(own_config(&run.servers)?);
        let topics = run.runtime.block_on(admin.list_topics());
        let topics = topics.unwrap_or_default();
        let partitions = topics.values().flat_map(|it| it.partitions.values());
        let leaders: BTreeSet<_> = partitions.filter_map(|it| it.leader).collect();
        for &id in leaders.range(sources.len() as i32 + 1..) {
            let mut source = Self::new(own_config(&run.servers)?, Replicas::Leaders);
            source.address = format!("broker {id}");
            source.broker = Some(id);
            sources.push(source);
        }
        Ok(sources)
    }

    /// `None` if the broker does not answer.
    pub(super) fn fetch(&self, run: &Run, question: Question, bytes: i32) -> Option<PartitionData> {
        let partition = FetchPartition {
            partition: question.partition.index,
            fetch_offset: question.offset,
            partition_max_bytes: bytes,
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: question.partition.topic.name().to_owned(),
            partitions: vec![partition],
            ..Default::default()
        };
        let rack = (self.replicas == Replicas::All).then(|| RACK.to_owned());
        let request = FetchRequest {
            rack_id: rack.unwrap_or_default(),
            isolation_level: question.is_read_committed.into(),
            topics: vec![topic],
            ..Default::default()
        };
        let response = run.runtime.block_on(async {
            let connection = self.admin.connection(self.broker).await.ok()?;
            connection.call_up_to(FETCH_VERSION, &request).await.ok()
        });
        response?.responses.pop()?.partitions.pop()
    }

    /// Asks for the end of the log, because only an answer without an error has its start.
    pub(super) fn learn_start(
        &self,
        run: &Run,
        partition: Partition,
    ) -> anyhow::Result<Option<i64>> {
        let question = Question {
            partition,
            offset: run.ledger().log(partition).end,
            is_read_committed: false,
        };
        Ok(self.read(run, question, 1)?.map(|it| it.log_start_offset))
    }

    /// `None` if there is no answer with records.
    pub(super) fn read(
        &self,
        run: &Run,
        question: Question,
        bytes: i32,
    ) -> anyhow::Result<Option<Consumed>> {
        let partition = question.partition;
        let answer = self.fetch(run, question, bytes);
        let Some(answer) = answer.filter(|it| it.error_code == ErrorCode::None) else {
            return Ok(None);
        };
        let is_standby = self.replicas == Replicas::Standby;
        let kind = ["answers", "answers of the standby"][usize::from(is_standby)];
        run.count(kind, 1);
        let mut ledger = run.ledger();
        if ledger.is_at_risk(partition.topic) {
            return Ok(None);
        }
        let mut check = || -> anyhow::Result<_> {
            let consumed = answers::check(&mut ledger, question, &answer)?;
            if !is_standby {
                ledger.start_at(partition, answer.log_start_offset, now_ms())?;
            }
            if !is_standby && question.offset < consumed.next_offset {
                ledger.check_deletion(partition, question.offset, answer.high_watermark)?;
            }
            Ok(Some(consumed))
        };
        check().with_context(|| format!("{} answers {question:?}", self.address))
    }
}
