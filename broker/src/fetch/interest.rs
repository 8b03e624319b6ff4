//! The ready queue between appends and long polls: it lists the changed partitions of a fetch.
//!
//! A partition that changes marks its token here. A fetch takes the marked tokens and reads only
//! those partitions. So an idle fetch over a thousand partitions costs nothing per poll, and a
//! publish costs one short lock for each fetch that watches the partition.
//!
//! **Invariant:** a token is taken *before* its partition is read, so a change that comes during
//! the read marks it again and cannot be missed. A token is in the queue at most once.

use std::{
    collections::VecDeque,
    future::poll_fn,
    mem,
    task::{Context, Poll, Waker},
};

use parking_lot::{Mutex, MutexGuard};

use crate::replica::Watcher;

/// The marked tokens of one fetch session (or sessionless fetch), and the signal that wakes it.
#[derive(Debug, Default)]
pub(crate) struct Interest {
    queue: Mutex<Queue>,
    is_follower: bool,
}

#[derive(Debug, Default)]
struct Queue {
    ready: VecDeque<usize>,
    /// Indexed by token: whether it is in `ready`.
    marked: Vec<bool>,
    has_rung: bool,
    latest_fetch: u64,
    waker: Option<Waker>,
}

impl Interest {
    /// An empty queue, for a follower or for a consumer.
    pub(crate) fn new(is_follower: bool) -> Self {
        Self {
            is_follower,
            ..Self::default()
        }
    }

    /// Marks a token at the end of the queue, and wakes the waiting fetch. Does nothing if the
    /// token is already marked.
    pub(crate) fn mark(&self, token: usize) {
        let mut queue = self.queue.lock();
        if queue.push(token) {
            wake(queue);
        }
    }

    /// Marks tokens without waking anyone: the caller is the fetch itself.
    pub(crate) fn put_back(&self, tokens: impl IntoIterator<Item = usize>) {
        let mut queue = self.queue.lock();
        for token in tokens {
            queue.push(token);
        }
    }

    /// Marks tokens ahead of all others, in the given order, without waking anyone.
    pub(crate) fn put_first(&self, tokens: impl IntoIterator<Item = usize>) {
        let mut tokens = tokens.into_iter().peekable();
        if tokens.peek().is_none() {
            return;
        }
        let mut queue = self.queue.lock();
        let others = mem::take(&mut queue.ready);
        queue.marked.fill(false);
        for token in tokens.chain(others) {
            queue.push(token);
        }
    }

    /// Wakes the waiting fetch, or the next one to wait, without marking a token.
    pub(crate) fn ring(&self) {
        let mut queue = self.queue.lock();
        queue.has_rung = true;
        wake(queue);
    }

    /// Moves every marked token into `taken`, first marked first.
    pub(crate) fn take_into(&self, taken: &mut VecDeque<usize>) {
        let Queue { ready, marked, .. } = &mut *self.queue.lock();
        while let Some(token) = ready.pop_front() {
            if let Some(flag) = marked.get_mut(token) {
                *flag = false;
            }
            taken.push_back(token);
        }
    }

    /// Waits for marks and drops them, for a single waiter that reads all its partitions again.
    pub(crate) async fn changed(&self) {
        let number = self.begin_fetch();
        poll_fn(|context| self.poll_marked(number, context)).await;
        self.take_into(&mut VecDeque::new());
    }

    /// Numbers a new fetch. Its client has abandoned all earlier ones, so they are no longer woken.
    pub(crate) fn begin_fetch(&self) -> u64 {
        let mut queue = self.queue.lock();
        queue.latest_fetch += 1;
        queue.latest_fetch
    }

    /// Is ready for the latest fetch if a token is marked, or after [`ring`](Self::ring).
    pub(crate) fn poll_marked(&self, fetch: u64, context: &Context<'_>) -> Poll<()> {
        let mut queue = self.queue.lock();
        if fetch != queue.latest_fetch {
            return Poll::Pending;
        }
        if mem::take(&mut queue.has_rung) || !queue.ready.is_empty() {
            return Poll::Ready(());
        }
        queue.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

fn wake(mut queue: MutexGuard<'_, Queue>) {
    let waker = queue.waker.take();
    drop(queue);
    if let Some(waker) = waker {
        waker.wake();
    }
}

impl Queue {
    fn push(&mut self, token: usize) -> bool {
        if self.marked.len() <= token {
            self.marked.resize(token + 1, false);
        }
        let Some(flag) = self.marked.get_mut(token) else {
            return false;
        };
        if mem::replace(flag, true) {
            return false;
        }
        self.ready.push_back(token);
        true
    }
}

impl Watcher for Interest {
    fn partition_changed(&self, token: usize) {
        self.mark(token);
    }

    fn wants_uncommitted(&self) -> bool {
        self.is_follower
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Interest {
        fn take(&self) -> VecDeque<usize> {
            let mut taken = VecDeque::new();
            self.take_into(&mut taken);
            taken
        }
    }

    #[test]
    fn a_token_marked_twice_is_taken_once_in_the_order_of_marking() {
        let interest = Interest::default();
        for token in [3, 1, 3, 2, 1] {
            interest.mark(token);
        }
        assert_eq!(interest.take(), [3, 1, 2]);
        assert!(interest.take().is_empty());
        interest.mark(3);
        assert_eq!(interest.take(), [3]);
    }

    #[tokio::test]
    async fn a_mark_before_the_wait_is_not_missed() {
        let interest = Interest::default();
        interest.mark(0);
        let [abandoned, latest] = [(); 2].map(|()| interest.begin_fetch());
        assert!(
            interest
                .poll_marked(abandoned, &Context::from_waker(Waker::noop()))
                .is_pending()
        );
        poll_fn(|it| interest.poll_marked(latest, it)).await;
        assert_eq!(interest.take(), [0]);
    }

    #[test]
    fn tokens_put_back_stand_behind_those_already_marked() {
        let interest = Interest::default();
        interest.mark(5);
        interest.put_back([1, 5, 2]);
        assert_eq!(interest.take(), [5, 1, 2]);
    }
}
