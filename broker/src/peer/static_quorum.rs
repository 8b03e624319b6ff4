//! Creates or joins a static quorum: `controller.quorum.voters` names the voters, and nobody knows
//! their directory ids in advance (docs/design/quorum.md#empty-disks). A quorum of
//! `--initial-controllers` is created in the same way, because a script can format an empty volume
//! with that list again.
//!
//! **Invariant:** only the voter with the lowest node id creates the quorum, and only after every
//! listed voter has answered that it has neither a log nor a vote. So all first entries are equal,
//! and an empty volume never begins a second history beside a voter that is down.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use futures_util::future::{join, join_all};
use odradek_config::Config;
use odradek_quorum::{
    Lane, Location, PeerMessage, PeerRequest, PeerResponse, Quorum, ReplicaKey, Transport as _,
};
use tokio::time::{sleep, timeout};

use super::{admission, dial::Dialler, quorum_transport::QuorumTransport};

/// The time limit for the answer of a voter, with its TLS handshake and its login.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// The pause before all voters are asked again.
const PAUSE: Duration = Duration::from_millis(200);

/// The address of each listed voter, by its node id. This node is one of them.
#[derive(Debug, Clone)]
pub(crate) struct StaticQuorum {
    me: i32,
    voters: BTreeMap<i32, String>,
}

/// The conclusion from the answers of the listed voters.
#[derive(Debug, PartialEq, Eq)]
enum QuorumDiscovery {
    /// A voter has a log or a vote.
    Exists,
    /// These voters have not answered. One of them may have the only log.
    Awaited(Vec<i32>),
    /// No voter has a history. These are their identities and addresses.
    New(BTreeMap<ReplicaKey, Bytes>),
}

impl StaticQuorum {
    /// `None` unless `controller.quorum.voters` lists this node.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        let me = config.node_id.0;
        let voters = odradek_config::quorum::voters(&config.settings);
        voters.contains_key(&me).then_some(Self { me, voters })
    }

    /// The quorum of these voters, of which `me` is one.
    pub(crate) fn of_listed(me: i32, voters: &BTreeMap<ReplicaKey, Bytes>) -> Self {
        let listed = |(key, address): (&ReplicaKey, &Bytes)| {
            (key.node_id, String::from_utf8_lossy(address).into_owned())
        };
        let voters = voters.iter().map(listed).collect();
        Self { me, voters }
    }

    /// The address at which the other voters look for this node.
    pub(crate) fn own_address(&self) -> &str {
        &self.voters[&self.me]
    }

    /// Returns when a leader has confirmed the place of this node in the quorum. May be cancelled.
    pub(crate) async fn enter(&self, config: &Config, dialler: &Dialler, quorum: &Quorum) {
        let claiming = admission::claim_vote(config, dialler, self.own_address());
        join(self.create_if_new(dialler, quorum), claiming).await;
    }

    /// Returns when the quorum exists. May be cancelled.
    pub(crate) async fn create_if_new(&self, dialler: &Dialler, quorum: &Quorum) {
        let transport = QuorumTransport::new(dialler.clone());
        let mut reported = Vec::new();
        loop {
            let answers = self.ask_all(&transport, quorum).await;
            match self.judge(&answers) {
                QuorumDiscovery::Exists => {
                    if answers.get(&self.me).is_some_and(|own| own.is_blank) {
                        tracing::info!(
                            "the metadata quorum exists already: this node waits for a leader, \
                             which needs most of the other voters"
                        );
                    }
                    return;
                }
                QuorumDiscovery::Awaited(silent) if silent != reported => {
                    tracing::info!(
                        "this node has no metadata yet, and waits for the voters {silent:?}: a new \
                         quorum needs all its voters"
                    );
                    reported = silent;
                }
                QuorumDiscovery::New(voters) if self.voters.keys().next() == Some(&self.me) => {
                    tracing::info!("creating the metadata quorum, because no voter has a history");
                    if let Err(error) = quorum.bootstrap(voters).await {
                        tracing::warn!(%error, "the metadata quorum was not created");
                    }
                    return;
                }
                QuorumDiscovery::Awaited(_) | QuorumDiscovery::New(_) => {}
            }
            sleep(PAUSE).await;
        }
    }

    /// The answers of the listed voters, by the node id that the list gives to their address.
    async fn ask_all(
        &self,
        transport: &QuorumTransport,
        quorum: &Quorum,
    ) -> BTreeMap<i32, Location> {
        let me = quorum.view().me();
        let answers = self.voters.iter().map(|(&node_id, address)| async move {
            let question = PeerRequest {
                from: me,
                from_address: Bytes::new(),
                to: me,
                message: PeerMessage::Locate { moved: None },
            };
            let answer = if node_id == me.node_id {
                quorum.handle(question).await
            } else {
                let address = Bytes::from(address.clone());
                let answer = transport.send(&address, Lane::Discovery, question);
                timeout(ANSWER_TIME_MAX, answer).await.ok()?.ok()?
            };
            match answer {
                PeerResponse::Located(location) => Some((node_id, location)),
                _ => None,
            }
        });
        join_all(answers).await.into_iter().flatten().collect()
    }

    fn judge(&self, answers: &BTreeMap<i32, Location>) -> QuorumDiscovery {
        if answers.values().any(|answer| !answer.is_blank) {
            return QuorumDiscovery::Exists;
        }
        let mut found = BTreeMap::new();
        let mut silent = Vec::new();
        for (node_id, address) in &self.voters {
            match answers.get(node_id) {
                Some(answer) if answer.key.node_id == *node_id => {
                    found.insert(answer.key, Bytes::from(address.clone()));
                }
                _ => silent.push(*node_id),
            }
        }
        if silent.is_empty() {
            QuorumDiscovery::New(found)
        } else {
            QuorumDiscovery::Awaited(silent)
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn key(node_id: i32) -> ReplicaKey {
        ReplicaKey {
            node_id,
            directory_id: Uuid::from_u128(7),
        }
    }

    /// Each answer has the listed node id, the node id that answers, and whether that node is
    /// blank.
    fn verdict(answers: &[(i32, i32, bool)]) -> QuorumDiscovery {
        let voters = [1, 2, 3].map(|id| (id, format!("host-{id}:9093"))).into();
        let answers = answers.iter().map(|&(listed, node_id, is_blank)| {
            let location = Location {
                key: key(node_id),
                address: Bytes::from_static(b"0.0.0.0:9093"),
                last: None,
                leader: None,
                is_blank,
            };
            (listed, location)
        });
        StaticQuorum { me: 1, voters }.judge(&answers.collect())
    }

    #[test]
    fn blank_voters_form_a_quorum_at_their_listed_addresses() {
        let voters = [1, 2, 3].map(|id| (key(id), Bytes::from(format!("host-{id}:9093"))));
        let found = verdict(&[(1, 1, true), (2, 2, true), (3, 3, true)]);
        assert_eq!(found, QuorumDiscovery::New(voters.into()));
    }

    #[test]
    fn a_blank_majority_waits_for_the_voter_that_may_have_the_log() {
        let found = verdict(&[(1, 1, true), (2, 2, true)]);
        assert_eq!(found, QuorumDiscovery::Awaited(vec![3]));
        let found = verdict(&[(1, 1, true), (2, 2, true), (3, 3, false)]);
        assert_eq!(found, QuorumDiscovery::Exists);
    }

    #[test]
    fn another_node_at_a_listed_address_does_not_answer_for_that_voter() {
        let found = verdict(&[(1, 1, true), (2, 2, true), (3, 2, true)]);
        assert_eq!(found, QuorumDiscovery::Awaited(vec![3]));
    }
}
