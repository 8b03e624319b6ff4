//! The loop of the active controller: it takes a request, decides, commits the records, and
//! answers.
//!
//! Requests are decided one after the other. Each decision sees the changes of all earlier ones.
//! Requests that arrive together are committed with one sync of the log. Each request is one entry,
//! so it takes effect completely or not at all. The answer comes after the commit, when the
//! published image has the change.

use std::mem;

use bytes::Bytes;
use odradek_config::schema::Schema;
use odradek_metadata::{
    MetadataImage,
    decide::{
        Refusal,
        election::ElectionRules,
        internal_topics::{self, InternalTopic},
        leaderless::{self, UncleanElection},
        log_starts::raise_log_starts,
        losses::change_losses,
        mirror::change_mirrors,
        shortage::{Short, falling_short},
    },
    records,
};
use odradek_protocol::{BrokerId, ErrorCode};
use odradek_quorum::{ProposeError, Quorum};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::{
    Images,
    decision::{Decided, allocate_producer_ids, decide, decide_tier},
    hand_over,
    initial_levels::InitialLevels,
    queue,
    request::{ChangeError, Request},
    topic_policy::PolicyGuard,
};
use crate::{diagnostics::error_chain::ErrorChain, machine::random::Random};

/// A group takes no more requests after this many bytes of records, because fencing may wait for
/// its commit.
const GROUP_BYTES_MAX: usize = 256 * 1024;

/// The active controller.
#[derive(Debug)]
pub(super) struct Controller {
    images: Images,
    quorum: Quorum,
    /// The default election settings, used if neither the topic nor the cluster sets them.
    rules: ElectionRules,
    internal_topics: Vec<InternalTopic>,
    policy: PolicyGuard,
    initial_levels: InitialLevels,
    random: Random,
    /// The last epoch of the quorum in which this controller has given out producer ids.
    epoch_of_ids: Mutex<Option<u64>>,
}

impl Controller {
    /// `random` generates the ids of new topics.
    pub(super) const fn new(
        images: Images,
        quorum: Quorum,
        rules: ElectionRules,
        internal_topics: Vec<InternalTopic>,
        policy: PolicyGuard,
        initial_levels: InitialLevels,
        random: Random,
    ) -> Self {
        Self {
            images,
            quorum,
            rules,
            internal_topics,
            policy,
            initial_levels,
            random,
            epoch_of_ids: Mutex::new(None),
        }
    }

    /// Serves requests until `stop`, or until all senders are dropped.
    pub(super) async fn run(self, mut queue: queue::Receiver, stop: CancellationToken) {
        // Decided requests are committed and answered before the loop checks `stop` again.
        while let Some(Some(group)) = stop.run_until_cancelled(queue.next_group()).await {
            self.serve(group).await;
        }
    }

    /// Decides and commits requests that arrived together.
    async fn serve(&self, group: impl Iterator<Item = Request>) {
        // The image is read after the epoch, so it has all changes of earlier epochs.
        let epoch = self.quorum.view().active_epoch();
        let mut image = MetadataImage::clone(&self.images.borrow());
        let voters = self.voters();
        let mut payloads = Vec::new();
        let mut answers = Vec::new();
        let mut short = Vec::new();
        let mut unclean = Vec::new();
        for request in group {
            let (request, told) = request.with_told_leaders();
            let Decided { records, answer } = self.decide(&image, request, &voters);
            let replaced = hand_over::replaced_leaders(&image, &records);
            if epoch.is_some() && told.is_some_and(|it| !it.is_superset(&replaced)) {
                answer(Err(ChangeError::Unannounced(replaced)));
                continue;
            }
            let level = image.metadata_version();
            if image.cluster_id.is_some() && !records.iter().all(|it| it.is_known_at(level)) {
                let message = format!("This change needs a metadata.version above {level}.");
                answer(Err(
                    Refusal::new(ErrorCode::UnsupportedVersion, message).into()
                ));
                continue;
            }
            answers.push(answer);
            if records.is_empty() {
                continue;
            }
            payloads.push(records::encode_batch(&records));
            unclean.extend(leaderless::unclean_elections(&image, &records));
            short.extend(falling_short(&image, &records, self.rules));
            // This image is private and not committed, so its exact index does not matter.
            let ahead = image.applied_index + 1;
            for record in records {
                image
                    .apply(record, ahead)
                    .expect("decisions fit the image they were made on");
            }
            if GROUP_BYTES_MAX <= payloads.iter().map(Bytes::len).sum() {
                break;
            }
        }
        // If this broker is not the active controller, its image may be stale. So even a refusal
        // needs a confirmation of leadership.
        let index = if let Some(epoch) = epoch.filter(|_| payloads.is_empty()) {
            let confirmed = self.quorum.proposer().confirm(epoch).await;
            confirmed.map(|()| image.applied_index)
        } else {
            self.commit(payloads, epoch).await
        };
        if let Err(error) = &index {
            self.note_failure(error).await;
        } else {
            tell_of_shortage(&short);
            unclean.iter().for_each(tell_of_unclean_election);
        }
        for answer in answers {
            answer(index.clone().map_err(ChangeError::from));
        }
    }

