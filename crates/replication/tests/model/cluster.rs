//! One state of the cluster, and the events that change it. This code stands for the broker's I/O.
//! All decisions are made by [`ReplicaState`] and by the controller.

use std::{collections::BTreeSet, sync::LazyLock, time::Duration};

use odradek_metadata::decide::leaderless::asks_for_log;
use odradek_protocol::{
    BrokerId, ErrorCode, LeaderEpoch,
    messages::{
        alter_partition::{BrokerState, PartitionRequest, RECOVERED, SYNCED},
        fetch::PartitionData,
    },
};
use odradek_replication::{
    Purpose, ReplicaState,
    follower::{FollowerIdentity, FollowerLog},
    leader::{IsrAnswer, RequiredAcks},
    log::{Comparison, LogFacts, compare},
    relay::{Bypass, Chunk, Deadlines, Offer, Path},
    resignation::{self, ResigningLog},
    state::{
        follow::Demand,
        lead::IsrProposal,
        repair::{Survey, Surveyed},
    },
};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    controller::{BROKERS, Controller, Metadata, PARTITION, Request, Volume, id},
    log::{Log, Record},
};

/// Time stands still. Only [`Event::Timeout`] looks at the followers from a later moment.
static NOW: LazyLock<Instant> = LazyLock::new(Instant::now);
const LAG_MAX: Duration = Duration::from_secs(30);
const DEADLINES: Deadlines = Deadlines {
    upload: LAG_MAX,
    offer: LAG_MAX,
};

/// The number is the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// A follower fetches at most one record, and applies the response.
    Fetch(usize),
    /// A leader decides about its ISR. The proposal may arrive much later.
    Propose(usize),
    /// A proposal, a resignation or a log reaches the controller.
    Report(usize),
    Produce(usize, RequiredAcks),
    /// A leader gives up on the followers that lack records.
    Timeout(usize),
    /// The log and the high watermark reach the disk, and a snapshot of it.
    Flush(usize),
    Crash(usize),
    Start(usize, Volume),
    /// A running broker is fenced, and gets no metadata. Clients and other brokers reach it.
    Isolate(usize),
    Reconnect(usize),
    /// The disk changes the record at this offset, and a reader notices that.
    Corrupt(usize, i64),
    /// A corrupt replica reads the other members of the ISR, or chooses its remedy from an earlier
    /// read.
    Survey(usize),
    /// The corrupt record is repaired in place, from any replica that runs.
    Patch(usize),
    Reassign(&'static [i32]),
    UncleanElection,
    /// A broker learns of another `replication.path`.
    Switch(usize, Path),
    /// A leader reads its waiting records into a relay object.
    Collect(usize),
    /// That object is stored, perhaps in a later leader epoch.
    Store(usize),
    /// Its upload fails instead.
    Refuse(usize),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) enum Life {
    #[default]
    Running,
    Isolated,
    Down,
}

#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct Broker {
    pub(crate) life: Life,
    /// `None` while the broker is down, or has no replica.
    pub(crate) replica: Option<ReplicaState>,
    pub(crate) log: Log,
    flushed: Log,
    checkpoint: i64,
    proposal: Option<IsrProposal>,
    survey: Option<(Survey, Vec<(BrokerId, Surveyed)>)>,
    /// The records with `acks=all` that this broker has accepted, with their offsets.
    unanswered: Vec<(i64, Record)>,
    /// The records of each relay object of this process.
    objects: Vec<Vec<Record>>,
    uploading: Option<Chunk>,
    may_relay: bool,
}

#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct Cluster {
    /// The number of the controller's image.
    pub(crate) metadata: usize,
    pub(crate) brokers: [Broker; BROKERS],
    /// The records that were acknowledged with `acks=all`, or that a consumer could read.
    pub(crate) committed: BTreeSet<(i64, Record)>,
    produced: usize,
    /// Whether each append is synced. The high watermark is not.
    is_synced: bool,
}

