//! The steps of a seed: copy, promote, check, and write on. After a promotion behind a fence, the
//! old cluster becomes the copy, and the application may move back.

use std::{cell::Cell, future::pending, pin::pin};

use bytes::Bytes;
use futures_util::future::{select, try_join, try_join3};
use odradek_metadata::mirror::TopicState;
use odradek_protocol::messages::mirror::promotion::{CONFIRMED, FENCED, FORCED};

use super::{
    audit,
    group::Group,
    producers::{Producers, Session},
    sites::{Site, Sites, until},
    tool::Tool,
    topics::{self, PARTITIONS},
};
use crate::faults::{Event, MirrorEvent};

/// Longer than any step.
const FOR_EVER_MS: u64 = 1_000_000;

#[derive(Debug)]
struct Migration<'a> {
    sites: &'a Sites,
    producers: Producers,
    group: Group,
    forgets_quickly: bool,
}

pub(super) async fn run(sites: &Sites) -> Result<(), String> {
    let migration = Migration {
        sites,
        producers: Producers::default(),
        group: Group::default(),
        forgets_quickly: sites.one_in(2),
    };
    let [first, second] = sites.both();
    first.wait_until_whole().await;
    second.wait_until_whole().await;
    topics::create(first, migration.forgets_quickly).await?;
    let early = if sites.one_in(2) {
        Some(Producers::take_early_ids(second).await?)
    } else {
        None
    };
    if Box::pin(migration.move_to(second, None)).await? != FENCED || sites.one_in(6) {
        return migration.settle(second, early).await;
    }
    Box::pin(migration.move_to(first, early)).await?;
    sites.count(Event::Mirror(MirrorEvent::SwitchBack));
    migration.settle(first, None).await
}

impl<'a> Migration<'a> {
    /// Runs the application in the other cluster, until `target` has taken its topics over.
    /// Returns the kind of the promotion.
    async fn move_to(&self, target: Site<'a>, early: Option<Session<'a>>) -> Result<i8, String> {
        let kind = [CONFIRMED, FENCED, FORCED][self.sites.draw(0..3) as usize];
        let have_closed = Cell::new(false);
        let producers = async {
            self.producers.run(target.other(), early).await?;
            have_closed.set(true);
            pending().await
        };
        let person = self.lead(target, kind, &have_closed);
        // The producers that still run after the promotion are killed.
        select(pin!(producers), pin!(person))
            .await
            .factor_first()
            .0?;
        self.sites.begin("the check of the promotion");
        audit::promotion(target, &self.producers, kind == FORCED).await?;
        let forced_end = (kind == FORCED).then(|| audit::promoted(target, 0).end);
        self.group.resume(target, forced_end).await?;
        self.sites.join();
        Ok(kind)
    }

    /// The steps of the person. `have_closed` tells about the producers.
    async fn lead(
        &self,
        target: Site<'a>,
        kind: i8,
        have_closed: &Cell<bool>,
    ) -> Result<(), String> {
        let mut tool = Tool::new(target, &self.producers, self.forgets_quickly);
        self.consuming(target.other(), self.copy(target, &mut tool))
            .await?;
        if kind == FORCED || self.sites.one_in(2) {
            return self.promote(target, &mut tool, kind, have_closed).await;
        }
        self.sites.begin("the move of the consumer");
        self.group.resume(target, None).await?;
        self.consuming(target, self.promote(target, &mut tool, kind, have_closed))
            .await
    }

    /// Runs the consumer during `steps`, and then closes it.
    async fn consuming(
        &self,
        site: Site<'_>,
        steps: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        let steps = async {
            steps.await?;
            self.group.is_closing.set(true);
            Ok(())
        };
        try_join(self.group.run(site), Box::pin(steps))
            .await
            .map(drop)
    }

