//! The faults, one at a time.
//!
//! A fault that does not end by itself stays until the clients have made progress in spite of it.
//! The cluster must recover fully before the next fault.

use std::{
    fmt, iter,
    time::{Duration, Instant},
};

use clap::ValueEnum;
use odradek_harness::cluster::{Listener, network};

use super::{BROKERS, clients::Job, monitor::Monitor};
use crate::slow_calls::{Dns, SlowCalls};

/// A restart would hide a leak, so one broker runs from the start to the end.
pub(super) const NEVER_KILLED: i32 = 1;

/// One pause is shorter than `broker.session.timeout.ms`, and the other is longer.
const SHORT_PAUSE: Duration = Duration::from_secs(2);
const LONG_PAUSE: Duration = Duration::from_secs(4);

/// A leader notices absent followers after at most 1.5 times `replica.lag.time.max.ms`.
pub(super) const ISR_SHRINK_DELAY: Duration = Duration::from_secs(45);

const LEADERS: &str = "kafka_server_replicamanager_leadercount";
const CONTROLLERS: &str = "kafka_controller_kafkacontroller_activecontrollercount";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Fault {
    /// All producers together send up to 150 MB to a leader that pauses for 2 s.
    Burst,
    /// 40 more producers send batches of 900 KB, at 200 KB/s each.
    SlowSenders,
    /// A quarter more clients fetch 8 MB, at 50 KB/s each.
    SlowReaders,
    /// No other broker reaches the controller port of the active controller.
    BlockedController,
    /// Clients and the controller reach a leader, but its followers do not.
    UnreachableLeader,
    /// The open connections between one broker and the others lose all packets.
    DroppedConnections,
    /// Lookups take 1.2 s, and a broker restarts: if possible, the active controller.
    SlowDns,
    /// Lookups fail, and a broker is killed: if possible, the active controller.
    FailingDns,
    /// A broker is killed, misses a burst, and must catch up.
    Kill,
    /// A broker pauses for 4 s and runs for 2 s, several times.
    Flapping,
}

impl Fault {
    pub(super) const fn drops_packets(self) -> bool {
        matches!(
            self,
            Self::BlockedController | Self::UnreachableLeader | Self::DroppedConnections
        )
    }

