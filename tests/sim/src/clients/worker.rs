//! A share consumer's session with the leader of one of its partitions. It accepts most records,
//! and releases, rejects or abandons the others.
//!
//! An isolated leader may deliver finished records (docs/queues.md), so requests go only to the
//! leader in the newest metadata.

use bytes::Bytes;
use odradek_protocol::{
    Records,
    messages::{
        share_acknowledge::{
            AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
        },
        share_fetch::{FetchPartition, FetchTopic, PartitionData, ShareFetchRequest},
    },
    records::Batches,
};
use uuid::Uuid;

use super::{
    Client, World, decode, encode, reader,
    share_member::{GROUP, member_id},
};
use crate::{
    faults::Event,
    history::PartitionIncarnation,
    invariants::queue::{AcknowledgeType, DELIVERIES_MAX, Delivery, TOPIC},
};

const VERSION: i16 = 2;

/// One offset in this many is released at each delivery.
const POISON_INTERVAL: i64 = 101;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Worker {
    number: usize,
    partition: i32,
    /// The epoch of the next request; 0 opens a session.
    session_epoch: i32,
    /// The acknowledgements of the unanswered request, or else of the next one.
    verdicts: Vec<(Delivery, AcknowledgeType)>,
    asked: Option<Asked>,
    destination: Option<usize>,
}

#[derive(Debug, Clone, Copy)]
enum Asked {
    Fetch {
        place: PartitionIncarnation,
        sent_ms: u64,
    },
    Acknowledge,
}

impl Worker {
    pub(crate) fn new(number: usize) -> Self {
        Self {
            number,
            ..Self::default()
        }
    }

    fn end_session(&mut self) {
        self.session_epoch = 0;
        self.verdicts.clear();
    }

    /// Stays with a partition for some requests, because a change ends the session. A new session
    /// gets no last attempts, so it stays longer after the faults.
    fn choose_place(&mut self, world: &mut World) -> Option<PartitionIncarnation> {
        let assigned = &world.queue.assignments[self.number];
        let requests = if world.is_healing { 200 } else { 20 };
        if !assigned.contains(&self.partition) || world.random.u32(..requests) == 0 {
            let next = *world.random.choice(assigned)?;
            if std::mem::replace(&mut self.partition, next) != next {
                self.end_session();
            }
        }
        let mut places = world.history.places().into_iter();
        places.find(|it| (it.topic, it.partition) == (TOPIC, self.partition))
    }

    fn acknowledgements(&self, world: &mut World) -> Vec<AcknowledgementBatch> {
        for &(delivery, verdict) in &self.verdicts {
            world.queue.note_sent(delivery, verdict);
        }
        let runs = self
            .verdicts
            .chunk_by(|one, next| one.0.offset + 1 == next.0.offset);
        let batches = runs.map(|run| AcknowledgementBatch {
            first_offset: run[0].0.offset,
            last_offset: run[run.len() - 1].0.offset,
            acknowledge_types: run.iter().map(|it| it.1 as i8).collect(),
        });
        batches.collect()
    }

