//! One task that copies partitions from one leader: it fetches, applies the response, and fetches
//! again.
//!
//! A fetch waits at the leader until there are new records. If the task gets another partition
//! meanwhile, that partition must not wait: a commit may need this replica. So the task sends an
//! empty fetch on the other connection, and the leader answers the waiting fetch at once (see
//! `fetch/session.rs`).
//!
//! The next fetch tells the leader that the records are on this disk, so it waits for their sync. A
//! partition whose sync lasts stays out of the fetches until it has ended, and returns in the same
//! way as a new one.
//!
//! A topic that is ahead of its [share of the disk](crate::replica::flow) stays out of the fetches
//! until its turn. The leader's commits wait meanwhile, and so do the producers with `acks=all`.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use odradek_config::Replication;
use odradek_metadata::topic_name::is_internal;
use odradek_protocol::{
    ErrorCode,
    messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, ReplicaState},
};
use odradek_replication::state::follow::Following;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::{
    copying::{self, Copied},
    endpoints::{FetcherKind, LeaderEndpoint, Route, Unreachable},
    session::{FetchSession, Followed, Key, pause},
};
use crate::{
    disk::FetcherThread,
    replica::{
        flow::{Writer, WriterKind},
        partition::{Partition, worklist::Worklist},
        replicas::Replicas,
    },
};

/// A WARN is logged after this number of repeats of one truncation. Usually another replica leads
/// before that.
const TRUNCATION_REPEATS_TO_REPORT: u32 = 8;

/// At most this many idle partitions join the session with one request. After a failover there can
/// be thousands. One request with all of them would delay the commits of busy partitions.
const IDLE_PER_REQUEST: usize = 128;

/// The state of the task for one route.
struct ReplicaFetcher<'a> {
    replicas: &'a Arc<Replicas>,
    leaders: &'a dyn LeaderEndpoint,
    route: Route,
    /// The thread of this task, if the task may block it.
    thread: Option<&'a FetcherThread>,
    /// Partitions that are new for this task, or have a new leader epoch.
    inbox: &'a Worklist<Partition>,
    /// Idle partitions from the inbox that are not in the session yet.
    idle: VecDeque<(Arc<Partition>, Following)>,
    session: FetchSession,
    /// The number of failed requests in a row.
    failures: u32,
}

/// Copies the partitions that come into `inbox`. Ends when no partition follows this leader on this
/// route any more.
pub(super) async fn run(
    replicas: &Arc<Replicas>,
    leaders: &dyn LeaderEndpoint,
    route: Route,
    inbox: &Worklist<Partition>,
    thread: Option<&FetcherThread>,
) {
    let mut task = ReplicaFetcher {
        replicas,
        leaders,
        route,
        // Commits wait for the steady route, so the other route's large writes must not block it.
        thread: thread.filter(|_| route.kind == FetcherKind::Steady),
        inbox,
        idle: VecDeque::new(),
        session: FetchSession::default(),
        failures: 0,
    };
    loop {
        task.take_inbox();
        task.await_syncs().await;
        let now = Instant::now();
        task.session.sort_out_unsynced(now);
        let flow = &replicas.services.flow;
        task.session.release_due(now, |turn| flow.pause(turn));
        if task.session.is_empty() {
            return;
        }
        if let Some(until) = task.session.pauses_until(now) {
            task.rest(until).await;
            continue;
        }
        let request = task.request();
        match task.ask(request).await {
            Ok(response) => task.take_over(response).await,
            Err(error) => task.lost(&error).await,
        }
    }
}

