//! The requests of the measurements. Most have one topic and one partition.
//!
//! **Invariant:** a request fails unless the broker has done its work, because a refusal is cheap.

use anyhow::ensure;

use super::wire::{Connection, Fields};

// The key and the version of each API.
const PRODUCE: (i16, i16) = (0, 3);
const FETCH: (i16, i16) = (1, 4);
const LIST_OFFSETS: (i16, i16) = (2, 1);
const OFFSET_COMMIT: (i16, i16) = (8, 2);
const FIND_COORDINATOR: (i16, i16) = (10, 1);
const JOIN_GROUP: (i16, i16) = (11, 2);
const HEARTBEAT: (i16, i16) = (12, 1);
const SYNC_GROUP: (i16, i16) = (14, 1);
const CREATE_TOPICS: (i16, i16) = (19, 2);
const INIT_PRODUCER_ID: (i16, i16) = (22, 1);
const ADD_PARTITIONS_TO_TXN: (i16, i16) = (24, 1);
const END_TXN: (i16, i16) = (26, 1);

/// No session and no transaction times out during a run.
const TIMEOUT_MS: i32 = 600_000;

/// The size of `throttle_time_ms`, with which most responses begin.
const THROTTLE_BYTES: usize = 4;

/// The size of the value of a small record.
pub(super) const RECORD_BYTES: usize = 1024;

/// The topic that every broker of a run has. It has one partition.
pub(super) const TOPIC: &str = "busy";

/// The key types of FindCoordinator.
#[derive(Debug, Clone, Copy)]
pub(super) enum Coordinator {
    Group = 0,
    Transaction = 1,
}

/// A transactional producer.
#[derive(Debug)]
pub(super) struct Producer {
    name: String,
    id: i64,
    epoch: i16,
    sequence: i32,
}

/// The only member of a group: group id, generation and member id, as its requests begin.
#[derive(Debug)]
pub(super) struct Member(Vec<u8>);

/// A batch of one record. The record of a `producer` belongs to its transaction.
pub(super) fn batch(value_bytes: usize, timestamp: i64, producer: Option<&Producer>) -> Vec<u8> {
    const TRANSACTIONAL: i16 = 0x10;
    // No attributes, both deltas are 0, and the key is null. No headers follow the value.
    let record = Fields(vec![0, 0, 0, 1])
        .varbytes(&vec![7; value_bytes])
        .raw(&[0]);
    let (attributes, id, epoch, sequence) = producer.map_or((0, -1, -1, -1), |it| {
        (TRANSACTIONAL, it.id, it.epoch, it.sequence)
    });
    let checked = Fields::default().i16(attributes).i32(0);
    let checked = checked.i64(timestamp).i64(timestamp);
    let checked = checked.i64(id).i16(epoch).i32(sequence);
    let Fields(checked) = checked.i32(1).varbytes(&record.0);
    // The leader epoch, the magic byte and the checksum.
    let body = Fields::default().i32(-1).raw(&[2]);
    let body = body.i32(crc32c::crc32c(&checked) as i32).raw(&checked);
    Fields::default().i64(0).bytes(&body.0).0
}

/// The size of [`Fields::partition`]. Responses repeat these fields before the error code.
fn partition_bytes(topic: &str) -> usize {
    4 + 2 + topic.len() + 4 + 4
}

