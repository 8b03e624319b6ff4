//! Fills the quotas of one pool with partitions.
//!
//! A partition is near a member if it has a replica in the member's rack. A member first keeps its
//! near partitions, then takes free near ones, then keeps its other ones, and then takes any.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Partition, Partitions, Pool, Racks};

struct Placement<'a, 'b> {
    pool: Pool<'a>,
    /// How many readers each partition still lacks; never 0.
    free: BTreeMap<Partition, usize>,
    targets: &'b mut [Partitions],
}

/// Adds the partitions of `pool` to the targets of its subscribers.
pub(super) fn place(mut pool: Pool<'_>, targets: &mut [Partitions]) {
    let gaining = pool.seats.iter().filter(|it| it.previous.len() < it.quota);
    let gaining: BTreeSet<_> = gaining.filter_map(|it| it.rack).collect();
    for seat in &mut pool.seats {
        // A member gives up the last partitions: those near a taker, and from all topics alike.
        seat.previous.sort_by_cached_key(|partition| {
            let is_wanted = pool.partitions[partition]
                .iter()
                .any(|it| gaining.contains(it));
            (is_wanted, partition.1)
        });
    }
    let free = pool
        .partitions
        .keys()
        .map(|it| (*it, pool.readers))
        .collect();
    let mut placement = Placement {
        pool,
        free,
        targets,
    };
    placement.keep(|rack, racks| rack.is_some_and(|rack| racks.contains(&rack)));
    placement.deal_near();
    placement.keep(|_, _| true);
    placement.deal_rest();
}

impl Placement<'_, '_> {
    /// Gives the partition to the seat, if both have room.
    fn give(&mut self, seat: usize, partition: Partition) {
        let seat = &mut self.pool.seats[seat];
        if let Some(lacking) = self.free.get_mut(&partition)
            && 0 < seat.quota
        {
            self.targets[seat.member].insert(partition);
            seat.quota -= 1;
            *lacking -= 1;
            if *lacking == 0 {
                self.free.remove(&partition);
            }
        }
    }

    fn keep(&mut self, may_stay: impl Fn(Option<&str>, &Racks<'_>) -> bool) {
        for position in 0..self.pool.seats.len() {
            let seat = &mut self.pool.seats[position];
            let rack = seat.rack;
            let racks = &self.pool.partitions;
            let kept = seat.previous.extract_if(.., |it| may_stay(rack, racks[it]));
            for partition in kept.collect::<Vec<_>>() {
                self.give(position, partition);
            }
        }
    }

    /// Gives each free partition to the near rack that has the most room.
    fn deal_near(&mut self) {
        let mut by_rack = BTreeMap::<_, Vec<_>>::new();
        for seat in self.turns() {
            if let Some(rack) = self.pool.seats[seat].rack {
                by_rack.entry(rack).or_default().push(seat);
            }
        }
        for partition in self.free_partitions() {
            let racks = self.pool.partitions[&partition].iter();
            let rack = racks.max_by_key(|rack| by_rack.get(*rack).map(Vec::len));
            if let Some(seat) = rack.and_then(|rack| by_rack.get_mut(rack)?.pop()) {
                self.give(seat, partition);
            }
        }
    }

    fn deal_rest(&mut self) {
        for (seat, partition) in self.turns().into_iter().zip(self.free_partitions()) {
            self.give(seat, partition);
        }
    }

    /// Each partition, once for each reader that it lacks.
    fn free_partitions(&self) -> Vec<Partition> {
        let free = self.free.iter();
        free.flat_map(|(it, lacking)| std::iter::repeat_n(*it, *lacking))
            .collect()
    }

    /// The seats in turn, each as often as it has room. So a topic is spread over many members.
    fn turns(&self) -> Vec<usize> {
        let mut queue: VecDeque<_> = self
            .pool
            .seats
            .iter()
            .map(|it| it.quota)
            .enumerate()
            .collect();
        let mut turns = Vec::new();
        while let Some((seat, room)) = queue.pop_front() {
            if 0 < room {
                turns.push(seat);
                queue.push_back((seat, room - 1));
            }
        }
        turns
    }
}
