//! Passes messages between the consumer and its membership.
//!
//! **Invariant:** each field has one writer, which its comment names. The membership sets a notice,
//! and the consumer removes it when it is done.

use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use super::{
    events::{Done, Identity, Notice},
    subscription::Subscription,
};
use crate::error::Error;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Link {
    messages: Mutex<Messages>,
    /// Wakes the membership when there is a message.
    pub(crate) for_membership: Notify,
}

#[derive(Debug)]
struct Messages {
    /// Written by the consumer: its subscription, and the number of subscribe calls.
    subscription: Option<Subscription>,
    subscribed: u64,
    /// Written by the consumer: the number of unsubscribe calls.
    unsubscribed: u64,
    /// Written by the consumer: the time of its last poll.
    polled_at: Option<Instant>,
    /// Written by the consumer: the notice that it has handled.
    done: Option<(u64, Done)>,
    /// Written by the consumer: whether a commit that it sent as a member was refused.
    is_doubted: bool,
    /// Written by the membership: the instruction for the poll.
    notice: Option<(u64, Notice)>,
    /// Written by the membership: the number of the newest notice.
    noticed: u64,
    /// Written by the membership: an error for the poll to return.
    error: Option<Error>,
    identity: Identity,
    awaits_poll: bool,
}

/// A copy of the consumer's messages, for the membership.
#[derive(Debug)]
pub(crate) struct Said {
    pub(crate) subscription: Option<Subscription>,
    /// Changes when the consumer subscribes, even to the same topics.
    pub(crate) subscribed: u64,
    /// Changes when the consumer unsubscribes.
    pub(crate) unsubscribed: u64,
    pub(crate) polled_at: Option<Instant>,
    pub(crate) done: Option<(u64, Done)>,
    pub(crate) is_doubted: bool,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            messages: Mutex::new(Messages {
                subscription: None,
                subscribed: 0,
                unsubscribed: 0,
                polled_at: None,
                done: None,
                is_doubted: false,
                notice: None,
                noticed: 0,
                error: None,
                identity: Identity::unknown(),
                awaits_poll: true,
            }),
            for_membership: Notify::new(),
        }
    }
}

/// The consumer's side.
impl Link {
    pub(crate) fn subscribe(&self, subscription: Subscription) {
        let mut messages = self.messages.lock();
        messages.subscription = Some(subscription);
        messages.subscribed += 1;
        drop(messages);
        self.for_membership.notify_one();
    }

    /// Clears the subscription, and drops any pending notice or error.
    pub(crate) fn unsubscribe(&self) {
        let mut messages = self.messages.lock();
        messages.subscription = None;
        messages.unsubscribed += 1;
        messages.polled_at = None;
        messages.notice = None;
        messages.done = None;
        messages.error = None;
        messages.identity = Identity::unknown();
        drop(messages);
        self.for_membership.notify_one();
    }

    pub(crate) fn polled(&self, now: Instant) {
        let mut messages = self.messages.lock();
        messages.polled_at = Some(now);
        if messages.awaits_poll {
            self.for_membership.notify_one();
        }
    }

    /// The pending notice, with the number to pass to `done`.
    pub(crate) fn notice(&self) -> Option<(u64, Notice)> {
        self.messages.lock().notice.clone()
    }

    pub(crate) fn done(&self, number: u64, done: Done) {
        let mut messages = self.messages.lock();
        if messages
            .notice
            .as_ref()
            .is_some_and(|(noticed, _)| *noticed == number)
        {
            messages.notice = None;
            messages.done = Some((number, done));
        }
        drop(messages);
        self.for_membership.notify_one();
    }

    pub(crate) fn take_error(&self) -> Option<Error> {
        self.messages.lock().error.take()
    }

    /// Reports a refused commit: the consumer may no longer be a member.
    pub(crate) fn doubt(&self) {
        self.messages.lock().is_doubted = true;
        self.for_membership.notify_one();
    }

    pub(crate) fn identity(&self) -> Identity {
        self.messages.lock().identity.clone()
    }

    /// Whether the consumer has a subscription.
    pub(crate) fn is_subscribed(&self) -> bool {
        self.messages.lock().subscription.is_some()
    }
}

/// The membership's side.
impl Link {
    pub(crate) fn hear(&self) -> Said {
        let mut messages = self.messages.lock();
        Said {
            subscription: messages.subscription.clone(),
            subscribed: messages.subscribed,
            unsubscribed: messages.unsubscribed,
            polled_at: messages.polled_at,
            done: messages.done.take(),
            is_doubted: std::mem::take(&mut messages.is_doubted),
        }
    }

    /// Publishes the membership's state, unless the consumer has unsubscribed since the caller read
    /// `unsubscribed`. Returns true if there is a new notice for the poll.
    pub(crate) fn tell(
        &self,
        unsubscribed: u64,
        (number, notice): (u64, Option<&Notice>),
        identity: &Identity,
        awaits_poll: bool,
    ) -> bool {
        let mut messages = self.messages.lock();
        if messages.unsubscribed != unsubscribed {
            return false;
        }
        messages.identity.clone_from(identity);
        messages.awaits_poll = awaits_poll;
        let is_new = messages.noticed != number;
        if is_new {
            messages.noticed = number;
            messages.notice = notice.map(|notice| (number, notice.clone()));
        }
        is_new && notice.is_some()
    }

    pub(crate) fn fail(&self, error: Error) {
        self.messages.lock().error = Some(error);
    }
}
