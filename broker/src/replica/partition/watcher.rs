//! Notifies fetch sessions and waiting fetches when a partition changes.
//!
//! **Invariant:** a watcher is called after the change is visible to readers. The caller may hold
//! the log's lock, so a watcher must not block or change the log.
//!
//! The call does not say what has changed: the watcher reads the partition itself.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use slab::Slab;
use smallvec::SmallVec;

/// A callback for changes of a partition.
pub(crate) trait Watcher: fmt::Debug + Send + Sync {
    /// The log end, high watermark, log start, leader epoch or existence of a partition changed.
    ///
    /// `token` is the value given at registration. The call runs on the thread that made the
    /// change, so it must be short. One more call may come just after the watcher was unregistered.
    fn partition_changed(&self, token: usize);

    /// Whether records above the high watermark concern this watcher.
    fn wants_uncommitted(&self) -> bool {
        true
    }
}

/// A registration, to be given back to [`Watchers::unregister`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WatcherKey(usize);

/// The watchers of one partition. Their number is limited by the number of fetches and fetch
/// sessions.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    registered: Mutex<Slab<(Arc<dyn Watcher>, usize)>>,
}

impl Watchers {
    /// Calls `watcher` with `token` at every change from now on.
    pub(crate) fn register(&self, watcher: Arc<dyn Watcher>, token: usize) -> WatcherKey {
        WatcherKey(self.registered.lock().insert((watcher, token)))
    }

    /// Ends a registration. Call this exactly once for each key.
    pub(crate) fn unregister(&self, key: WatcherKey) {
        let mut registered = self.registered.lock();
        registered.try_remove(key.0);
        if registered.is_empty() {
            // An idle partition keeps no memory for watchers.
            *registered = Slab::new();
        }
    }

    /// Calls every watcher.
    pub(crate) fn notify(&self) {
        self.notify_if(|_| true);
    }

    /// Call this in place of [`notify`](Self::notify) if only the log end has moved.
    pub(crate) fn notify_of_uncommitted(&self) {
        self.notify_if(|watcher| watcher.wants_uncommitted());
    }

    fn notify_if(&self, is_concerned: impl Fn(&Arc<dyn Watcher>) -> bool) {
        // The list is copied, so that its lock is free during the calls. A watcher takes its own
        // locks, and may call `register` while it holds them.
        let watchers: SmallVec<_, 4> = self
            .registered
            .lock()
            .iter()
            .filter(|(_, (watcher, _))| is_concerned(watcher))
            .map(|(_, entry)| entry.clone())
            .collect();
        for (watcher, token) in watchers {
            watcher.partition_changed(token);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default)]
    struct Calls(Mutex<Vec<usize>>);

    impl Watcher for Calls {
        fn partition_changed(&self, token: usize) {
            self.0.lock().push(token);
        }
    }

    #[derive(Debug)]
    struct Consumer(Arc<Calls>);

    impl Watcher for Consumer {
        fn partition_changed(&self, token: usize) {
            self.0.partition_changed(token);
        }

        fn wants_uncommitted(&self) -> bool {
            false
        }
    }

    #[test]
    fn uncommitted_records_wake_no_consumer() {
        let watchers = Watchers::default();
        let calls = Arc::new(Calls::default());
        watchers.register(Arc::clone(&calls) as Arc<dyn Watcher>, 1);
        watchers.register(Arc::new(Consumer(Arc::clone(&calls))), 2);
        watchers.notify_of_uncommitted();
        watchers.notify();
        assert_eq!(*calls.0.lock(), [1, 1, 2]);
    }

    #[test]
    fn each_registration_is_notified_with_its_own_token_until_it_ends() {
        let watchers = Watchers::default();
        let calls = Arc::new(Calls::default());
        let first = watchers.register(Arc::clone(&calls) as Arc<dyn Watcher>, 1);
        watchers.register(Arc::clone(&calls) as Arc<dyn Watcher>, 2);
        watchers.notify();
        watchers.unregister(first);
        watchers.notify();
        assert_eq!(*calls.0.lock(), [1, 2, 2]);
    }
}
