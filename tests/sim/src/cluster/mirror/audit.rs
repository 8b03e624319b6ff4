//! Compares the clusters with the [lineages](crate::invariants::lineage) of the partitions.
//!
//! **Invariants:** a planned promotion leaves no record behind and no transaction open. A forced
//! one names the transactions that it aborts.

use odradek_metadata::mirror::Promoted;
use odradek_protocol::records::RecordBatch;

use super::{
    producers::Producers,
    sites::Site,
    topics::{ORDERS, PARTITIONS},
};
use crate::{
    cluster::Cluster,
    faults::{Event, MirrorEvent},
    host::Host,
    invariants::lineage::{Cleanup, Lineage},
};

/// Checks the promotion that has just made the topics of `target` writable.
pub(super) async fn promotion(
    target: Site<'_>,
    producers: &Producers,
    is_forced: bool,
) -> Result<(), String> {
    for (place, (topic, index, cleanup)) in PARTITIONS.into_iter().enumerate() {
        let end = promoted(target, place).end;
        // A broker that is stopping commits out of sight.
        let lacks = |site| {
            let seen = committed(site, place).1;
            (seen < end)
                .then(|| format!("{topic}-{index} is promoted at {end}, and ends at {seen}"))
        };
        target
            .sites
            .overcome(|| lacks(target).or_else(|| lacks(target.other())))
            .await;
        let lineage = &mut producers.lineages.borrow_mut()[place];
        hand_over(target, place, lineage, is_forced)
            .and_then(|()| lineage.check_writes())
            .and_then(|()| lineage.check_copy(&committed(target, place).0, cleanup))
            .map_err(|problem| format!("{topic}-{index}, promoted at {end}, {problem}"))?;
    }
    Ok(())
}

fn hand_over(
    target: Site<'_>,
    place: usize,
    lineage: &mut Lineage,
    is_forced: bool,
) -> Result<(), String> {
    let promoted = promoted(target, place);
    let (source, _) = committed(target.other(), place);
    let open = lineage.extend(&source, promoted.end)?;
    let mut headers = source.iter().map(RecordBatch::header);
    let lost = headers.find(|it| promoted.end <= it.base_offset && !it.attributes.is_control());
    if !is_forced {
        if lost.is_some() || !open.is_empty() {
            return Err(format!("loses {lost:?}, and leaves {open:?} open"));
        }
        return Ok(());
    }
    let mut named: Vec<_> = promoted
        .aborted
        .iter()
        .map(|it| (it.producer_id, it.first_offset))
        .collect();
    named.sort_unstable();
    // In other topics, the first records of a transaction may be gone before the copy.
    if PARTITIONS[place].2 == Cleanup::Never && named != open {
        return Err(format!("names {named:?} as aborted, instead of {open:?}"));
    }
    let aborts = named
        .iter()
        .map(|_| Event::Mirror(MirrorEvent::ForcedAbort));
    for event in aborts.chain(lost.map(|_| Event::Mirror(MirrorEvent::ForcedLoss))) {
        target.sites.count(event);
    }
    lineage.accept_loss()
}

/// Checks the last cluster of the application, after the faults and the clients have stopped.
pub(super) async fn end(site: Site<'_>, producers: &Producers) -> Result<(), String> {
    for each in [site.other(), site] {
        each.wait_until_whole().await;
        each.with(|it| it.checks.compare_states_again());
        site.sites
            .overcome(|| each.with(|it| it.checks.uncompared(&it.hosts, &it.world)))
            .await;
    }
    site.sites.overcome(|| site.with(|it| unreadable(it))).await;
    for (place, (topic, index, cleanup)) in PARTITIONS.into_iter().enumerate() {
        let (batches, end) = committed(site, place);
        let lineage = &mut producers.lineages.borrow_mut()[place];
        lineage
            .extend(&batches, end)
            .and_then(|_| lineage.check_writes())
            .and_then(|()| lineage.check_copy(&batches, cleanup))
            .map_err(|problem| format!("{topic}-{index} {problem}"))?;
    }
    Ok(())
}

/// A replica with an open transaction, or without records that no retention covers.
fn unreadable(cluster: &Cluster) -> Option<String> {
    cluster
        .hosts
        .iter()
        .filter_map(Host::broker)
        .find_map(|broker| {
            let mut replicas = broker.partitions().into_iter();
            let found = replicas.find(|it| {
                it.last_stable < it.log_end || &*it.topic == ORDERS && 0 < it.log_start
            })?;
            Some(format!("consumers cannot read all of {found:?}"))
        })
}

pub(super) fn promoted(site: Site<'_>, place: usize) -> Promoted {
    let image = site.image();
    let (topic, index, _) = PARTITIONS[place];
    let promoted = image
        .topic(topic)
        .and_then(|it| image.mirrors.promoted(it.id, index));
    promoted.expect("a writable copy is promoted").clone()
}

/// All batches that a cluster has ever committed at a place, and their end.
pub(super) fn committed(site: Site<'_>, place: usize) -> (Vec<RecordBatch>, i64) {
    let (topic, index, _) = PARTITIONS[place];
    site.with(|it| {
        let (batches, end) = it.checks.committed(topic, index);
        (batches.to_vec(), end)
    })
}
