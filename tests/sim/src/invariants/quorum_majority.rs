//! No step of an operator takes the quorum below its majority: a controller that reaches most of
//! the old voters begins a change only if it also reaches most of the new voters.
//!
//! A change is checked when it enters the controller's log. A bad change would never be committed.

use std::collections::{BTreeMap, BTreeSet};

use odradek_broker::simulation::SimulatedBroker;

use crate::{clients::World, faults::Event, host::Host, network::Network};

/// A controller may not notice a shorter absence: it collects responses for three seconds.
const UNNOTICED_MS: u64 = 3500;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct QuorumMajority {
    /// The last time at which the first host could reach a process on the second host.
    reached_ms: BTreeMap<(usize, usize), u64>,
    /// The hosts that were active controllers at the last check, and were changing no voters.
    settled: BTreeSet<usize>,
}

impl QuorumMajority {
    /// Must be called after each millisecond.
    pub(crate) fn check(
        &mut self,
        hosts: &[Host],
        network: &Network,
        world: &mut World,
    ) -> Result<(), String> {
        let now_ms = world.now_ms;
        for (at, host) in hosts.iter().enumerate() {
            for (other, machine) in hosts.iter().enumerate() {
                if machine.is_up() && network.connects(at, other) {
                    self.reached_ms.insert((at, other), now_ms);
                }
            }
            let was_settled = self.settled.remove(&at);
            let Some(sets) = host.broker().and_then(SimulatedBroker::voter_sets) else {
                continue;
            };
            world.voters = sets.iter().map(Vec::len).min().unwrap_or(0);
            let [old, new] = sets.as_slice() else {
                self.settled.insert(at);
                continue;
            };
            if !was_settled {
                continue;
            }
            world.count(Event::VoterChange);
            if self.reaches_most(at, old, now_ms) && !self.reaches_most(at, new, now_ms) {
                let id = at + 1;
                return Err(format!(
                    "broker {id} changes the voters from {old:?} to {new:?}, of which most are \
                     unreachable"
                ));
            }
        }
        Ok(())
    }

    fn reaches_most(&self, at: usize, voters: &[i32], now_ms: u64) -> bool {
        let reached = voters.iter().filter(|id| {
            let last_ms = self.reached_ms.get(&(at, **id as usize - 1));
            last_ms.is_some_and(|last_ms| now_ms <= *last_ms + UNNOTICED_MS)
        });
        voters.len() / 2 < reached.count()
    }
}