    fn stall_seconds(self, usual: f64) -> f64 {
        match self {
            // No leader changes, and the other clients should hardly notice.
            Self::SlowSenders | Self::SlowReaders => usual / 2.0,
            Self::UnreachableLeader => usual + ISR_SHRINK_DELAY.as_secs_f64(),
            _ => usual,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// Endless rounds, each with every fault once.
pub(super) fn order(faults: &[Fault], seed: u64) -> impl Iterator<Item = Fault> {
    let mut random = fastrand::Rng::with_seed(seed);
    let rounds = iter::repeat_with(move || {
        let mut round = faults.to_vec();
        random.shuffle(&mut round);
        round
    });
    rounds.take_while(|round| !round.is_empty()).flatten()
}

pub(super) struct Injector<'a, 'b> {
    pub(super) monitor: &'a mut Monitor<'b>,
    pub(super) slow_calls: &'a SlowCalls,
    /// The least duration of a fault.
    pub(super) hold: Duration,
}

impl Injector<'_, '_> {
    /// Injects the fault, ends it, and waits for the recovery.
    pub(super) fn run(&mut self, fault: Fault) -> anyhow::Result<()> {
        let id = self.target(fault)?;
        self.monitor.print(&format!("{fault} at broker {id}"));
        let begin = Instant::now();
        let usual = self.monitor.stall_seconds;
        self.monitor.stall_seconds = fault.stall_seconds(usual);
        self.monitor.longest_wait_seconds = 0.0;
        self.inject(fault, id)?;
        if fault.drops_packets() {
            self.endure()?;
            network::mend()?;
        }
        self.monitor.await_recovery()?;
        self.slow_calls.set_dns(Dns::Healthy)?;
        self.monitor.stall_seconds = usual;
        self.monitor.complete(Job::CleanUp)?;
        self.monitor.print(&format!(
            "{fault} is over after {} s; the longest wait of a record was {:.1} s",
            begin.elapsed().as_secs(),
            self.monitor.longest_wait_seconds
        ));
        Ok(())
    }

    /// The broker at which the fault hurts most.
    fn target(&mut self, fault: Fault) -> anyhow::Result<i32> {
        let id = self.highest(match fault {
            Fault::BlockedController | Fault::SlowDns | Fault::FailingDns => CONTROLLERS,
            _ => LEADERS,
        })?;
        let kills = matches!(fault, Fault::SlowDns | Fault::FailingDns | Fault::Kill);
        Ok(if kills && id == NEVER_KILLED {
            id + 1
        } else {
            id
        })
    }

    fn highest(&mut self, metric: &str) -> anyhow::Result<i32> {
        let mut highest = (0, 0);
        self.monitor
            .until(&format!("a broker reports {metric}"), |it, _| {
                for id in BROKERS {
                    let value = it.cluster.metric(id, metric).unwrap_or_default();
                    highest = highest.max((value as u64, id));
                }
                0 < highest.0
            })?;
        Ok(highest.1)
    }

    fn inject(&mut self, fault: Fault, id: i32) -> anyhow::Result<()> {
        match fault {
            Fault::Burst => {
                self.monitor.complete(Job::Prepare { leader: id })?;
                self.monitor.cluster.pause(id)?;
                self.monitor.begin(Job::Burst)?;
                self.monitor.watch(SHORT_PAUSE)?;
                self.monitor.cluster.resume(id)?;
                self.monitor.await_end(Job::Burst)
            }
            Fault::SlowSenders => self.add_slow_clients(Job::SlowSenders, id),
            Fault::SlowReaders => self.add_slow_clients(Job::SlowReaders, id),
            Fault::BlockedController => self.monitor.cluster.block(id, Listener::Controller),
            Fault::UnreachableLeader => self.monitor.cluster.block(id, Listener::Broker),
            Fault::DroppedConnections => self.monitor.cluster.drop_connections(id),
            Fault::SlowDns => {
                self.slow_calls.set_dns(Dns::Slow)?;
                self.monitor.cluster.kill(id)?;
                self.monitor.cluster.spawn(id)?;
                self.endure()
            }
            Fault::FailingDns => {
                self.slow_calls.set_dns(Dns::Failing)?;
                self.monitor.cluster.kill(id)?;
                self.endure()?;
                // A new process knows no addresses.
                self.slow_calls.set_dns(Dns::Healthy)?;
                self.monitor.cluster.spawn(id)
            }
            Fault::Kill => {
                self.monitor.complete(Job::Prepare { leader: id })?;
                self.monitor.cluster.kill(id)?;
                self.monitor.begin(Job::Burst)?;
                self.endure()?;
                self.monitor.await_end(Job::Burst)?;
                self.monitor.cluster.spawn(id)
            }
            Fault::Flapping => {
                let begin = Instant::now();
                while begin.elapsed() < 2 * self.hold {
                    self.monitor.cluster.pause(id)?;
                    self.monitor.watch(LONG_PAUSE)?;
                    self.monitor.cluster.resume(id)?;
                    self.monitor.watch(SHORT_PAUSE)?;
                }
                Ok(())
            }
        }
    }

    fn add_slow_clients(&mut self, job: Job, leader: i32) -> anyhow::Result<()> {
        self.monitor.complete(Job::Prepare { leader })?;
        self.monitor.complete(job)?;
        self.monitor.watch(self.hold)
    }

    /// Lets the fault take effect, and demands progress while it lasts.
    fn endure(&mut self) -> anyhow::Result<()> {
        self.monitor.watch(self.hold)?;
        self.monitor.await_progress()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_has_every_fault_in_an_order_that_the_seed_decides() {
        let all = Fault::value_variants();
        let rounds = |seed| order(all, seed).take(3 * all.len()).collect::<Vec<_>>();
        assert_eq!(rounds(1), rounds(1));
        assert_ne!(rounds(1), rounds(2));
        for round in rounds(1).chunks(all.len()) {
            assert!(all.iter().all(|fault| round.contains(fault)));
        }
        assert_eq!(order(&[], 1).next(), None);
    }
}
