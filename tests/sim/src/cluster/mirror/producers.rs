//! The producers of the application: an idempotent one that often starts anew, and a transactional
//! one of each protocol. They note each acknowledged record in the lineage of its partition.

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use futures_util::future::try_join3;
use odradek_metadata::mirror::TopicState;
use odradek_protocol::{
    ErrorCode,
    messages::{
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        end_txn::EndTxnRequest,
        init_producer_id::InitProducerIdRequest,
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    },
    records::BatchBuilder,
};

use super::{
    caller::{Caller, To},
    sites::Site,
    topics::{self, ACCOUNTS, PARTITIONS},
};
use crate::{
    faults::Event,
    host::EPOCH_MS,
    invariants::lineage::{Lineage, Write},
};

/// `transaction.timeout.ms`, and the timeout of a produce request.
const TIMEOUT_MS: i32 = 2500;

/// The transactional id that uses the protocol of KIP-890, and the other one.
const NEWER: char = 'a';
const OLDER: char = 'b';

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Producers {
    /// By place.
    pub(super) lineages: RefCell<[Lineage; PARTITIONS.len()]>,
    /// By place: the end of the records that the present cluster has acknowledged.
    pub(super) ends: [Cell<i64>; PARTITIONS.len()],
    /// The transactions that the present cluster has committed.
    pub(super) commits: Cell<usize>,
    pub(super) are_closing: Cell<bool>,
    records: Cell<u64>,
}

/// A producer with one id.
#[derive(Debug)]
pub(super) struct Session<'a> {
    caller: Caller<'a>,
    transactional_id: Option<char>,
    id: i64,
    epoch: i16,
    sequences: [i32; PARTITIONS.len()],
}

impl Producers {
    /// Gets producer ids in a cluster before its first mirror. The source has the same ids.
    pub(super) async fn take_early_ids(site: Site<'_>) -> Result<Session<'_>, String> {
        let open = |id| Session::open(site, id);
        Ok(try_join3(open(None), open(Some(NEWER)), open(Some(OLDER)))
            .await?
            .0)
    }

    /// Writes until the producers have closed. Dropping the future kills them.
    pub(super) async fn run<'a>(
        &self,
        site: Site<'a>,
        early: Option<Session<'a>>,
    ) -> Result<(), String> {
        self.are_closing.set(false);
        self.commits.set(0);
        for end in &self.ends {
            end.set(0);
        }
        let newer = self.transact(site, NEWER);
        let older = self.transact(site, OLDER);
        try_join3(self.append(site, early), newer, older)
            .await
            .map(drop)
    }

    /// Pauses, also for as long as the cluster is fenced. Returns `false` if it is time to close.
    async fn goes_on(&self, site: Site<'_>, was_refused: bool) -> bool {
        loop {
            site.sites.sleep(10..150).await;
            if self.are_closing.get() {
                return false;
            }
            if !was_refused || topics::are_all(site, TopicState::Writable) {
                return true;
            }
        }
    }

    async fn append<'a>(
        &self,
        site: Site<'a>,
        mut kept: Option<Session<'a>>,
    ) -> Result<(), String> {
        let mut was_refused = false;
        let mut place = 0;
        while self.goes_on(site, was_refused).await {
            let mut session = match kept.take() {
                Some(session) => session,
                None => Session::open(site, None).await?,
            };
            let written = self.write(&mut session, place).await;
            was_refused = written.is_err();
            match written {
                Ok(writes) => self.note(writes, Some(true)),
                Err(ErrorCode::PolicyViolation) => continue,
                Err(code) => {
                    let id = session.id;
                    let partition = PARTITIONS[place];
                    return Err(format!("the producer {id} gets {code} from {partition:?}"));
                }
            }
            // A broker knows the last five batches of a producer. A first one is often among them.
            kept = (!site.sites.one_in(8)).then_some(session);
            place = (place + 1) % PARTITIONS.len();
        }
        Ok(())
    }

    async fn transact(&self, site: Site<'_>, id: char) -> Result<(), String> {
        let mut session = Session::open(site, Some(id)).await?;
        let mut was_refused = false;
        while self.goes_on(site, was_refused).await {
            was_refused = self.transaction(&mut session).await.is_err();
            if was_refused {
                // This aborts the transaction.
                session = Session::open(site, Some(id)).await?;
            }
        }
        Ok(())
    }

    async fn transaction(&self, session: &mut Session<'_>) -> Result<(), ErrorCode> {
        let sites = session.caller.site.sites;
        let mut writes = Vec::new();
        for (place, (topic, ..)) in PARTITIONS.into_iter().enumerate() {
            if topic == ACCOUNTS || sites.one_in(2) {
                session.add(place).await?;
                writes.extend(self.write(session, place).await?);
            }
        }
        // So a pause or a promotion usually finds a transaction open.
        sites.sleep(0..400).await;
        let is_commit = sites.one_in(2);
        session.end(is_commit).await?;
        self.note(writes, Some(is_commit));
        self.commits.update(|it| it + usize::from(is_commit));
        sites.count(if is_commit {
            Event::Commit
        } else {
            Event::Abort
        });
        Ok(())
    }

    /// Writes one batch, and returns its records with their place.
    async fn write(
        &self,
        session: &mut Session<'_>,
        place: usize,
    ) -> Result<Vec<(usize, Write)>, ErrorCode> {
        let sites = session.caller.site.sites;
        let record = |_| {
            self.records.update(|it| it + 1);
            let value = Bytes::from(self.records.get().to_string());
            if PARTITIONS[place].0 != ACCOUNTS {
                return (value.clone(), Some(value));
            }
            // The keys in use change with time, so the last record of each key stays the last one.
            let key = sites.now_ms() / 400 + sites.draw(0..3);
            (key.to_string().into(), (!sites.one_in(4)).then_some(value))
        };
        let records: Vec<_> = (0..sites.draw(1..4)).map(record).collect();
        let first = session.produce(place, &records).await?;
        self.ends[place].update(|it| it.max(first + records.len() as i64));
        let write = |(offset, (key, value))| {
            (
                place,
                Write {
                    offset,
                    key,
                    value,
                    is_visible: None,
                },
            )
        };
        let writes: Vec<_> = (first..).zip(records).map(write).collect();
        self.note(writes.clone(), None);
        Ok(writes)
    }

    fn note(&self, writes: Vec<(usize, Write)>, is_visible: Option<bool>) {
        for (place, write) in writes {
            self.lineages.borrow_mut()[place].acknowledge(Write {
                is_visible,
                ..write
            });
        }
    }
}

