//! Limits how many partitions move at a time.
//!
//! If all partitions moved at once, all moves would finish late. Until then the old replicas need
//! disk space too, and a failure would interrupt all copies.

use std::collections::BTreeMap;

use super::Move;

/// Removes from `left` the reassignments that may begin now, and returns them in order. No broker
/// copies more than `most` partitions at a time (0 counts as 1). `receiving` names a broker once
/// for each partition that it is already copying. A reassignment that copies nothing always begins.
pub fn take_next<'a>(
    left: &mut Vec<Move<'a>>,
    receiving: impl IntoIterator<Item = i32>,
    most: usize,
) -> Vec<Move<'a>> {
    let mut copies = BTreeMap::<i32, usize>::new();
    for broker in receiving {
        *copies.entry(broker).or_default() += 1;
    }
    let (next, later) = std::mem::take(left).into_iter().partition(|it| {
        let has_room = |id: &i32| copies.get(id).is_none_or(|copies| *copies < most.max(1));
        let may_begin = it.new_brokers().all(has_room);
        if may_begin {
            for broker in it.new_brokers() {
                *copies.entry(*broker).or_default() += 1;
            }
        }
        may_begin
    });
    *left = later;
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(index: i32, to: &[i32]) -> Move<'static> {
        Move {
            topic: "t",
            index,
            from: vec![1, 2],
            to: to.to_vec(),
            bytes: 1,
        }
    }

    #[test]
    fn no_broker_copies_more_than_it_may_and_new_leaders_do_not_wait() {
        let all = [
            to(0, &[3, 2]),
            to(1, &[3, 4]),
            to(2, &[4, 2]),
            to(3, &[2, 1]),
        ];
        let mut left = all.to_vec();
        let begin = |left: &mut Vec<_>, receiving: &[i32], most| {
            let next = take_next(left, receiving.iter().copied(), most);
            next.iter().map(|it| it.index).collect::<Vec<_>>()
        };
        assert_eq!(begin(&mut left, &[], 1), [0, 2, 3]);
        assert_eq!(begin(&mut left, &[4], 1), [0; 0]);
        assert_eq!(begin(&mut left, &[4], 2), [1]);
        assert!(left.is_empty());
        // A limit of 0 counts as 1, or no copy would ever begin.
        assert_eq!(begin(&mut all.to_vec(), &[], 0), [0, 2, 3]);
    }
}