impl ReplicaFetcher<'_> {
    fn config(&self) -> &Replication {
        &self.replicas.config.replication
    }

    fn take_inbox(&mut self) {
        for partition in self.inbox.take() {
            let following = partition.following();
            if let Some(following) = following.filter(|it| it.leader == self.route.leader) {
                if partition.is_busy() {
                    self.session.follow(partition, following);
                } else {
                    self.idle.push_back((partition, following));
                }
            }
        }
        let current = std::iter::from_fn(|| self.idle.pop_front())
            .filter(|(partition, following)| partition.following() == Some(*following));
        for (partition, following) in current.take(IDLE_PER_REQUEST) {
            self.session.follow(partition, following);
        }
    }

    /// Starts the syncs for the last response, and waits for them briefly.
    async fn await_syncs(&self) {
        let services = &self.replicas.services;
        let unsynced = self.session.unsynced();
        if !unsynced.is_empty() {
            services.syncs.fetcher_arrives();
        }
        services.start_syncs();
        if !unsynced.is_empty() {
            let synced = services.syncs.until_synced(unsynced);
            let _ = timeout(copying::LONG_APPEND_WAIT, synced).await;
        }
    }

    /// Resolves when a partition arrives, or returns from its sync.
    async fn has_news(&self) {
        let synced = async {
            let mut activity = self.replicas.services.syncs.activity();
            while !self.session.has_synced() {
                // Never fails: the replicas have the sender.
                let _ = activity.changed().await;
            }
        };
        tokio::select! {
            biased; // The simulation must be repeatable.
            () = self.inbox.has_work() => {}
            () = synced, if self.session.is_syncing() => {}
        }
    }

    /// Waits until `until`, or until there is news.
    async fn rest(&self, until: Instant) {
        tokio::select! {
            () = sleep_until(until) => {}
            () = self.has_news() => {}
        }
    }

    fn request(&mut self) -> FetchRequest {
        let now = Instant::now();
        let config = &self.replicas.config.replication;
        let (partition_bytes_max, bytes_max) = if self.route.kind == FetcherKind::Relay {
            // Only memory limits the bytes, so that one response can make up for a failed download.
            (i32::MAX, i32::MAX)
        } else {
            let for_disk = self.replicas.services.flow.write_bytes_max();
            let for_disk = for_disk.and_then(|it| i32::try_from(it).ok());
            let bytes_max = config.fetch_response_bytes_max;
            (
                config.fetch_partition_bytes_max,
                bytes_max.min(for_disk.unwrap_or(bytes_max)),
            )
        };
        let news = self.session.request(now, partition_bytes_max);
        FetchRequest {
            max_wait_ms: self.wait_max(now).as_millis() as i32,
            min_bytes: config.fetch_bytes_min,
            max_bytes: bytes_max,
            ..self.signed(news)
        }
    }

    /// How long the next request may wait at the leader.
    fn wait_max(&self, now: Instant) -> Duration {
        let usual = self.config().fetch_wait_max;
        let wait = match self.route.kind {
            // A replica that is far behind always has records to fetch.
            FetcherKind::CatchUp | FetcherKind::Scrub => Duration::ZERO,
            _ if !self.idle.is_empty() => Duration::ZERO,
            FetcherKind::Steady => usual,
            // The leader notices a late upload with the next fetch.
            FetcherKind::Relay => {
                let for_uploads = self.replicas.config.relay.wait / 2;
                usual.min(for_uploads.max(Duration::from_millis(1)))
            }
        };
        let retry_at = self.session.next_retry();
        retry_at.map_or(wait, |at| wait.min(at.saturating_duration_since(now)))
    }

    /// Adds the identity of this broker.
    fn signed(&self, request: FetchRequest) -> FetchRequest {
        FetchRequest {
            replica_state: ReplicaState {
                replica_id: self.replicas.config.node_id.0,
                replica_epoch: self.replicas.broker_epoch(),
            },
            ..request
        }
    }

    /// Sends a request and waits for the response. A new partition ends the wait at the leader
    /// early.
    async fn ask(&self, request: FetchRequest) -> Result<FetchResponse, Unreachable> {
        let hurry = async {
            self.has_news().await;
            let other = Route {
                kind: FetcherKind::CatchUp,
                ..self.route
            };
            let end_wait = || self.signed(FetchRequest::default());
            // The other connection may have been dropped while it was idle.
            while self.leaders.fetch(other, end_wait()).await.is_err() {
                sleep(self.config().fetch_pause_max).await;
            }
        };
        let mut answer = self.leaders.fetch(self.route, request);
        tokio::select! {
            biased; // The answer first.
            answer = &mut answer => return answer,
            () = hurry, if self.route.kind != FetcherKind::CatchUp => {}
        }
        answer.await
    }

    /// Applies a response.
    async fn take_over(&mut self, response: FetchResponse) {
        self.failures = 0;
        self.replicas
            .lost_leaders
            .find(self.route.leader, Instant::now());
        if response.error_code != ErrorCode::None {
            // The leader was restarted, or has lost the session for another reason.
            let leader = self.route.leader;
            let error = response.error_code;
            tracing::debug!(%leader, %error, "fetch session ended");
            self.session.restart();
            return;
        }
        self.session.answered(response.session_id);
        let held_back =
            Duration::from_millis(u64::try_from(response.throttle_time_ms).unwrap_or(0));
        let writes = self.writes_of(&response);
        let kind = self.route.kind;
        let copied =
            copying::take_over(self.replicas, &self.session, kind, response, self.thread).await;
        let now = Instant::now();
        self.keep_to_share(writes, now);
        let fetchers = self.replicas.fetchers();
        for (key, copied) in copied {
            match copied {
                Copied::Done { has_changed } => {
                    self.session.succeeded(key, has_changed);
                    self.keep_to_limits(key, has_changed, held_back, now);
                    if !self.pause_if_stuck(key, now) {
                        self.check_route(key, fetchers);
                    }
                }
                Copied::Outdated | Copied::Unfinished => self.session.give_up(key),
                Copied::Failed => {
                    let pause_max = self.config().fetch_pause_max;
                    self.session.failed(key, now, pause_max);
                    if self.session.get(key).is_some_and(Followed::has_moved) {
                        self.check_route(key, fetchers);
                    }
                }
            }
        }
    }

    /// The bytes of each topic in a response that count toward a share of the disk. Offset commits
    /// and transactions wait for the followers of internal topics, so those need no turn.
    fn writes_of(&self, response: &FetchResponse) -> Vec<(Writer, u64)> {
        let kind = match self.route.kind {
            FetcherKind::Steady | FetcherKind::Relay => WriterKind::Followers,
            FetcherKind::CatchUp | FetcherKind::Scrub => WriterKind::CatchUp,
        };
        let write_of = |topic: &FetchableTopicResponse| {
            let first = topic.partitions.iter().find(|it| !it.records.is_empty())?;
            let followed = self.session.get((topic.topic_id, first.partition_index))?;
            let partition = &followed.partition;
            let is_exempt = kind == WriterKind::Followers && is_internal(partition.topic());
            let bytes = topic.partitions.iter().map(|it| it.records.len() as u64);
            (!is_exempt).then(|| (partition.writer(kind), bytes.sum()))
        };
        if !self.replicas.services.flow.is_pacing() {
            return Vec::new();
        }
        response.responses.iter().filter_map(write_of).collect()
    }

    /// Holds back the topics that these writes have taken ahead of their share of the disk.
    fn keep_to_share(&mut self, writes: Vec<(Writer, u64)>, now: Instant) {
        let flow = &self.replicas.services.flow;
        for (writer, bytes) in writes {
            let turn = flow.charge(writer, bytes);
            if let Some(pause) = flow.pause(turn) {
                self.session.hold(writer.topic_id, turn, now + pause);
            }
        }
    }

    /// Pauses a partition that was just truncated to the same offset again, and returns whether it
    /// did. Without the pause, the follower would fetch and remove the same batch in a busy loop.
    fn pause_if_stuck(&mut self, key: Key, now: Instant) -> bool {
        let Some(followed) = self.session.get(key) else {
            return false;
        };
        let partition = &followed.partition;
        let (_, asked_from) = followed.told;
        let offset = partition.view().log_end_offset();
        if asked_from <= offset {
            return false;
        }
        let repeats = partition.state(odradek_replication::ReplicaState::truncation_repeats);
        if repeats == TRUNCATION_REPEATS_TO_REPORT {
            tracing::warn!(
                partition = %partition.identity(),
                leader = %self.route.leader,
                offset,
                "the same batch is truncated repeatedly: a disk may have changed its leader epoch"
            );
        }
        if 0 < repeats {
            let pause = pause(repeats, self.config().fetch_pause_max);
            self.session.rest(key, now + pause);
        }
        0 < repeats
    }

    /// Delays the next fetch of a partition that is far behind, for the leader's throttle
    /// (`held_back`) or for this broker's throttle.
    ///
    /// A replica is not delayed if its lag is at most the number of records that it has just
    /// received. Commits will soon wait for such a replica.
    fn keep_to_limits(&mut self, key: Key, has_changed: bool, held_back: Duration, now: Instant) {
        let Some(followed) = self.session.get(key) else {
            return;
        };
        let partition = &followed.partition;
        let (_, asked_from) = followed.told;
        let got = partition.view().log_end_offset() - asked_from;
        if partition.replica_lag() <= got {
            return;
        }
        let pause = if has_changed {
            partition.pause_of_receiving()
        } else {
            held_back
        };
        if !pause.is_zero() {
            self.session.rest(key, now + pause);
        }
    }

    /// Moves a partition to the other route or to another fetcher if necessary.
    fn check_route(&mut self, key: Key, fetchers: u32) {
        let Some(followed) = self.session.get(key) else {
            return;
        };
        let partition = Arc::clone(&followed.partition);
        if Route::of(&partition, self.route.leader, fetchers) != self.route {
            self.session.give_up(key);
            partition.follow();
        }
    }

    /// Notes a failed request, and pauses.
    async fn lost(&mut self, error: &Unreachable) {
        self.failures += 1;
        self.replicas
            .lost_leaders
            .lose(self.route.leader, Instant::now());
        if self.failures == 1 {
            tracing::info!(leader = %self.route.leader, %error, "the leader does not answer");
        }
        self.session.restart();
        // Meanwhile partitions may have got other leaders.
        self.session.give_up_outdated();
        let pause = pause(self.failures, self.config().fetch_pause_max);
        let until = Instant::now() + pause;
        let _ = timeout_at(until, self.inbox.has_work()).await;
    }
}