impl Cluster {
    pub(crate) fn new(controller: &Controller, is_synced: bool) -> Self {
        let mut cluster = Self {
            is_synced,
            ..Self::default()
        };
        cluster.publish(controller);
        cluster
    }

    /// A cheap test that rules most impossible events out.
    pub(crate) fn allows(&self, event: Event) -> bool {
        let replica = |at: usize| self.brokers[at].replica.as_ref();
        match event {
            Event::Fetch(at) => replica(at).is_some_and(|it| it.following().is_some()),
            Event::Collect(at) => self.brokers[at].may_relay && replica(at).is_some(),
            Event::Store(at) | Event::Refuse(at) => self.brokers[at].uploading.is_some(),
            Event::Propose(at) | Event::Timeout(at) | Event::Produce(at, _) => {
                replica(at).is_some_and(|it| it.leading().is_some())
            }
            Event::Report(at) | Event::Isolate(at) => {
                replica(at).is_some() && self.brokers[at].life == Life::Running
            }
            Event::Flush(at) | Event::Crash(at) | Event::Switch(at, _) => replica(at).is_some(),
            Event::Corrupt(at, offset) => {
                let log = &self.brokers[at].log;
                replica(at).is_some() && offset < log.end() && log.rotten.is_none()
            }
            Event::Survey(at) | Event::Patch(at) => {
                replica(at).is_some() && self.brokers[at].log.rotten.is_some()
            }
            Event::Start(at, _) => self.brokers[at].life == Life::Down,
            Event::Reconnect(at) => self.brokers[at].life == Life::Isolated,
            Event::Reassign(_) | Event::UncleanElection => true,
        }
    }

    /// The next state; `None` if the event cannot happen.
    pub(crate) fn after(&self, event: Event, controller: &mut Controller) -> Option<Self> {
        let mut next = self.allows(event).then(|| self.clone())?;
        next.apply(event, controller)?;
        for broker in &mut next.brokers {
            let Some(replica) = &mut broker.replica else {
                continue;
            };
            // Effects only ask for events, and every event is tried anyway.
            drop(replica.take_effects());
            next.committed
                .extend((0..replica.high_watermark()).zip(broker.log.records.iter().copied()));
            broker.unanswered.retain(|&(offset, record)| {
                let has_committed = replica.has_committed(record.epoch, offset + 1);
                if has_committed == Some(true) {
                    next.committed.insert((offset, record));
                }
                has_committed == Some(false)
            });
        }
        Some(next)
    }

    fn apply(&mut self, event: Event, controller: &mut Controller) -> Option<()> {
        match event {
            Event::Fetch(at) => self.fetch(at, controller.versions[self.metadata].brokers[at])?,
            Event::Propose(at) | Event::Timeout(at) => {
                let now = if event == Event::Timeout(at) {
                    *NOW + 2 * LAG_MAX
                } else {
                    *NOW
                };
                let broker = Some(&mut self.brokers[at]).filter(|it| it.proposal.is_none())?;
                broker.proposal = Some(broker.replica.as_mut()?.propose_isr(now, LAG_MAX)?);
            }
            Event::Report(at) => self.report(at, controller)?,
            Event::Produce(at, acks) => {
                self.produced += 1;
                self.brokers[at].produce(self.produced, acks)?;
            }
            Event::Flush(at) => {
                let broker = &mut self.brokers[at];
                broker.checkpoint = broker.replica.as_ref()?.high_watermark();
                broker.flushed = broker.log.clone();
            }
            Event::Crash(at) => {
                self.brokers[at].close();
                self.brokers[at].life = Life::Down;
                self.ask(Request::Fence(at), controller);
            }
            Event::Start(at, volume) => {
                let broker = &mut self.brokers[at];
                match volume {
                    Volume::Intact => {}
                    Volume::WithoutPageCache if self.is_synced => {}
                    Volume::WithoutPageCache | Volume::Restored | Volume::Remounted => {
                        broker.log = broker.flushed.clone();
                    }
                    Volume::Empty => *broker = Broker::default(),
                }
                broker.life = Life::Running;
                self.ask(Request::Register(at, volume), controller);
                self.ask(Request::Unfence(at), controller);
            }
            Event::Isolate(at) => {
                self.brokers[at].life = Life::Isolated;
                self.ask(Request::Fence(at), controller);
            }
            Event::Reconnect(at) => {
                self.brokers[at].life = Life::Running;
                self.ask(Request::Unfence(at), controller);
            }
            Event::Corrupt(at, offset) => {
                let broker = &mut self.brokers[at];
                broker.log.rotten = Some(offset);
                broker
                    .replica
                    .as_mut()?
                    .reader_found_damage(offset, &broker.log);
            }
            Event::Survey(at) => self.survey(at, &controller.versions[self.metadata])?,
            Event::Patch(at) => self.patch(at)?,
            Event::Switch(at, path) => {
                self.brokers[at].replica.as_mut()?.set_path(path);
                self.brokers[at].may_relay = true;
            }
            Event::Collect(at) => self.brokers[at].collect()?,
            Event::Store(at) => self.brokers[at].end_upload(Ok(()))?,
            Event::Refuse(at) => self.brokers[at].end_upload(Err(Bypass::Upload))?,
            Event::Reassign(to) => _ = self.ask(Request::Reassign(to), controller),
            Event::UncleanElection => _ = self.ask(Request::UncleanElection, controller),
        }
        Some(())
    }

