//! The bucket of a cluster, and the checks that need it: orphans, the backup's age, and restores.
//!
//! Each seed restores twice. A disaster among the faults must leave a prefix of each partition. A
//! disaster at the end must also leave everything that is older than the stated loss. In half of
//! the seeds, the store [loses objects](super::object_loss) between the two. A third restore starts
//! beside the healthy cluster, and must not take its prefix.

use std::collections::{BTreeMap, BTreeSet};

use odradek_broker::simulation::SimulatedBroker;
use odradek_tier::{memory::MemoryStore, names};

use super::{
    TROUBLE_MS, checks::Checks, object_loss::ObjectLoss, restore, settings::BACKUP_INTERVAL_MS,
};
use crate::{
    clients::World,
    clock,
    faults::Event,
    host::Host,
    invariants::{backup_age::BackupAge, named_objects},
    store::tier::TierStore,
    trace::Trace,
};

/// How often the objects are checked.
const CHECK_INTERVAL_MS: u64 = 100;

/// The stated loss: two intervals, and the time for the uploads and their commits.
const LOSS_MS_MAX: u64 = 2 * BACKUP_INTERVAL_MS + 600;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Bucket {
    pub(super) cloud: TierStore,
    random: fastrand::Rng,
    disaster_ms: u64,
    /// The objects at that time.
    remains: Option<MemoryStore>,
    age: BackupAge,
    loss: Option<ObjectLoss>,
    /// The newest checkpoint when the final read began.
    last_troubled: Option<i64>,
    /// The part of the loss that is not repaired yet.
    damage: Option<String>,
    /// The broker that restores beside the cluster.
    rival: Host,
    /// When the final read began, and the objects of that time that may be orphans.
    suspects: Option<(u64, BTreeSet<String>)>,
    /// When a transaction was last seen open. A restore may abort one whose marker is younger than
    /// the stated loss.
    open_ms: u64,
}

impl Bucket {
    pub(super) fn new(mut random: fastrand::Rng) -> Self {
        let cloud = TierStore::new(MemoryStore::default(), random.fork());
        let disaster_ms = random.u64(2000..TROUBLE_MS);
        let loss = ObjectLoss::new(random.u64(disaster_ms..TROUBLE_MS), random.fork());
        Self {
            rival: restore::host(&cloud, random.fork()),
            loss: random.bool().then_some(loss),
            cloud,
            disaster_ms,
            random,
            remains: None,
            age: BackupAge::default(),
            damage: None,
            last_troubled: None,
            suspects: None,
            open_ms: 0,
        }
    }

    pub(super) const fn loses_objects(&self) -> bool {
        self.loss.is_some()
    }

    /// Advances the store by a millisecond.
    pub(super) fn serve(&mut self, world: &mut World, trace: &mut Trace) {
        if world.is_healing {
            self.cloud.calm_down();
        }
        for event in self.cloud.tick(world.now_ms, world.host_names.len(), trace) {
            world.count(event);
        }
    }

    /// The same with the losses of objects, and the checks.
    pub(super) fn tick(
        &mut self,
        hosts: &[Host],
        checks: &Checks,
        world: &mut World,
        trace: &mut Trace,
    ) -> Result<(), String> {
        let now_ms = world.now_ms;
        let objects = self.cloud.objects();
        self.serve(world, trace);
        if now_ms == self.disaster_ms {
            self.remains = Some(objects.copy());
        }
        if let Some(loss) = &mut self.loss {
            loss.tick(&objects, world, trace);
        }
        // A cluster is healthy once its controller writes checkpoints again.
        let newest = checks
            .newest_image()
            .tier
            .bucket()
            .map_or(0, |it| it.checkpoint);
        if self.suspects.is_some() && *self.last_troubled.get_or_insert(newest) + 1 < newest {
            clock::set(now_ms, hosts.len());
            self.rival.tick(now_ms);
        }
        if now_ms.is_multiple_of(CHECK_INTERVAL_MS) {
            self.check(hosts, checks, world)?;
        }
        Ok(())
    }