    async fn note_failure(&self, error: &ProposeError) {
        // The quorum itself logs an ERROR if it has stopped because of a failure.
        if let ProposeError::NotLeader { .. } | ProposeError::Unknown | ProposeError::Stopped =
            error
        {
            tracing::debug!(%error, "could not change the metadata");
            return;
        }
        tracing::error!(error = %ErrorChain(error), "could not change the metadata");
        if matches!(error, ProposeError::DiskFull(_)) {
            // The disk is full here, so no broker could be fenced and no leader elected. Another
            // voter may have space.
            self.quorum.transfer_leadership(None).await;
        }
    }

    /// Commits the records that were decided in `epoch`. Returns the index of the last entry.
    async fn commit(&self, payloads: Vec<Bytes>, epoch: Option<u64>) -> Result<u64, ProposeError> {
        let epoch = epoch.ok_or_else(|| {
            let status = self.quorum.view().status();
            ProposeError::NotLeader {
                epoch: status.epoch,
                leader: status.leader,
            }
        })?;
        let last = self.quorum.proposer().propose(payloads, epoch).await?;
        Ok(last.index)
    }

    /// The voters of the metadata quorum.
    fn voters(&self) -> Vec<BrokerId> {
        let members = self.quorum.view().status().members.into_iter();
        let voters = members.filter(|member| member.is_voter);
        voters.map(|voter| BrokerId(voter.key.node_id)).collect()
    }

    /// Decides a request. A new broker also gets the replicas that internal topics lack.
    fn decide(&self, image: &MetadataImage, request: Request, voters: &[BrokerId]) -> Decided {
        let registering = match &request {
            Request::RegisterBroker { registration, .. } => Some(registration.broker.broker_id),
            _ => None,
        };
        let is_config = matches!(request, Request::AlterConfigs { .. });
        let topics = &self.internal_topics;
        let rules = self.rules;
        let mut decided = match request {
            Request::Tier(request) => decide_tier(image, request, topics, &self.random),
            Request::ChangeMirrors { changes, reply } => {
                let results = change_mirrors(image, &changes, &Schema, || self.random.uuid());
                Decided::each(results, reply)
            }
            Request::AllocateProducerIds { reply } => {
                let epoch = self.quorum.view().active_epoch();
                let is_first = mem::replace(&mut *self.epoch_of_ids.lock(), epoch) != epoch;
                allocate_producer_ids(image, is_first.then(|| self.random.uuid()), reply)
            }
            Request::RaiseLogStarts { changes, reply } => {
                Decided::new(raise_log_starts(image, &changes), (), reply)
            }
            Request::ChangeLosses { changes, reply } => {
                Decided::new(change_losses(image, &changes), (), reply)
            }
            request => decide(image, request, voters, rules, &self.policy, &self.random),
        };
        let records = &mut decided.records;
        if image.cluster_id.is_none() {
            self.initial_levels.apply(records);
            if let Some(records::Record::ClusterId(first)) = records.first_mut() {
                first.history_id = self.random.uuid();
            }
        }
        if let Some(broker) = registering.filter(|_| !records.is_empty()) {
            records.extend(internal_topics::extend_to(
                image,
                BrokerId(broker),
                topics,
                rules,
            ));
        } else if is_config {
            let moves = internal_topics::extend_after_cordon(image, records, topics, rules);
            records.extend(moves);
        }
        decided
    }
}

fn tell_of_unclean_election(election: &UncleanElection) {
    tracing::warn!(
        partition = %election.partition,
        leader = %election.leader,
        log_end = election.log_end,
        "unclean election: records that the new leader lacks are lost"
    );
}

fn tell_of_shortage(short: &[Short]) {
    if let Some((topic, index)) = short.first() {
        tracing::warn!(
            partitions = short.len(),
            first = %format_args!("{}-{index}", topic.name),
            "too few replicas are in sync: writes with acks=all are refused, and by default those \
             with acks=1"
        );
    }
}
