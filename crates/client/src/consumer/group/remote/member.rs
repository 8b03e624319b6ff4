//! Runs a membership: sends its heartbeats, and finds the names of the assigned topics.
//!
//! One task, the only writer of the [`Membership`].

use std::sync::Arc;

use tokio::{sync::Notify, task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{Reply, Topics, heartbeats::Heartbeats, membership::Membership};
use crate::{
    clock::sleep_until_some,
    cluster::{
        Cluster,
        backoff::Backoff,
        image::{ClusterImage, Wanted},
    },
    consumer::group::{
        events::{Identity, NO_GENERATION},
        link::Link,
        subscription::{Subscription, why_never},
    },
    error::Error,
};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct RemoteMember {
    cluster: Arc<Cluster>,
    heartbeats: Arc<Heartbeats>,
    link: Arc<Link>,
    /// Wakes the poll when there is a notice or an error.
    for_poll: Arc<Notify>,
    membership: Membership,
    subscription: Option<Subscription>,
    /// The consumer's subscribe and unsubscribe counts, as last read.
    subscribed: u64,
    unsubscribed: u64,
    /// At most one heartbeat and one refresh are in flight.
    heartbeat: JoinSet<Result<Reply, Error>>,
    refresh: JoinSet<Result<Arc<ClusterImage>, Error>>,
    /// The next regular refresh, and the earliest refresh for a topic id without a name.
    refresh_at: Instant,
    lookup_at: Instant,
    /// Counts the refreshes since all names were known.
    lookups: u32,
}

impl RemoteMember {
    pub(crate) fn new(heartbeats: Arc<Heartbeats>, link: Arc<Link>, for_poll: Arc<Notify>) -> Self {
        let cluster = Arc::clone(heartbeats.coordinator.cluster());
        let backoff = Backoff {
            first: cluster.config().retry_backoff,
            max: cluster.config().retry_backoff_max,
        };
        let now = Instant::now();
        let poll_interval = heartbeats.profile.max_poll_interval;
        Self {
            membership: Membership::new(poll_interval, backoff, fastrand::Rng::new(), now),
            cluster,
            heartbeats,
            link,
            for_poll,
            subscription: None,
            subscribed: 0,
            unsubscribed: 0,
            heartbeat: JoinSet::new(),
            refresh: JoinSet::new(),
            refresh_at: now,
            lookup_at: now,
            lookups: 0,
        }
    }

    /// Runs the membership until `stop`.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        loop {
            let now = Instant::now();
            self.hear(now);
            self.reconcile();
            if let Some(heartbeat) = self.membership.tick(now) {
                let heartbeats = Arc::clone(&self.heartbeats);
                self.heartbeat
                    .spawn(async move { heartbeats.send(heartbeat).await });
            }
            self.tell();
            let refresh_at = self.refresh_if_due(now);
            let wake_at = refresh_at
                .into_iter()
                .chain(self.membership.wake_at())
                .min();
            tokio::select! {
                () = stop.cancelled() => break,
                Some(Ok(reply)) = self.heartbeat.join_next() => self.heard(reply),
                Some(Ok(image)) = self.refresh.join_next() => self.refreshed(image),
                () = self.link.for_membership.notified() => {}
                () = sleep_until_some(wake_at) => {}
            }
        }
        // A join must not overtake the heartbeat with which the closing consumer leaves.
        self.heartbeat.shutdown().await;
    }

    /// Passes the consumer's messages to the membership.
    fn hear(&mut self, now: Instant) {
        let said = self.link.hear();
        if said.unsubscribed != self.unsubscribed {
            self.membership.unsubscribe();
        }
        if said.subscribed != self.subscribed {
            // A refresh in flight asks about the topics of the earlier subscription.
            self.refresh = JoinSet::new();
            self.refresh_at = now;
            match said.subscription.clone() {
                Some(Subscription::Names(names)) => {
                    self.membership.subscribe(Topics {
                        names,
                        ..Topics::default()
                    });
                }
                Some(Subscription::RemotePattern(pattern)) => {
                    self.membership.subscribe(Topics {
                        pattern,
                        ..Topics::default()
                    });
                }
                Some(Subscription::Pattern(_)) | None => {}
            }
        }
        self.subscribed = said.subscribed;
        self.unsubscribed = said.unsubscribed;
        self.subscription = said.subscription;
        if let Some(polled_at) = said.polled_at {
            self.membership.polled(polled_at);
        }
        if let Some((number, _)) = said.done {
            self.membership.done(number);
        }
        if said.is_doubted {
            self.membership.doubt();
        }
    }

    fn reconcile(&mut self) {
        let image = self.cluster.image();
        let is_complete = self.membership.reconcile(|id| {
            let topic = image.topics.values().find(|topic| topic.id == id)?;
            Some(Arc::clone(&topic.name))
        });
        if is_complete {
            self.lookups = 0;
        } else {
            self.refresh_at = self.refresh_at.min(self.lookup_at);
        }
    }

    fn tell(&self) {
        let identity = match self.subscription {
            None => Identity::unknown(),
            Some(_) => Identity {
                member_id: self.heartbeats.member_id.clone(),
                generation: self.membership.epoch().unwrap_or(NO_GENERATION),
            },
        };
        let notice = self.membership.notice();
        let awaits_poll = self.membership.awaits_poll();
        if self
            .link
            .tell(self.unsubscribed, notice, &identity, awaits_poll)
        {
            self.for_poll.notify_one();
        }
    }

    fn heard(&mut self, reply: Result<Reply, Error>) {
        if let Some(error) = self.membership.heard(reply, Instant::now()) {
            self.fail(error);
        }
    }

    fn fail(&self, error: Error) {
        self.link.fail(error);
        self.for_poll.notify_one();
    }

    /// Starts a refresh of the metadata, or returns the time at which the next one is due.
    fn refresh_if_due(&mut self, now: Instant) -> Option<Instant> {
        let subscription = self
            .subscription
            .as_ref()
            .filter(|_| self.refresh.is_empty())?;
        if now < self.refresh_at {
            return Some(self.refresh_at);
        }
        let wanted = match subscription {
            Subscription::Names(names) => {
                Wanted::Named(names.iter().map(|name| Arc::from(name.as_str())).collect())
            }
            Subscription::Pattern(_) | Subscription::RemotePattern(_) => Wanted::All,
        };
        let may_create = self.heartbeats.profile.allow_auto_create_topics && wanted != Wanted::All;
        let cluster = Arc::clone(&self.cluster);
        self.refresh
            .spawn(async move { cluster.ask_about(&wanted, may_create).await });
        None
    }

    fn refreshed(&mut self, image: Result<Arc<ClusterImage>, Error>) {
        let now = Instant::now();
        let config = self.cluster.config();
        self.lookups = self.lookups.saturating_add(1);
        self.lookup_at = now + self.cluster.retry_pause(self.lookups);
        let image = match image {
            Ok(image) => image,
            Err(error) => {
                tracing::debug!(%error, "could not refresh the topic metadata");
                self.refresh_at = now + config.retry_backoff_max;
                return;
            }
        };
        self.refresh_at = now + config.metadata_max_age.max(config.retry_backoff);
        let Some(subscription) = &self.subscription else {
            return;
        };
        let names = subscription.topics(&image, self.heartbeats.profile.exclude_internal_topics);
        if let Some(error) = names.iter().find_map(|name| why_never(&image, name)) {
            self.fail(error);
        }
        if let Subscription::Pattern(_) = subscription {
            self.membership.subscribe(Topics {
                names,
                ..Topics::default()
            });
        }
    }
}
