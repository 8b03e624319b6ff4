//! Decides the changes that make a mirror match its KafkaMirror. Pure.

use odradek_client::admin::mirrors::{MirrorSpec, MirrorStatus};

use super::{
    owner::{Owner, digest},
    promotion,
};
use crate::{brokers::mirrors::MirrorChange, crd::mirror::KafkaMirrorSpec};

/// The changes in their order. Each needs the success of those before it. `principals` have
/// KafkaUsers, whose reconciliation would delete copied ACLs and quotas.
pub(super) fn changes(
    spec: &KafkaMirrorSpec,
    principals: &[String],
    existing: Option<&MirrorStatus>,
) -> Vec<MirrorChange> {
    let request = spec.promote.as_ref().map(digest);
    let noting = |request| settings(spec, principals, Owner::managed(request));
    let Some(existing) = existing else {
        // The request counts as handled: a standby that is rebuilt from old manifests must not
        // fence its source.
        let mut changes = vec![MirrorChange::Create(noting(request))];
        changes.extend(spec.paused.then_some(MirrorChange::Pause));
        return changes;
    };
    let handled = Owner::parse(&existing.spec.owner).request;
    let mut changes = Vec::new();
    if spec.paused && !existing.is_paused {
        changes.push(MirrorChange::Pause);
    }
    if existing.spec != noting(handled) {
        changes.push(MirrorChange::Update(noting(handled)));
    }
    if request != handled {
        changes.extend(promotion::changes(
            spec.promote.as_ref(),
            handled.is_some(),
            existing,
        ));
        changes.push(MirrorChange::Update(noting(request)));
    }
    // Last, so that a withdrawn promotion cannot finish first.
    if !spec.paused && existing.is_paused {
        changes.push(MirrorChange::Resume);
    }
    changes
}

/// The changes of a mirror without a KafkaMirror. It is paused only once, so that a person can take
/// it over with `odradek mirror`.
pub(super) fn release(existing: &MirrorStatus) -> Vec<MirrorChange> {
    let owner = Owner::parse(&existing.spec.owner);
    if !owner.is_managed {
        return Vec::new();
    }
    let mut settings = existing.spec.clone();
    settings.owner = Owner {
        is_managed: false,
        ..owner
    }
    .to_string();
    vec![MirrorChange::Pause, MirrorChange::Update(settings)]
}

fn settings(spec: &KafkaMirrorSpec, principals: &[String], owner: Owner) -> MirrorSpec {
    let mut settings = MirrorSpec::new(&spec.source.bootstrap_servers, &spec.topics);
    settings.excluded_topics.clone_from(&spec.exclude_topics);
    settings.groups.clone_from(&spec.groups);
    settings.acls = spec.acls;
    settings.quotas = spec.quotas;
    settings.excluded_principals = [principals, &spec.exclude_principals].concat();
    settings.bytes_per_second = i64::from(spec.throttle_mibps.unwrap_or(0)) << 20;
    settings.owner = owner.to_string();
    settings
}
