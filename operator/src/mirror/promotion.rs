//! Finds the topics that `spec.promote` names, and the changes that a new request needs. Pure.

use std::slice;

use odradek_client::admin::mirrors::{MirrorState, MirrorStatus, MirrorTopic, Promotion};
use odradek_mirror::Selection;

use super::error::MirrorError;
use crate::{
    brokers::mirrors::MirrorChange,
    crd::mirror::{Promote, PromotionMode},
};

/// The topics of a request. One mistyped pattern or missing copy fails all, because they may share
/// transactions.
pub(super) fn select<'a>(
    request: &Promote,
    mirror: &'a MirrorStatus,
) -> Result<Vec<&'a MirrorTopic>, MirrorError> {
    let invalid = |fault: String| MirrorError::Invalid(format!("spec.promote.topics: {fault}"));
    let matching = |patterns: &[String]| -> Result<Vec<&'a MirrorTopic>, MirrorError> {
        let selection = Selection::new(patterns, &[]).map_err(|it| invalid(it.to_string()))?;
        Ok(mirror
            .topics
            .iter()
            .filter(|it| selection.matches(&it.name))
            .collect())
    };
    for pattern in &request.topics {
        if matching(slice::from_ref(pattern))?.is_empty() {
            return Err(invalid(format!(
                "'{pattern}' matches no topic of this mirror, so the request is ignored: correct \
                 or remove the pattern"
            )));
        }
    }
    let topics = matching(&request.topics)?;
    if let Some(skipped) = topics.iter().find(|it| it.state == MirrorState::Skipped) {
        return Err(invalid(format!(
            "the mirror has no copy of {}, so nothing is promoted: solve its problem, and change \
             spec.promote.attempt",
            skipped.name
        )));
    }
    Ok(topics)
}

pub(super) fn is_under_way(topic: &MirrorTopic) -> bool {
    topic.is_read_only() && topic.promotion.is_some()
}

/// The changes after `spec.promote` has changed. If it `replaces` an earlier request, it cancels
/// the unfinished promotions of the topics that it does not name.
pub(super) fn changes(
    request: Option<&Promote>,
    replaces: bool,
    mirror: &MirrorStatus,
) -> Vec<MirrorChange> {
    // The status reports the mistake.
    let Ok(selected) = request.map(|it| select(it, mirror)).transpose() else {
        return Vec::new();
    };
    let copies = selected
        .into_iter()
        .flatten()
        .filter(|it| it.is_read_only());
    let wanted: Vec<_> = copies.map(|it| it.name.clone()).collect();
    let others = mirror
        .topics
        .iter()
        .filter(|it| is_under_way(it) && !wanted.contains(&it.name));
    let others: Vec<_> = others.map(|it| it.name.clone()).collect();
    let mut changes = Vec::new();
    if replaces && !others.is_empty() {
        changes.push(MirrorChange::Cancel(others));
    }
    if let Some(request) = request.filter(|_| !wanted.is_empty()) {
        let how = match request.mode {
            PromotionMode::FenceSource => Promotion::Fenced,
            PromotionMode::ProducersStopped => Promotion::Confirmed,
            PromotionMode::Force => Promotion::Forced,
        };
        changes.push(MirrorChange::Promote(wanted, how));
    }
    changes
}