impl Connection {
    /// Creates a topic with one replica, and waits until its last partition answers.
    pub(super) fn create_topic(
        &mut self,
        topic: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> anyhow::Result<()> {
        let request = Fields::request(CREATE_TOPICS).i32(1).string(topic);
        let request = request.i32(partitions).i16(1).i32(0);
        let mut request = request.i32(configs.len() as i32);
        for (key, value) in configs {
            request = request.string(key).string(value);
        }
        let error_at = THROTTLE_BYTES + 4 + 2 + topic.len();
        self.call(request.i32(TIMEOUT_MS).raw(&[0]), error_at)?;
        self.list_offset(topic, partitions - 1, -1).map(drop)
    }

    /// Creates topics of one partition in one request, and waits until each of them answers.
    pub(super) fn create_topics(&mut self, topics: &[String]) -> anyhow::Result<()> {
        let mut request = Fields::request(CREATE_TOPICS).i32(topics.len() as i32);
        for topic in topics {
            request = request.string(topic).i32(1).i16(1).i32(0).i32(0);
        }
        let error_at = THROTTLE_BYTES + 4 + 2 + topics.first().map_or(0, String::len);
        self.call(request.i32(TIMEOUT_MS).raw(&[0]), error_at)?;
        topics
            .iter()
            .try_for_each(|topic| self.list_offset(topic, 0, -1).map(drop))
    }

    /// Appends a batch with `acks=all`, and returns its offset.
    pub(super) fn produce(&mut self, topic: &str, index: i32, batch: &[u8]) -> anyhow::Result<i64> {
        let request = Fields::request(PRODUCE).i16(-1).i16(-1).i32(TIMEOUT_MS);
        let request = request.partition(topic, index).bytes(batch);
        self.call(request, partition_bytes(topic))?.i64()
    }

    /// Reads the batch at `offset` of partition 0, with `read_committed`.
    pub(super) fn fetch(&mut self, topic: &str, offset: i64) -> anyhow::Result<()> {
        // A consumer waits for one byte, and asks for at most one. So it gets exactly one batch.
        let request = Fields::request(FETCH).i32(-1).i32(TIMEOUT_MS);
        let request = request.i32(1).i32(1).raw(&[1]);
        let request = request.partition(topic, 0).i64(offset).i32(1);
        let mut response = self.call(request, THROTTLE_BYTES + partition_bytes(topic))?;
        let _watermarks = response.take(16)?;
        let aborted = response.i32()?.max(0);
        response.take(aborted as usize * 16)?;
        let has_batch = 0 < response.i32()? && response.i64()? == offset;
        ensure!(has_batch, "a fetch of {topic} did not get offset {offset}");
        Ok(())
    }

    /// The first offset at or after a time; the end of the log for -1.
    pub(super) fn list_offset(
        &mut self,
        topic: &str,
        index: i32,
        timestamp: i64,
    ) -> anyhow::Result<i64> {
        let request = Fields::request(LIST_OFFSETS).i32(-1);
        let request = request.partition(topic, index).i64(timestamp);
        let mut response = self.call(request, partition_bytes(topic))?;
        let _timestamp = response.i64()?;
        response.i64()
    }

    /// Makes the broker create the internal topic of a coordinator.
    pub(super) fn find_coordinator(&mut self, kind: Coordinator) -> anyhow::Result<()> {
        let request = Fields::request(FIND_COORDINATOR).string("any");
        self.call(request.raw(&[kind as u8]), THROTTLE_BYTES)?;
        Ok(())
    }

    /// Joins a new group, and completes its rebalance.
    pub(super) fn join(&mut self, group: &str) -> anyhow::Result<Member> {
        let subscription = Fields::default().i16(0).i32(1).string(TOPIC).i32(-1);
        let request = Fields::request(JOIN_GROUP).string(group);
        let request = request.i32(TIMEOUT_MS).i32(TIMEOUT_MS);
        let request = request.string("").string("consumer");
        let request = request.i32(1).string("range").bytes(&subscription.0);
        let mut response = self.call(request, THROTTLE_BYTES)?;
        let generation = response.i32()?;
        let _protocol = response.string()?;
        let leader = response.string()?;
        let member = Fields::default().string(group).i32(generation);
        let Fields(member) = member.string(leader);
        let assignment = Fields::default().i16(0).partition(TOPIC, 0).i32(-1);
        let request = Fields::request(SYNC_GROUP).raw(&member);
        let request = request.i32(1).string(leader).bytes(&assignment.0);
        self.call(request, THROTTLE_BYTES)?;
        Ok(Member(member))
    }

    pub(super) fn heartbeat(&mut self, member: &Member) -> anyhow::Result<()> {
        let request = Fields::request(HEARTBEAT).raw(&member.0);
        self.call(request, THROTTLE_BYTES).map(drop)
    }

    pub(super) fn commit_offset(&mut self, member: &Member, offset: i64) -> anyhow::Result<()> {
        let request = Fields::request(OFFSET_COMMIT).raw(&member.0).i64(-1);
        let request = request.partition(TOPIC, 0).i64(offset).string("");
        self.call(request, partition_bytes(TOPIC)).map(drop)
    }

    pub(super) fn init_producer(&mut self, name: &str) -> anyhow::Result<Producer> {
        let request = Fields::request(INIT_PRODUCER_ID).string(name);
        let mut response = self.call(request.i32(TIMEOUT_MS), THROTTLE_BYTES)?;
        Ok(Producer {
            name: name.to_owned(),
            id: response.i64()?,
            epoch: response.i16()?,
            sequence: 0,
        })
    }

    /// Begins a transaction with one record in [`TOPIC`].
    pub(super) fn begin_transaction(&mut self, producer: &mut Producer) -> anyhow::Result<()> {
        let request = producer.request(ADD_PARTITIONS_TO_TXN).partition(TOPIC, 0);
        self.call(request, THROTTLE_BYTES + partition_bytes(TOPIC))?;
        let request = Fields::request(PRODUCE).string(&producer.name);
        let request = request.i16(-1).i32(TIMEOUT_MS).partition(TOPIC, 0);
        // The broker forgets a producer whose last record is old.
        let now_ms = std::time::UNIX_EPOCH.elapsed()?.as_millis() as i64;
        let batch = batch(RECORD_BYTES, now_ms, Some(producer));
        self.call(request.bytes(&batch), partition_bytes(TOPIC))?;
        producer.sequence += 1;
        Ok(())
    }

    pub(super) fn commit(&mut self, producer: &Producer) -> anyhow::Result<()> {
        let request = producer.request(END_TXN).raw(&[1]);
        self.call(request, THROTTLE_BYTES).map(drop)
    }

    pub(super) fn abort(&mut self, producer: &Producer) -> anyhow::Result<()> {
        let request = producer.request(END_TXN).raw(&[0]);
        self.call(request, THROTTLE_BYTES).map(drop)
    }
}

impl Producer {
    fn request(&self, api: (i16, i16)) -> Fields {
        let request = Fields::request(api).string(&self.name);
        request.i64(self.id).i16(self.epoch)
    }
}