    fn fetch(&self, topic_id: Uuid, world: &mut World) -> Bytes {
        let partitions = vec![FetchPartition {
            partition_index: self.partition,
            acknowledgement_batches: self.acknowledgements(world),
        }];
        let request = ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(member_id(self.number)),
            share_session_epoch: self.session_epoch,
            max_wait_ms: world.random.i32(0..50),
            min_bytes: 1,
            max_records: world.random.i32(1..100),
            share_acquire_mode: world.random.i8(0..=1),
            topics: vec![FetchTopic {
                topic_id,
                partitions,
            }],
            ..Default::default()
        };
        encode(&request, VERSION)
    }

    fn acknowledge(&self, topic_id: Uuid, world: &mut World) -> Bytes {
        let partitions = vec![AcknowledgePartition {
            partition_index: self.partition,
            acknowledgement_batches: self.acknowledgements(world),
        }];
        let request = ShareAcknowledgeRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(member_id(self.number)),
            share_session_epoch: self.session_epoch,
            is_renew_ack: false,
            topics: vec![AcknowledgeTopic {
                topic_id,
                partitions,
            }],
        };
        encode(&request, VERSION)
    }

    /// Ends a request that the session has taken.
    fn settle(&mut self, is_confirmed: bool, world: &mut World) {
        self.session_epoch += 1;
        let verdicts = std::mem::take(&mut self.verdicts);
        if is_confirmed && !verdicts.is_empty() {
            world.count(Event::Acknowledgement);
            for (delivery, verdict) in verdicts {
                world.queue.note_confirmed(delivery, verdict, world.now_ms);
            }
        }
    }

    fn take_records(
        &mut self,
        place: PartitionIncarnation,
        data: &PartitionData,
        sent_ms: u64,
        world: &mut World,
    ) -> Result<(), String> {
        let mut batches = Vec::new();
        let mut is_damaged = false;
        if let Records::Inline(records) = &data.records {
            let sound = world.damage.sound_part(world.asked, records);
            is_damaged = sound.len() < records.len();
            for batch in Batches::new(sound) {
                let batch = batch.map_err(|error| format!("read a batch: {error}"))?;
                reader::note_batch(place, &batch, world)?;
                batches.push(batch.header().base_offset..batch.header().next_offset());
            }
        }
        for range in &data.acquired_records {
            for offset in range.first_offset..=range.last_offset {
                let delivery = Delivery {
                    partition: place.partition,
                    offset,
                    count: range.delivery_count,
                };
                world.queue.check(delivery, sent_ms)?;
                if delivery.count == DELIVERIES_MAX {
                    world.count(Event::LastDelivery);
                    if 1 < data.acquired_records.len() || range.first_offset < range.last_offset {
                        return Err(format!("the last attempt {delivery:?} is not alone"));
                    }
                }
                let verdict = if batches.iter().any(|it| it.contains(&offset)) {
                    any_verdict(offset, world)
                } else if is_damaged {
                    Some(AcknowledgeType::Release)
                } else {
                    return Err(format!("the response lacks the batch of {delivery:?}"));
                };
                self.verdicts.extend(verdict.map(|it| (delivery, it)));
            }
        }
        Ok(())
    }
}

/// `None` leaves the record locked.
fn any_verdict(offset: i64, world: &mut World) -> Option<AcknowledgeType> {
    match world.random.u32(..100) {
        _ if offset % POISON_INTERVAL == 0 => Some(AcknowledgeType::Release),
        0 if !world.is_healing => None,
        1..3 => Some(AcknowledgeType::Reject),
        3..8 => Some(AcknowledgeType::Release),
        _ => Some(AcknowledgeType::Accept),
    }
}

impl Client for Worker {
    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        // Records that have failed often come one by one.
        let is_in_a_hurry = world.unread.is_some() || self.verdicts.iter().any(|it| 2 < it.0.count);
        let pause_ms = if is_in_a_hurry { 5 } else { 80 };
        if self.asked.is_some() || world.random.u32(..pause_ms) > 0 {
            return None;
        }
        let place = self.choose_place(world)?;
        let topic = world.history.name(place);
        let leader = world.leader_of(topic, place.partition)?;
        if leader != world.asked {
            self.destination = Some(leader);
            return None;
        }
        let topic_id = world.metadata.topic(topic)?.id;
        let sent_ms = world.now_ms;
        if !self.verdicts.is_empty() && world.random.u32(..3) == 0 {
            self.asked = Some(Asked::Acknowledge);
            return Some(self.acknowledge(topic_id, world));
        }
        self.asked = Some(Asked::Fetch { place, sent_ms });
        Some(self.fetch(topic_id, world))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        match self.asked.take().ok_or("nothing was asked")? {
            Asked::Fetch { place, sent_ms } => {
                let response = decode::<ShareFetchRequest>(answer, VERSION)?;
                if response.error_code.is_error() {
                    self.end_session();
                } else {
                    let data = &response.responses[0].partitions[0];
                    self.settle(!data.acknowledge_error_code.is_error(), world);
                    self.take_records(place, data, sent_ms, world)?;
                }
            }
            Asked::Acknowledge => {
                let response = decode::<ShareAcknowledgeRequest>(answer, VERSION)?;
                if response.error_code.is_error() {
                    self.end_session();
                } else {
                    let data = &response.responses[0].partitions[0];
                    self.settle(!data.error_code.is_error(), world);
                }
            }
        }
        Ok(())
    }

    fn lose_connection(&mut self, world: &mut World) {
        if let Some(Asked::Fetch { place, .. }) = self.asked.take() {
            world.queue.note_lost_fetch(place.partition, world.now_ms);
        }
        self.end_session();
    }

    fn destination(&mut self) -> Option<usize> {
        self.destination.take()
    }
}
