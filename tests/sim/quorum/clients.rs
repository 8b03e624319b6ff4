//! Clients that write unique numbers and read from the active leader.

use std::{sync::Arc, time::Duration};

use odradek_quorum::ProposeError;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::{life::Machines, machine::Surroundings};

/// How long a client waits for a response. A write that times out may still be committed.
const PATIENCE: Duration = Duration::from_secs(2);

/// Writes and reads until `is_over`.
#[allow(clippy::needless_for_each)]
pub(crate) async fn run(
    client: u64,
    machines: Machines,
    around: Surroundings,
    is_over: Arc<Mutex<bool>>,
) {
    let mut random = around.random.lock().fork();
    let mut next = client << 32;
    while !*is_over.lock() {
        sleep(Duration::from_millis(random.u64(1..40))).await;
        let processes = machines.processes();
        let Some(process) = random.choice(&processes) else {
            continue;
        };
        let who = process.quorum.view().me();
        let Some(epoch) = process.quorum.view().active_epoch() else {
            continue;
        };
        if !process.life.is_going_on() {
            continue;
        }
        around.checks.leads(epoch, who);
        let last = around.checks.last_acknowledged();
        // Confirm only sometimes: a leader that is cut off must get proposals, too.
        if random.bool() && process.quorum.proposer().confirm(epoch).await.is_ok() {
            around.checks.read(who, process.ledger.last_index(), last);
            around.trace.event("linearizable read", who);
        }
        // Sometimes the leader changes between decision and proposal.
        if random.u32(..20) == 0 {
            sleep(Duration::from_millis(random.u64(1..600))).await;
        }
        let values: Vec<u64> = (next..next + random.u64(1..4)).collect();
        next += values.len() as u64;
        let mut payload = |value: &u64| {
            let mut bytes = value.to_be_bytes().to_vec();
            bytes.resize(random.usize(8..200), 0);
            bytes.into()
        };
        let payloads = values.iter().map(&mut payload).collect();
        let proposed = process.quorum.proposer().propose(payloads, epoch);
        let outcome = timeout(PATIENCE, proposed).await;
        around.trace.event("answer", (&values, &outcome));
        if !process.life.is_going_on() {
            // A dead process sends no response.
            continue;
        }
        match outcome {
            Ok(Ok(last)) => {
                around.trace.event("write acknowledged", last);
                for (value, back) in values.iter().rev().zip(0..) {
                    let id = odradek_quorum::LogId {
                        index: last.index - back,
                        ..last
                    };
                    around.checks.acknowledged(*value, id);
                }
            }
            Ok(Err(ProposeError::NotLeader { .. } | ProposeError::DiskFull(_))) => {
                around.trace.event("write refused", &values);
                values
                    .iter()
                    .for_each(|value| around.checks.refused(*value));
            }
            Ok(Err(_)) | Err(_) => around.trace.event("write of unknown outcome", &values),
        }
    }
}
