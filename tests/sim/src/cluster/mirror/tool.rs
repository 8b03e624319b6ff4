//! A person with `odradek mirror`, at the cluster that copies.
//!
//! **Invariants:** a topic that is called in sync has each record that was acknowledged before the
//! question. A partition fails only if its source deletes records within seconds.

use std::cell::Cell;

use odradek_metadata::mirror::TopicState;
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        create_topics::CreateTopicsRequest,
        describe_cluster::DescribeClusterRequest,
        mirror::{
            LocalTopic, MirrorAnswer, MirrorChange, MirrorQuery, MirrorSpec, MirrorStatus, action,
            state,
        },
    },
};

use super::{
    caller::{Caller, To},
    producers::Producers,
    sites::Site,
    topics::{self, ORDERS, PARTITIONS},
};
use crate::{
    faults::{Event, MirrorEvent},
    network::CLIENT_PORT,
};

const NAME: &str = "move";

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Tool<'a> {
    caller: Caller<'a>,
    producers: &'a Producers,
    may_fall_behind: bool,
}

impl<'a> Tool<'a> {
    pub(super) const fn new(
        site: Site<'a>,
        producers: &'a Producers,
        may_fall_behind: bool,
    ) -> Self {
        Self {
            caller: Caller::new(site),
            producers,
            may_fall_behind,
        }
    }

    /// Creates the mirror, and waits until it copies all topics.
    pub(super) async fn create(&mut self) -> Result<(), String> {
        let site = self.caller.site;
        let hosts = site.other().with(|it| it.world.host_names.clone());
        let servers: Vec<_> = hosts
            .iter()
            .map(|it| format!("{it}:{CLIENT_PORT}"))
            .collect();
        let spec = MirrorSpec {
            bootstrap_servers: servers.join(","),
            topics: vec![".*".to_owned()],
            groups: vec![".*".to_owned()],
            bytes_per_second: if site.sites.one_in(4) { 20_000 } else { 0 },
            ..Default::default()
        };
        let created = self
            .send(MirrorChange {
                spec,
                ..change(action::CREATE, &[])
            })
            .await;
        created.map_err(|code| format!("the mirror cannot be created: {code}"))?;
        self.wait_for_topics().await
    }

    pub(super) async fn wait_for_topics(&mut self) -> Result<(), String> {
        while !topics::are_all(self.caller.site, TopicState::Copying) {
            self.look_after().await?;
        }
        Ok(())
    }

    pub(super) async fn pause(&mut self) -> Result<(), String> {
        let paused = self.send(change(action::PAUSE, &[])).await;
        paused.map_err(|code| format!("the mirror cannot be paused: {code}"))
    }

    /// Checks the status, ends a pause, and copies the failed topics again. Takes a moment.
    pub(super) async fn look_after(&mut self) -> Result<(), String> {
        self.check_status().await?;
        let sites = self.caller.site.sites;
        let image = self.caller.site.image();
        // A paused mirror refuses a new copy.
        if image.mirrors.get(NAME).is_some_and(|it| it.is_paused) {
            let resumed = self.send(change(action::RESUME, &[])).await;
            resumed.map_err(|code| format!("the mirror cannot be resumed: {code}"))?;
        }
        for (name, index, _) in PARTITIONS {
            let id = image.topic(name).map_or_else(Uuid::nil, |it| it.id);
            let Some(cause) = image.mirrors.failure(id, index) else {
                continue;
            };
            if name == ORDERS || !self.may_fall_behind {
                return Err(format!("{name}-{index} fails without a reason: {cause}"));
            }
            // A forced promotion needs no source, and a new copy does.
            if !image.mirrors.topic(id).is_some_and(|it| it.is_forced()) {
                self.copy_again(name, id).await;
            }
        }
        sites.sleep(50..400).await;
        Ok(())
    }

    /// The cluster refuses this until the promotion is cancelled, and its fence is gone.
    async fn copy_again(&mut self, name: &str, id: Uuid) {
        let site = self.caller.site;
        let mut recopy = change(action::RECOPY, &[name]);
        recopy.topics[0].topic_id = id;
        while site.image().mirrors.state(id).is_mirrored() {
            if site.image().mirrors.state(id) == TopicState::Draining {
                self.cancel().await;
            } else if self.send(recopy.clone()).await.is_ok() {
                site.sites.count(Event::Mirror(MirrorEvent::Recopy));
            }
            site.sites.sleep(50..200).await;
        }
    }

    /// Asks for the promotion, unless it runs or a topic is missing. The metadata shows the result.
    pub(super) async fn promote(&mut self, promotion: i8) {
        let site = self.caller.site;
        if topics::are_all(site, TopicState::Copying) {
            let mut change = change(action::PROMOTE, &topics::TOPICS);
            change.promotion = promotion;
            let _ = self.send(change).await;
        }
    }

    /// Withdraws the promotion, unless it has finished.
    pub(super) async fn cancel(&mut self) {
        let site = self.caller.site;
        let cancelled = self.send(change(action::CANCEL, &topics::TOPICS)).await;
        if cancelled.is_ok() && topics::are_all(site, TopicState::Copying) {
            site.sites
                .count(Event::Mirror(MirrorEvent::CancelledPromotion));
        }
    }

    async fn check_status(&mut self) -> Result<(), String> {
        let ends = self.producers.ends.each_ref().map(Cell::get);
        let status = self.describe().await;
        for ((name, index, _), end) in PARTITIONS.into_iter().zip(ends) {
            let mut topics = status.topics.iter();
            if let Some(topic) = topics.find(|it| it.name == name && it.state == state::IN_SYNC) {
                if topic.partitions[index as usize].end_offset < end {
                    return Err(format!(
                        "{name}-{index} lacks records below {end}: {topic:?}"
                    ));
                }
                self.caller
                    .site
                    .sites
                    .count(Event::Mirror(MirrorEvent::InSync));
            }
        }
        Ok(())
    }

    /// The status is empty if the broker does not know the mirror yet.
    pub(super) async fn describe(&mut self) -> MirrorStatus {
        let request = DescribeClusterRequest {
            mirrors: Some(MirrorQuery::default()),
            ..Default::default()
        };
        let response = self
            .caller
            .insist(To::Any, &request, 1, |it| code(it.mirrors.as_ref()))
            .await;
        let status = response
            .ok()
            .and_then(|it| it.mirrors?.mirrors.pop())
            .unwrap_or_default();
        let topics = status
            .topics
            .iter()
            .map(|it| (&it.name, it.state, &it.problems, &it.blockers));
        let obstacle = format!("{:?}, {:?}", status.problems, topics.collect::<Vec<_>>());
        self.caller.site.sites.note_obstacle(obstacle);
        status
    }

    async fn send(&mut self, change: MirrorChange) -> Result<(), ErrorCode> {
        self.caller
            .site
            .sites
            .note(format_args!("tool: {change:?}"));
        let request = CreateTopicsRequest {
            timeout_ms: 5000,
            mirror: Some(change),
            ..Default::default()
        };
        self.caller
            .insist(To::Any, &request, 5, |it| code(it.mirror.as_ref()))
            .await
            .map(drop)
    }
}

fn change(action: i8, topics: &[&str]) -> MirrorChange {
    let topics = topics.iter().map(|&name| LocalTopic {
        name: name.to_owned(),
        topic_id: Uuid::nil(),
    });
    MirrorChange {
        name: NAME.to_owned(),
        action,
        topics: topics.collect(),
        ..Default::default()
    }
}

fn code(answer: Option<&MirrorAnswer>) -> ErrorCode {
    answer.map_or(ErrorCode::UnsupportedVersion, |it| it.error_code)
}
