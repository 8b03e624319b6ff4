//! Kafka's numbers that are easily mistaken for each other, each with a type of its own.
//!
//! Messages and records on the wire and on disk keep plain integers. The code that reads or builds
//! a message converts them: with `BrokerId(7)` if the number is always present, with
//! [`BrokerId::from_wire`] and [`BrokerId::to_wire`] if it may be absent.
//!
//! **Invariant:** "none" is never a value of these types. On the wire Kafka writes -1 for "no
//! leader" or "no epoch". Here that is `Option::None`, so that no code compares with -1, counts
//! from it, or looks it up by mistake. `None` is less than every number, as -1 is.

use std::{
    fmt,
    ops::{Add, Sub},
};

/// The value that Kafka writes for an absent number.
const ABSENT: i8 = -1;

macro_rules! numbers {
    ($( $(#[$about:meta])* $name:ident($inner:ty); )*) => { $(
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(transparent)]
        pub struct $name(pub $inner);

        impl $name {
            /// Reads a field in which -1 stands for "none". Kafka gives no other meaning to
            /// negative numbers in such fields, so all of them are `None`.
            pub const fn from_wire(number: $inner) -> Option<Self> {
                if number < 0 { None } else { Some(Self(number)) }
            }

            /// The content of a field in which -1 stands for "none".
            pub fn to_wire(number: Option<Self>) -> $inner {
                number.map_or(<$inner>::from(ABSENT), |number| number.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        /// There is no `From` in the other direction, because a plain number may be -1.
        impl From<$name> for $inner {
            fn from(number: $name) -> Self {
                number.0
            }
        }
    )* };
}

numbers! {
    /// A broker: its `node.id`, at least 0.
    BrokerId(i32);

    /// Counts the changes of a partition's leader, from 0. Records carry the epoch of the leader
    /// that appended them.
    LeaderEpoch(i32);

    /// Counts the changes of a partition's state (leader, replicas, in-sync replicas), from 0.
    PartitionEpoch(i32);

    /// The position of a record in its partition's log, from 0. As the end of a range or a log, it
    /// is the position of the next record.
    Offset(i64);
}

impl BrokerId {
    /// Converts a list of ids from the wire. Such lists never contain "none".
    pub fn list_from_wire(ids: &[i32]) -> Vec<Self> {
        ids.iter().copied().map(Self).collect()
    }

    /// The ids as a list on the wire.
    pub fn list_to_wire(ids: &[Self]) -> Vec<i32> {
        ids.iter().map(|id| id.0).collect()
    }
}

impl LeaderEpoch {
    /// The epoch of the next leader.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl PartitionEpoch {
    /// The epoch after the next change.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Add<i64> for Offset {
    type Output = Self;

    fn add(self, records: i64) -> Self {
        Self(self.0 + records)
    }
}

/// The number of offsets between the two.
impl Sub for Offset {
    type Output = i64;

    fn sub(self, earlier: Self) -> i64 {
        self.0 - earlier.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minus_one_on_the_wire_is_none_and_comes_back_as_minus_one() {
        assert_eq!(BrokerId::from_wire(-1), None);
        assert_eq!(BrokerId::to_wire(None), -1);
        assert_eq!(Offset::to_wire(None), -1);
        assert_eq!(LeaderEpoch::from_wire(0), Some(LeaderEpoch(0)));
        assert_eq!(LeaderEpoch::to_wire(Some(LeaderEpoch(7))), 7);
    }

    #[test]
    fn none_is_less_than_every_number() {
        assert!(LeaderEpoch::from_wire(-1) < LeaderEpoch::from_wire(0));
    }

    #[test]
    fn numbers_are_printed_bare_and_obey_a_width() {
        assert_eq!(format!("{}|{:3}", BrokerId(1), Offset(42)), "1| 42");
    }
}
