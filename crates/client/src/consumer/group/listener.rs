//! The callbacks of a consumer when its partitions change.

use std::{future::ready, pin::Pin};

use crate::{TopicPartition, consumer::Consumer};

/// The future that a listener method returns. Create it with `Box::pin(async move { … })`.
pub type Call<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// Callbacks for assigned, revoked and lost partitions. They run one after the other, inside
/// [`poll`](Consumer::poll), [`unsubscribe`](Consumer::unsubscribe) and [`close`](Consumer::close).
/// Only `assigned` can get an empty list.
///
/// If a poll is cancelled during a callback, the next poll repeats that callback.
///
/// ```no_run
/// use odradek_client::{
///     Consumer, TopicPartition,
///     consumer::group::listener::{Call, RebalanceListener},
/// };
///
/// struct Announcer;
///
/// impl RebalanceListener for Announcer {
///     fn revoked<'a>(
///         &'a mut self,
///         consumer: &'a Consumer,
///         partitions: &'a [TopicPartition],
///     ) -> Call<'a> {
///         Box::pin(async move {
///             println!("giving up {partitions:?}");
///             if let Err(error) = consumer.commit().await {
///                 println!("somebody will read some records again: {error}");
///             }
///         })
///     }
/// }
/// ```
pub trait RebalanceListener: Send {
    /// Called after a rebalance, with new partitions. Reading has not begun yet, so a
    /// [`seek`](Consumer::seek) can set the first position. The list is empty if there are no new
    /// partitions.
    fn assigned<'a>(
        &'a mut self,
        _consumer: &'a Consumer,
        _partitions: &'a [TopicPartition],
    ) -> Call<'a> {
        Box::pin(ready(()))
    }

    /// Called before these partitions are given up. The consumer still owns them and can commit.
    /// With auto commit this is done already.
    fn revoked<'a>(
        &'a mut self,
        _consumer: &'a Consumer,
        _partitions: &'a [TopicPartition],
    ) -> Call<'a> {
        Box::pin(ready(()))
    }

    /// Called if the group has removed this consumer. Other members may already own the partitions,
    /// and nothing can be committed. By default the same as [`revoked`](Self::revoked).
    fn lost<'a>(
        &'a mut self,
        consumer: &'a Consumer,
        partitions: &'a [TopicPartition],
    ) -> Call<'a> {
        self.revoked(consumer, partitions)
    }
}