    /// Overwrites a rotten record with the copy of another running replica.
    fn patch(&mut self, at: usize) -> Option<()> {
        let offset = self.brokers[at].log.rotten.take()?;
        let record = self.brokers[at].log.sound(offset);
        let mut others = self.brokers.iter().enumerate().filter(|(it, _)| *it != at);
        others.find(|(_, it)| it.replica.is_some() && it.log.sound(offset) == record)?;
        let broker = &mut self.brokers[at];
        broker.survey = None;
        broker.replica.as_mut()?.keep_records(offset);
        broker.replica.as_mut()?.repair_ended();
        Some(())
    }

    fn ask(&mut self, request: Request, controller: &mut Controller) -> ErrorCode {
        let code;
        (self.metadata, code) = controller.ask(self.metadata, request);
        self.publish(controller);
        code
    }

    /// Gives the metadata to the brokers that the controller reaches.
    fn publish(&mut self, controller: &Controller) {
        let metadata = &controller.versions[self.metadata];
        let brokers = self.brokers.iter_mut().enumerate();
        for (at, broker) in brokers.filter(|(_, it)| it.life == Life::Running) {
            if !metadata.partition.replicas.contains(&id(at)) {
                *broker = Broker::default();
                continue;
            }
            let assignment = &metadata.assignments[at];
            let log = &mut broker.log;
            let open = || ReplicaState::new(id(at), assignment, log, broker.checkpoint, *NOW);
            let replica = broker.replica.get_or_insert_with(open);
            if self.is_synced {
                replica.found_synced();
            }
            replica.assign(assignment, log, *NOW);
            if let Some(epoch) = replica.epoch_to_begin(log) {
                log.begun = Some(epoch);
                replica.epoch_began(epoch, log.end());
            }
        }
    }

    fn survey(&mut self, at: usize, metadata: &Metadata) -> Option<()> {
        let broker = &mut self.brokers[at];
        let replica = broker.replica.as_mut()?;
        let first = broker.log.rotten?;
        if let Some((mut survey, copies)) = broker.survey.take() {
            let mut copies = copies.into_iter();
            if !copies.any(|it| replica.surveyed(&mut survey, it, &broker.log).is_break()) {
                replica.end_survey(&survey, &broker.log);
            }
            return Some(());
        }
        let survey = replica.begin_survey(first);
        let leader = replica.following().map(|it| it.leader);
        let mut peers = metadata.partition.isr.clone();
        peers.retain(|it| *it != id(at));
        peers.sort_by_key(|it| Some(*it) != leader);
        let read = |peer: BrokerId| {
            let Broker { replica, log, .. } = &self.brokers[peer.0 as usize];
            let copy = match replica.as_ref().map(ReplicaState::high_watermark) {
                None => Surveyed::Unknown,
                Some(end) if log.rotten.is_some_and(|it| (first..end).contains(&it)) => {
                    Surveyed::Damaged
                }
                Some(end) => Surveyed::Intact(end.max(first)),
            };
            (peer, copy)
        };
        self.brokers[at].survey = Some((survey, peers.into_iter().map(read).collect()));
        Some(())
    }

