//! A program that uses each released public item of the client, with its released type. It stops
//! compiling when an item disappears or changes.
//!
//! Never change or remove a line to make it compile. `cargo xtask client-api` checks later items.
#![allow(
    dead_code,
    unreachable_patterns,
    unused_imports,
    clippy::all,
    clippy::pedantic,
    reason = "the compiler checks these functions, and nothing calls them"
)]

use odradek_client::{TopicPartition, admin::offsets, assignors};

/// Compiles if the type has the traits.
macro_rules! implements {
    ($kind:ty: $($traits:tt)*) => {
        const _: fn() = || {
            fn has<T: $($traits)*>() {}
            has::<$kind>();
        };
    };
}

mod admin;
mod consumer;
mod other;
mod producer;

/// Compiles if the value has the type.
fn is<T: ?Sized>(_: &T) {}

#[test]
fn the_pairs_of_the_first_release_convert_to_partitions_and_back() {
    let pair: offsets::TopicPartition = ("orders".to_owned(), 3);
    let partition = TopicPartition::from(pair.clone());
    assert_eq!(partition, TopicPartition::new("orders", 3));
    let back: assignors::TopicPartition = partition.into();
    assert_eq!(back, pair);
    is::<odradek_client::admin::TopicPartition>(&pair);
}
