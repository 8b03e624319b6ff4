//! The impairments of this node, and their effects. Pure.
//!
//! One state would not do: a broker with a failed disk is not ready but serves consumers, and one
//! without a quorum is ready but must not restart. So a node has a set of impairments, and
//! [one table](Impairment::effects) has the effects of each.

use std::fmt;

/// Something that is wrong with a running node. The gravest come first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Impairment {
    /// A write or a sync of the log directory has failed. Its records can still be read.
    FailedLogs {
        reason: String,
        /// Whether no other broker could serve some of its partitions.
        has_only_copies: bool,
    },
    FailedMetadataLog(String),
    /// Such a disk would hold up every new partition, and every ISR that its replica joins.
    HungDisk,
    FullMetadataLog,
    Unregistered,
    /// Another process has registered with the same node id.
    Displaced,
    Fenced,
    /// Other brokers know that this one is fenced, or has lost its leaders.
    StaleMetadata,
    /// The same, because the metadata waits for a slow disk.
    SlowMetadata,
    /// A controller-only node is not registered yet.
    CatchingUp,
    /// A listener of the config file is closed, because of its dynamic configs.
    ClosedListener(String),
    /// The node reaches no controller, so its metadata keeps naming live brokers and full ISRs.
    NoQuorum,
    /// The node could not come back after a restart.
    Lockout(String),
}

/// How a broker has its partitions moved to other brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fencing {
    No,
    /// It asks to be fenced, if another broker is active.
    Requested,
    /// It stops its heartbeats, because it would not learn of the elections.
    BySilence,
}

/// A row of the table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Effects {
    /// Whether `/readyz` may answer 200.
    is_ready: bool,
    /// Whether the requests of clients are answered.
    pub(crate) is_serving: bool,
    fencing: Fencing,
    /// Whether this node may call a restart safe, as far as the partitions and the quorum allow it.
    may_restart: bool,
}

impl Impairment {
    #[rustfmt::skip]
    #[expect(clippy::match_same_arms, reason = "a table has a row for each")]
    pub(crate) fn effects(&self) -> Effects {
        use Fencing::{BySilence, No, Requested};
        let row = |is_ready, is_serving, fencing, may_restart| {
            Effects { is_ready, is_serving, fencing, may_restart }
        };
        match self {
            //                                                     ready  serving fencing   restart
            Self::FailedLogs { has_only_copies: false, .. } => row(false, true,  Requested, true),
            Self::FailedLogs { has_only_copies: true, .. }  => row(false, true,  No,        true),
            Self::FailedMetadataLog(_)                      => row(false, true,  BySilence, true),
            Self::HungDisk                                  => row(false, true,  Requested, true),
            Self::FullMetadataLog                           => row(false, true,  BySilence, false),
            Self::Unregistered                              => row(false, true,  No,        true),
            Self::Displaced                                 => row(false, true,  No,        true),
            Self::Fenced                                    => row(false, true,  No,        true),
            Self::StaleMetadata                             => row(false, false, No,        false),
            Self::SlowMetadata                              => row(false, false, No,        false),
            Self::CatchingUp                                => row(false, true,  No,        true),
            Self::ClosedListener(_)                         => row(false, true,  No,        true),
            Self::NoQuorum                                  => row(true,  true,  No,        false),
            Self::Lockout(_)                                => row(true,  true,  No,        false),
        }
    }

    /// Whether only a restart ends it. The others are usual during a start.
    pub(crate) const fn is_lasting(&self) -> bool {
        matches!(self, Self::FailedLogs { .. } | Self::FailedMetadataLog(_))
    }
}

/// The operator takes the word "unfences" as the sign that this process has registered once.
impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FailedLogs { reason, .. } => {
                return write!(f, "the log directory has failed: {reason}");
            }
            Self::FailedMetadataLog(reason) => {
                return write!(f, "the metadata log has failed: {reason}");
            }
            Self::ClosedListener(name) => {
                return write!(f, "the listener {name} is not open; the log says why");
            }
            Self::HungDisk => "the disk does not answer",
            Self::FullMetadataLog => "the metadata log has no space: free some on this disk",
            Self::Unregistered => {
                "fenced: this broker was unregistered, so no controller unfences it"
            }
            Self::Displaced => {
                "fenced: another process has registered with the node.id of this broker"
            }
            Self::Fenced => "fenced: waiting until the controller unfences this broker",
            Self::StaleMetadata => {
                "fenced: waiting for new metadata, in which a controller unfences it"
            }
            Self::SlowMetadata => {
                "the disk is slow: waiting for new metadata, in which other brokers lead"
            }
            Self::CatchingUp => "fenced: catching up with the metadata quorum",
            Self::NoQuorum => "no controller answers",
            Self::Lockout(reason) => reason,
        })
    }
}

/// The impairments of a node.
#[derive(Debug, Default)]
pub(crate) struct Fitness(Vec<Impairment>);

impl Fitness {
    #[must_use]
    pub(crate) fn with(mut self, impairments: impl IntoIterator<Item = Impairment>) -> Self {
        self.0.extend(impairments);
        self
    }

    /// The gravest reason why the node is not ready.
    pub(crate) fn why_not_ready(&self) -> Option<&Impairment> {
        self.0.iter().filter(|it| !it.effects().is_ready).min()
    }

    pub(crate) fn fencing(&self) -> Fencing {
        let each = self.0.iter().map(|it| it.effects().fencing);
        each.max().unwrap_or(Fencing::No)
    }

    pub(crate) fn may_restart(&self) -> bool {
        self.0.iter().all(|it| it.effects().may_restart)
    }
}

#[cfg(test)]
mod tests {
    use super::{Impairment::*, *};

    fn failed_logs(has_only_copies: bool) -> Impairment {
        FailedLogs {
            reason: "EIO".to_owned(),
            has_only_copies,
        }
    }

    #[test]
    fn each_answer_is_that_of_the_worst_impairment() {
        let fit = Fitness::default();
        assert!(fit.why_not_ready().is_none() && fit.may_restart());
        let fitness = fit.with([NoQuorum]);
        assert!(fitness.why_not_ready().is_none() && !fitness.may_restart());
        let fitness = fitness.with([Fenced, failed_logs(true)]);
        assert_eq!(fitness.why_not_ready(), Some(&failed_logs(true)));
        assert_eq!(fitness.fencing(), Fencing::No);
        let fitness = fitness.with([HungDisk]);
        assert_eq!(fitness.fencing(), Fencing::Requested);
        assert_eq!(
            fitness.with([FullMetadataLog]).fencing(),
            Fencing::BySilence
        );
    }
}