    fn fetch(&mut self, at: usize, me: FollowerIdentity) -> Option<()> {
        let following = self.brokers[at].replica.as_ref()?.following()?;
        let [follower, leader] = self
            .brokers
            .get_disjoint_mut([at, following.leader.0 as usize])
            .ok()?;
        let replica = follower.replica.as_mut()?;
        let log = &mut follower.log;
        let epoch = following.epoch;
        let end = replica.sound_end(log);
        let data = leader.answer(epoch, me, end, log.epoch_below(end))?;
        match replica.leader_answered(epoch, &data, log) {
            Ok(Demand::Append(fetched)) => {
                if leader.log.rotten == Some(end) {
                    leader
                        .replica
                        .as_mut()?
                        .reader_found_damage(end, &leader.log);
                    return Some(());
                }
                let record = leader.record_for(me.broker, epoch, end);
                let is_news = record.is_some() || replica.high_watermark() < data.high_watermark;
                if let Some(it) = record {
                    log.append(*it);
                }
                if is_news {
                    replica.copied(epoch, fetched.told, log.end());
                }
            }
            Ok(Demand::Truncate(permit)) => {
                let truncation = replica.begin_truncation(permit, log)?;
                // A truncation that removes nothing would repeat forever, and stall the replica.
                let offset = Some(truncation.cut().offset()).filter(|it| *it < log.end())?;
                log.truncate(offset);
                follower.checkpoint = follower.checkpoint.min(offset);
                replica.truncated(truncation, log.end());
                if log.rotten.is_none() {
                    follower.survey = None;
                    replica.repair_ended();
                }
            }
            Ok(other) => panic!("no log is compacted or tiered: {other:?}"),
            Err(_) => {}
        }
        Some(())
    }

    fn report(&mut self, at: usize, controller: &mut Controller) -> Option<()> {
        let Some(proposal) = self.brokers[at].proposal.take() else {
            let request = self.brokers[at].report(at, &controller.versions[self.metadata])?;
            self.ask(Request::Alter(at, request), controller);
            return Some(());
        };
        let in_sync = proposal.in_sync.iter().map(|it| BrokerState {
            broker_id: it.broker.0,
            broker_epoch: it.broker_epoch.map_or(-1, u64::cast_signed),
        });
        let request = PartitionRequest {
            leader_epoch: proposal.leader_epoch.0,
            partition_epoch: proposal.partition_epoch.0,
            new_isr_with_epochs: in_sync.collect(),
            ..PartitionRequest::default()
        };
        let answer = match self.ask(Request::Alter(at, request), controller) {
            ErrorCode::None => IsrAnswer::Accepted,
            ErrorCode::IneligibleReplica => IsrAnswer::Refused,
            _ => IsrAnswer::Outdated,
        };
        if let Some(replica) = &mut self.brokers[at].replica {
            replica.isr_answered(&proposal, answer);
        }
        Some(())
    }
}

impl Broker {
    fn close(&mut self) {
        self.replica = None;
        self.proposal = None;
        self.survey = None;
        self.unanswered.clear();
        self.objects = Vec::new();
        self.uploading = None;
    }