    async fn copy(&self, target: Site<'_>, tool: &mut Tool<'_>) -> Result<(), String> {
        let sites = self.sites;
        sites.sleep(0..3000).await;
        sites.begin_with_faults("the first copy");
        tool.create().await?;
        let mut stray = Session::open(target, None).await?;
        if let Ok(offset) = stray.produce(0, &[(Bytes::from("stray"), None)]).await {
            return Err(format!("a copy has taken a producer's record at {offset}"));
        }
        self.watch(tool).await?;
        match sites.draw(0..3) {
            0 => {
                sites.begin("the pause");
                tool.pause().await?;
                sites.count(Event::Mirror(MirrorEvent::PausedMirror));
                sites.sleep(1000..4000).await;
            }
            1 => sites.separate(sites.draw(100..4000)),
            _ => sites.begin_with_faults("the copying"),
        }
        self.watch(tool).await?;
        tool.wait_for_topics().await
    }

    async fn watch(&self, tool: &mut Tool<'_>) -> Result<(), String> {
        let until_ms = self.sites.now_ms() + self.sites.draw(1..2000);
        while self.sites.now_ms() < until_ms {
            tool.look_after().await?;
        }
        Ok(())
    }

    async fn promote(
        &self,
        target: Site<'_>,
        tool: &mut Tool<'_>,
        kind: i8,
        have_closed: &Cell<bool>,
    ) -> Result<(), String> {
        let sites = self.sites;
        if kind == CONFIRMED {
            sites.begin("the close of the producers");
            self.producers.are_closing.set(true);
            until(|| have_closed.get().then_some(())).await;
        } else if kind == FORCED && sites.one_in(2) {
            sites.separate(FOR_EVER_MS);
        }
        sites.begin_with_faults("the promotion");
        if kind != FORCED && sites.one_in(4) {
            tool.promote(kind).await;
            sites.sleep(0..300).await;
            tool.cancel().await;
            sites.sleep(0..1000).await;
        }
        let asking = async {
            loop {
                tool.promote(kind).await;
                tool.look_after().await?;
            }
        };
        let done =
            until(|| topics::are_all(target, TopicState::Writable).then_some(Ok::<_, String>(())));
        select(pin!(done), pin!(asking)).await.factor_first().0?;
        match kind {
            CONFIRMED => sites.count(Event::Mirror(MirrorEvent::ConfirmedPromotion)),
            FENCED => sites.count(Event::Mirror(MirrorEvent::FencedPromotion)),
            _ => {}
        }
        Ok(())
    }

    /// Runs the application in its last cluster, and ends the seed.
    async fn settle(&self, site: Site<'a>, early: Option<Session<'a>>) -> Result<(), String> {
        let sites = self.sites;
        let producers = &self.producers;
        sites.begin_with_faults("the writing after the promotion");
        let person = async {
            sites.sleep(500..2000).await;
            let has_written = || producers.ends.iter().all(|it| 0 < it.get());
            until(|| (has_written() && 1 < producers.commits.get()).then_some(())).await;
            producers.are_closing.set(true);
            self.group.is_closing.set(true);
            sites.heal();
            Ok(())
        };
        try_join3(producers.run(site, early), self.group.run(site), person).await?;
        sites.begin("the last check");
        audit::end(site, producers).await?;
        self.group.resume(site, None).await?;
        self.wait_for_losses(site).await;
        sites.begin("the deletion of the relay objects");
        for each in sites.both() {
            sites.overcome(|| each.with(|it| it.relay_leftover())).await;
        }
        Ok(())
    }

    /// The status must name the offsets that only the old cluster has.
    async fn wait_for_losses(&self, site: Site<'_>) {
        self.sites.begin("the report of the losses");
        let mut tool = Tool::new(site, &self.producers, self.forgets_quickly);
        loop {
            let status = tool.describe().await;
            let is_named = |place: usize| {
                let (name, index, _) = PARTITIONS[place];
                let topic = status.topics.iter().find(|it| it.name == name);
                topic.is_some_and(|topic| {
                    let told = &topic.partitions[index as usize];
                    let source_end = audit::committed(site.other(), place).1;
                    told.promoted_offset == audit::promoted(site, place).end
                        && (topic.promotion != FORCED || told.source_end_offset == source_end)
                })
            };
            if (0..PARTITIONS.len()).all(is_named) {
                return;
            }
            self.sites.sleep(100..200).await;
        }
    }
}
