//! The invariants of the two clusters, and the identity of their state.

use odradek_metadata::{
    decide::mirror::{
        access::has_acl,
        ownership::{of_pair, of_topic},
    },
    mirror::{TopicState, ownership::Role},
};

use super::{EAST, GRANT, MIRROR, Site, TEST_GRANT, TOPICS, WEST, World, acl};

impl World {
    /// The tool refuses a switch while a topic of the active cluster has no copy.
    pub(super) fn can_switch(&self) -> bool {
        let [active, standby] = [self.active, 1 - self.active].map(|it| &self.sites[it]);
        let is_copied = |topic: &&str| {
            active.state(topic).is_none_or(TopicState::is_mirrored)
                || standby.has_role(topic, Role::Copy)
        };
        active.id("t").is_some() && TOPICS.iter().all(is_copied)
    }

    pub(super) fn settle(&mut self) {
        for _ in 0..10 {
            let before = self.fingerprint();
            self.round(WEST);
            self.round(EAST);
            if self.fingerprint() == before {
                return;
            }
        }
        panic!("the mirrors do not come to rest");
    }

    /// Holds after each event.
    pub(super) fn check(&self) {
        let pairs = self
            .sites
            .each_ref()
            .map(|it| of_pair(&it.image, &it.stored().mirror));
        if let [Some(east), Some(west)] = pairs {
            assert!(
                east.term != west.term || east.is_ours != west.is_ours,
                "a term has two owners"
            );
        }
        for topic in TOPICS {
            let owned = self.sites.each_ref().map(|site| {
                let ownership = of_topic(&site.image, site.id(topic)?)?;
                matches!(ownership.role, Role::Owner | Role::TakingOver).then_some(ownership.term)
            });
            assert!(
                owned[0].is_none() || owned[0] != owned[1],
                "a term of {topic} has two owners"
            );
        }
        // A standby that has taken over `u` owns the pair once that is the last topic.
        if !self.has_moved && self.sites[EAST].id("t").is_some() {
            let expected = Vec::from_iter((!self.is_revoked).then(|| acl(GRANT)));
            assert_eq!(
                self.sites[EAST].acls(),
                expected,
                "the standby changes the clients' ACLs"
            );
        }
    }

    /// Holds when the mirrors have nothing left to do.
    pub(super) fn check_at_rest(&self) {
        let mut world = self.clone();
        world.settle();
        world.check();
        if self.has_failed_over || self.sites[self.active].id("t").is_none() {
            return;
        }
        let active = &world.sites[self.active];
        assert_eq!(active.state("t"), Some(TopicState::Writable));
        let sites = world
            .sites
            .iter()
            .filter(|it| !it.has_role("t", Role::Claim) && !it.has_role("t", Role::Drill));
        for site in sites.filter(|it| !self.is_drilling || std::ptr::eq(*it, active)) {
            let end = |it: &Site| it.id("t").map(|id| it.end(id));
            assert_eq!(end(site), end(active), "a record is lost");
            assert_eq!(site.offset.0, self.offset, "a commit is lost");
            let has_grant = has_acl(&site.image, &acl(GRANT));
            assert_eq!(has_grant, !self.is_revoked, "a revocation is lost");
        }
    }

    /// Leaves out the ids and the epochs.
    pub(super) fn fingerprint(&self) -> String {
        let of_site = |at: usize| {
            let site = &self.sites[at];
            let mirrors = &site.image.mirrors;
            let topics = TOPICS.map(|name| {
                let id = site.id(name)?;
                let record = mirrors.topic(id).map(|it| {
                    let has_original = self.sites[1 - at].id(name) == Some(it.source_topic_id);
                    let promoted = mirrors
                        .promoted(id, 0)
                        .map(|it| (it.source_end, it.source_epoch));
                    (
                        it.state,
                        has_original,
                        it.promotion.as_ref().map(|it| it.mode),
                        promoted,
                    )
                });
                let claimed = mirrors.ledger_entry(MIRROR, &format!("claimed {id}"));
                let claimed = claimed.and_then(|it| it.split(' ').nth(1));
                Some((site.end(id), record, of_topic(&site.image, id), claimed))
            });
            let ledger = mirrors
                .ledger(MIRROR)
                .filter(|it| !it.0.starts_with("owner") && !it.0.starts_with("claimed"));
            let ledger: Vec<_> = ledger
                .map(|(key, value)| (key, key.eq("pair").then_some(value)))
                .collect();
            let retired = &mirrors.get(MIRROR).unwrap().retired_topics;
            let acls = [GRANT, TEST_GRANT].map(|it| has_acl(&site.image, &acl(it)));
            format!(
                "{topics:?} {ledger:?} {retired:?} {acls:?} {:?}",
                site.offset
            )
        };
        let flags = [
            self.is_moving,
            self.is_revoked,
            self.has_failed_over,
            self.is_drilling,
            self.is_drill_evident,
            self.has_moved,
        ];
        format!(
            "{} {} {} {} {flags:?}",
            of_site(EAST),
            of_site(WEST),
            self.active,
            self.offset
        )
    }
}
