//! Decides how many partitions each member gets from each pool.
//!
//! The numbers start at those of the last assignment, and change only to even out the loads. With
//! equal subscriptions there is one pool, and the loads differ by at most one.

use std::collections::BTreeSet;

use super::Pool;

/// A move in one pool may allow a move in another. This limit bounds the time for long chains.
const ROUNDS_MAX: usize = 16;

/// Sets the quota of every seat.
pub(super) fn balance(pools: &mut [Pool<'_>], members: usize) {
    // Pools with few subscribers have little choice, so they choose first.
    pools.sort_by_key(|pool| pool.seats.len());
    let mut loads = vec![0; members];
    for pool in pools.iter_mut() {
        let mut rest = size(pool);
        for seat in &mut pool.seats {
            seat.quota = seat.previous.len().min(rest);
            rest -= seat.quota;
            loads[seat.member] += seat.quota;
        }
    }
    for _ in 0..ROUNDS_MAX {
        let moves: usize = pools.iter_mut().map(|it| even_out(it, &mut loads)).sum();
        if moves == 0 {
            return;
        }
    }
}

fn size(pool: &Pool<'_>) -> usize {
    pool.partitions.len() * pool.readers
}

/// Gives partitions to the subscriber with the least load: first those that nobody has, then those
/// of the subscriber with the most load. Returns their number.
fn even_out(pool: &mut Pool<'_>, loads: &mut [usize]) -> usize {
    let free = size(pool) - pool.seats.iter().map(|it| it.quota).sum::<usize>();
    let seats = &mut pool.seats;
    let mut takers: BTreeSet<_> = seats
        .iter()
        .map(|it| loads[it.member])
        .zip(0_usize..)
        .collect();
    let mut givers = takers.clone();
    givers.retain(|(_, seat)| 0 < seats[*seat].quota);
    let mut moves = 0;
    while let Some((least, taker)) = takers.pop_first() {
        if free <= moves {
            let Some((most, giver)) = givers.pop_last().filter(|(most, _)| least + 1 < *most)
            else {
                break;
            };
            seats[giver].quota -= 1;
            loads[seats[giver].member] -= 1;
            takers.remove(&(most, giver));
            takers.insert((most - 1, giver));
            givers.extend((0 < seats[giver].quota).then_some((most - 1, giver)));
        }
        seats[taker].quota += 1;
        loads[seats[taker].member] += 1;
        takers.insert((least + 1, taker));
        moves += 1;
    }
    moves
}