    fn collect(&mut self) -> Option<()> {
        let replica = self.replica.as_mut().filter(|_| self.uploading.is_none())?;
        let object = Uuid::from_u128(self.objects.len() as u128);
        if let Some(offsets) = replica.claim_upload(object) {
            self.objects
                .push(self.log.records[offsets.start as usize..offsets.end as usize].to_vec());
            self.uploading = Some(Chunk {
                object,
                first_offset: offsets.start,
                position: 0,
                len: 0,
                crc: 0,
            });
        }
        Some(())
    }

    fn end_upload(&mut self, result: Result<(), Bypass>) -> Option<()> {
        let chunk = self.uploading.take()?;
        self.replica
            .as_mut()?
            .upload_ended(chunk.object, result.map(|()| chunk));
        Some(())
    }

    /// The record that a follower gets, from the log or from a relay object.
    fn record_for(
        &mut self,
        follower: BrokerId,
        epoch: LeaderEpoch,
        offset: i64,
    ) -> Option<&Record> {
        match self
            .replica
            .as_mut()?
            .offer((follower, epoch, offset), None, DEADLINES, *NOW)
        {
            Offer::Nothing | Offer::Awaited => None,
            Offer::Direct(_) => self.log.sound(offset),
            Offer::Chunks(chunks) => {
                let object = &self.objects[chunks[0].object.as_u128() as usize];
                let record = &object[(offset - chunks[0].first_offset) as usize];
                assert_eq!(
                    *record, self.log.records[offset as usize],
                    "a stale reference"
                );
                Some(record)
            }
        }
    }

    fn produce(&mut self, value: usize, acks: RequiredAcks) -> Option<()> {
        let replica = self.replica.as_mut()?;
        replica.leading()?.check(acks).ok()?;
        let record = Record {
            epoch: replica.leader_epoch(),
            value,
        };
        if acks == RequiredAcks::All {
            self.unanswered.push((self.log.end(), record));
        }
        self.log.append(record);
        replica.appended(self.log.end(), *NOW);
        Some(())
    }

    /// The response to a follower whose log has this `end`, without its records.
    fn answer(
        &mut self,
        epoch: LeaderEpoch,
        follower: FollowerIdentity,
        end: i64,
        last_epoch: Option<LeaderEpoch>,
    ) -> Option<PartitionData> {
        let replica = self
            .replica
            .as_mut()
            .filter(|it| it.serves(Purpose::Replication) == Ok(epoch))?;
        let mut data = PartitionData {
            log_start_offset: 0,
            ..PartitionData::default()
        };
        match last_epoch.map_or(Comparison::Agrees, |it| compare(&self.log, end, it, true)) {
            Comparison::Agrees => {
                replica
                    .follower_fetched(epoch, follower, FollowerLog { start: 0, end }, *NOW)
                    .ok()?;
                // The count of repeated fetches would make the states endless.
                replica.held_back(follower.broker);
            }
            Comparison::Diverges(agreed) => {
                data.diverging_epoch.epoch = agreed.epoch.0;
                data.diverging_epoch.end_offset = agreed.end_offset;
            }
            Comparison::UnknownEpoch => data.error_code = ErrorCode::OffsetOutOfRange,
        }
        data.high_watermark = replica.high_watermark();
        Some(data)
    }

    /// The log for an election, or the resignation of a corrupt replica.
    fn report(&self, at: usize, metadata: &Metadata) -> Option<PartitionRequest> {
        let replica = self.replica.as_ref()?;
        let image = &metadata.image;
        let partition = &metadata.partition;
        if replica.disputes().is_some() || asks_for_log(partition, id(at)) {
            let is_synced = replica.is_synced();
            return Some(PartitionRequest {
                leader_epoch: partition.leader_epoch.0,
                log: replica.log_summary(partition.leader_epoch, &self.log)?,
                leader_recovery_state: if is_synced { SYNCED } else { RECOVERED },
                ..PartitionRequest::default()
            });
        }
        let health = Some(replica.health()).filter(|it| it.is_suspect())?;
        resignation::request(image, PARTITION, id(at), ResigningLog::Readable(health))
    }
}