    fn check(&mut self, hosts: &[Host], checks: &Checks, world: &mut World) -> Result<(), String> {
        let now_ms = world.now_ms;
        let objects = self.cloud.objects();
        let image = checks.newest_image();
        self.age.note(now_ms, checks.committed_ends());
        let brokers = hosts.iter().filter_map(Host::broker);
        let mut replicas = brokers.flat_map(SimulatedBroker::partitions);
        if replicas.any(|it| it.is_leader && it.last_stable < it.high_watermark) {
            self.open_ms = now_ms;
        }
        let named = named_objects::check(&objects, image);
        if let Some(loss) = self.loss.as_mut().filter(|it| it.has_happened(now_ms)) {
            loss.check_evictions(&self.cloud, hosts)?;
            if world.is_healing && hosts.iter().all(|it| it.broker().is_some()) {
                loss.put_back(&objects, hosts, image);
            }
            self.damage = named.err();
        } else {
            named?;
            let running = hosts.iter().zip(1..).filter(|it| it.0.has_worked());
            let ages = running.filter_map(|(it, id)| Some((it.broker()?.backup_age_ms()?, id)));
            if let Some((age_ms, id)) = ages.min() {
                let blame = |it| format!("broker {id} calls the backup {age_ms} ms old, but {it}");
                self.age.check(&objects, image, age_ms).map_err(blame)?;
                world.count(Event::BackupAge);
            }
        }
        if world.unread.is_some() && self.damage.is_none() {
            let all = || (now_ms, objects.keys().into_iter().collect());
            let (_, suspects) = self.suspects.get_or_insert_with(all);
            named_objects::retain_orphans(suspects, &objects, image);
        }
        if objects.keys().contains(&names::owner(2)) {
            return Err("a restore has taken the prefix of a healthy cluster".to_owned());
        }
        Ok(())
    }

    /// This must succeed some time after the final read has begun.
    pub(super) fn check_end(&self, now_ms: u64) -> Result<(), String> {
        self.damage.clone().map_or(Ok(()), Err)?;
        if now_ms < self.open_ms + CHECK_INTERVAL_MS + LOSS_MS_MAX {
            return Err(format!("a transaction was open at {} ms", self.open_ms));
        }
        match &self.suspects {
            // The last faults must be older than the stated loss, with time for slow requests.
            Some((began_ms, orphans))
                if began_ms + 3 * LOSS_MS_MAX <= now_ms && orphans.is_empty() =>
            {
                Ok(())
            }
            suspects => Err(format!("these objects are orphans: {suspects:?}")),
        }
    }

    /// Restores the objects of both disasters.
    pub(super) fn check_restores(
        &mut self,
        checks: &Checks,
        world: &mut World,
        trace: &mut Trace,
    ) -> Result<(), String> {
        let early = self
            .remains
            .take()
            .map(|it| (it, self.disaster_ms, BTreeMap::new()));
        let last = (
            self.cloud.objects().copy(),
            world.now_ms,
            self.age.ends_before(LOSS_MS_MAX - 1),
        );
        for (objects, now_ms, ends_min) in early.into_iter().chain([last]) {
            let has_backup = objects
                .keys()
                .iter()
                .any(|it| it.starts_with("checkpoints/"));
            if has_backup || !ends_min.is_empty() {
                let blame = |problem| format!("after a disaster at {now_ms} ms: {problem}");
                let logs = restore::run(objects, now_ms, self.random.fork(), &world.ledger, trace)
                    .map_err(blame)?;
                checks.check_restored(&logs, &ends_min).map_err(blame)?;
                let cut = logs.iter().find(|it| checks.undoes_commit(*it.0, it.1));
                // A restore also aborts the rest of a transaction that a reported loss has torn.
                let is_whole = now_ms == world.now_ms && !world.reports().any();
                if let Some((_, log)) = cut.filter(|_| is_whole) {
                    return Err(blame(format!(
                        "a whole transaction in {} is aborted",
                        log.name
                    )));
                }
                world.count(Event::Restore);
                if logs.values().any(|it| it.pointer.origin.is_some()) {
                    world.count(Event::TopicRestore);
                }
            }
        }
        Ok(())
    }
}