impl<'a> Session<'a> {
    pub(super) async fn open(
        site: Site<'a>,
        transactional_id: Option<char>,
    ) -> Result<Self, String> {
        let request = InitProducerIdRequest {
            transactional_id: transactional_id.map(String::from),
            transaction_timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        let mut caller = Caller::new(site);
        let to = transactional_id.map_or(To::Any, To::Transaction);
        let given = caller.insist(to, &request, 4, |it| it.error_code).await;
        let given = given.map_err(|code| format!("InitProducerId fails: {code}"))?;
        Ok(Self {
            caller,
            transactional_id,
            id: given.producer_id,
            epoch: given.producer_epoch,
            sequences: Default::default(),
        })
    }

    /// Returns the offset of the first record.
    pub(super) async fn produce(
        &mut self,
        place: usize,
        records: &[(Bytes, Option<Bytes>)],
    ) -> Result<i64, ErrorCode> {
        let (topic, index, _) = PARTITIONS[place];
        let timestamp = EPOCH_MS + self.caller.site.sites.now_ms() as i64;
        let mut batch = BatchBuilder::new().producer(self.id, self.epoch, self.sequences[place]);
        if self.transactional_id.is_some() {
            batch = batch.transactional();
        }
        for (key, value) in records {
            batch = batch.record(timestamp, Some(key), value.as_deref());
        }
        let request = ProduceRequest {
            transactional_id: self.transactional_id.map(String::from),
            acks: -1,
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: topic.to_owned(),
                partition_data: vec![PartitionProduceData {
                    index,
                    records: Some(batch.build().to_bytes()),
                }],
                ..Default::default()
            }],
        };
        let version = if self.transactional_id == Some(NEWER) {
            12
        } else {
            11
        };
        let sent = self
            .caller
            .insist(To::Leader(topic, index), &request, version, |it| {
                it.responses[0].partition_responses[0].error_code
            });
        let first = sent.await?.responses[0].partition_responses[0].base_offset;
        self.sequences[place] += records.len() as i32;
        Ok(first)
    }

    async fn add(&mut self, place: usize) -> Result<(), ErrorCode> {
        if self.transactional_id != Some(OLDER) {
            return Ok(());
        }
        let (topic, index, _) = PARTITIONS[place];
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: OLDER.into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: topic.to_owned(),
                partitions: vec![index],
            }],
            ..Default::default()
        };
        let added = self
            .caller
            .insist(To::Transaction(OLDER), &request, 3, |it| {
                it.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            });
        added.await.map(drop)
    }

    async fn end(&mut self, committed: bool) -> Result<(), ErrorCode> {
        let id = self.transactional_id.expect("it has begun a transaction");
        let request = EndTxnRequest {
            transactional_id: id.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        let version = if id == NEWER { 5 } else { 3 };
        let ended = self
            .caller
            .insist(To::Transaction(id), &request, version, |it| it.error_code);
        let ended = ended.await?;
        if id == NEWER {
            self.id = ended.producer_id;
            self.epoch = ended.producer_epoch;
            self.sequences.fill(0);
        }
        Ok(())
    }
}
