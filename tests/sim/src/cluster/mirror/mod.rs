//! One seed of two clusters: an application moves from one to the other, and sometimes back.
//!
//! Both clusters have the faults and the checks of a single one. The people and the clients are
//! one future, which is polled once in each millisecond.
//!
//! - [`sites`]: the clusters, the clock and the faults
//! - [`caller`]: requests as `async` calls
//! - [`topics`]: the application's topics; [`producers`] and [`group`]: its clients
//! - [`tool`]: the requests of `odradek mirror`
//! - [`audit`]: the checks after a promotion and at the end
//! - [`migration`]: the order of the steps

mod audit;
mod caller;
mod group;
mod migration;
mod producers;
mod sites;
mod tool;
mod topics;

use std::task::{Context, Poll, Waker};

use crate::{faults::AccidentKind, outcome::RunOutcome, panics, trace::Trace};
use sites::Sites;

/// The other accidents change the names or the number of the machines.
pub(crate) const ACCIDENTS: &[AccidentKind] = &[
    AccidentKind::RestoredVolume,
    AccidentKind::RestoredLeader,
    AccidentKind::LongAbsence,
    AccidentKind::ClockJump,
    AccidentKind::FlippedBit,
    AccidentKind::FlippedMetadata,
];

/// Runs the seed to its end, or until a check fails. With `relay`, both clusters get one.
pub(crate) fn run(
    brokers: usize,
    accidents: &[AccidentKind],
    seed: u64,
    relay: Option<fastrand::Rng>,
    trace: Trace,
) -> RunOutcome {
    let sites = Sites::new(brokers, accidents, seed, trace);
    if let Some(mut random) = relay {
        for site in sites.both() {
            site.with(|it| it.add_relay(&mut random));
        }
    }
    let result = drive(&sites);
    sites.into_outcome(result)
}

fn drive(sites: &Sites) -> Result<(), String> {
    panics::forget();
    let mut migration = Box::pin(migration::run(sites));
    let mut context = Context::from_waker(Waker::noop());
    loop {
        if let Poll::Ready(result) = migration.as_mut().poll(&mut context) {
            return result;
        }
        sites.tick()?;
        panics::last().map_or(Ok(()), Err)?;
    }
}
