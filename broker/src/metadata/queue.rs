//! The requests that wait for the controller loop.
//!
//! **Invariant:** a request that keeps partitions available has its own queue, and waits for at
//! most one commit of other requests, however many requests clients send.

use std::iter;

use tokio::sync::mpsc;

use super::request::{ChangeError, Request};

/// The length of each queue. When it is full, callers wait.
const QUEUE_REQUESTS_MAX: usize = 256;

/// The most requests that are committed together. If the commit fails, all of them fail.
const GROUP_REQUESTS_MAX: usize = 64;

/// After this many urgent groups, one ordinary request gets its turn.
const URGENT_GROUPS_MAX: usize = 16;

#[derive(Debug, Clone)]
pub(super) struct Sender {
    urgent: mpsc::Sender<Request>,
    ordinary: mpsc::Sender<Request>,
}

#[derive(Debug)]
pub(super) struct Receiver {
    urgent: mpsc::Receiver<Request>,
    ordinary: mpsc::Receiver<Request>,
    /// The urgent groups in a row that have passed an ordinary request.
    urgent_groups: usize,
}

pub(super) fn channel() -> (Sender, Receiver) {
    let urgent = mpsc::channel(QUEUE_REQUESTS_MAX);
    let ordinary = mpsc::channel(QUEUE_REQUESTS_MAX);
    let sender = Sender {
        urgent: urgent.0,
        ordinary: ordinary.0,
    };
    (
        sender,
        Receiver {
            urgent: urgent.1,
            ordinary: ordinary.1,
            urgent_groups: 0,
        },
    )
}

fn is_urgent(request: &Request) -> bool {
    if let Request::Announced(_, request) = request {
        return is_urgent(request);
    }
    matches!(
        request,
        Request::RegisterBroker { .. }
            | Request::ChangeLife { .. }
            | Request::FailOver { .. }
            | Request::Fence { .. }
            | Request::AlterPartitions { .. }
            | Request::ReplaceUnreachableLeader { .. }
            | Request::ReplaceSlowLeaders(..)
            | Request::ReviewPartitions { .. }
    )
}

impl Sender {
    pub(super) async fn send(&self, request: Request) -> Result<(), ChangeError> {
        let queue = if is_urgent(&request) {
            &self.urgent
        } else {
            &self.ordinary
        };
        queue.send(request).await.map_err(|_| ChangeError::Stopped)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.urgent.is_closed()
    }
}

impl Receiver {
    /// Waits for requests that may be committed together. Requests that the caller does not take
    /// stay in the queue, except for the first. `None` without senders. May be cancelled.
    pub(super) async fn next_group(&mut self) -> Option<impl Iterator<Item = Request>> {
        let is_overdue = URGENT_GROUPS_MAX <= self.urgent_groups;
        let first = tokio::select! {
            biased; // Urgent requests first.
            request = self.urgent.recv(), if !is_overdue => request?,
            request = self.ordinary.recv() => request?,
        };
        let is_urgent = is_urgent(&first);
        let is_passing = is_urgent && !self.ordinary.is_empty();
        self.urgent_groups = if is_passing {
            self.urgent_groups + 1
        } else {
            0
        };
        let others = iter::from_fn(move || {
            if is_urgent {
                self.urgent.try_recv().ok()
            } else {
                self.urgent
                    .is_empty()
                    .then(|| self.ordinary.try_recv().ok())?
            }
        });
        Some(iter::once(first).chain(others).take(GROUP_REQUESTS_MAX))
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn fencing_passes_a_full_queue_of_clients_without_starving_them() {
        let (sender, mut receiver) = channel();
        for _ in 0..QUEUE_REQUESTS_MAX {
            let topics = Vec::new();
            let reply = oneshot::channel().0;
            sender
                .send(Request::DeleteTopics { topics, reply })
                .await
                .unwrap();
        }
        for round in 0..=URGENT_GROUPS_MAX {
            let brokers = Vec::new();
            let reply = oneshot::channel().0;
            sender
                .send(Request::Fence { brokers, reply })
                .await
                .unwrap();
            let group = receiver.next_group().await.unwrap();
            let urgent: Vec<_> = group.map(|it| is_urgent(&it)).collect();
            assert_eq!(urgent, [round < URGENT_GROUPS_MAX]);
        }
    }
}
