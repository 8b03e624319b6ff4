//! Publishes events, which `kubectl describe` shows. There is one event whenever the reason of a
//! condition changes, and for facts that no condition shows.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, RandomState};

use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType, Recorder};

use crate::crd::{
    conditions::{Condition, ConditionStatus, READY, STALLED, shortened},
    warnings,
};

/// Publishes an event if the reason of `Ready` has changed, and one for each new warning.
pub async fn announce(
    recorder: &Recorder,
    resource: &ObjectReference,
    earlier: &[Condition],
    present: &[Condition],
) {
    let mut events = new_warnings(earlier, present);
    events.extend(event(earlier, present));
    for event in events {
        publish(recorder, resource, &event).await;
    }
}

/// Publishes a warning that a person must see and that no condition shows.
pub async fn warn(recorder: &Recorder, resource: &ObjectReference, reason: &str, note: &str) {
    publish(recorder, resource, &said(EventType::Warning, reason, note)).await;
}

/// Publishes a warning about one object of the resource.
pub async fn warn_about(
    recorder: &Recorder,
    resource: &ObjectReference,
    object: ObjectReference,
    reason: &str,
    note: &str,
) {
    let event = Event {
        secondary: Some(object),
        ..said(EventType::Warning, reason, note)
    };
    publish(recorder, resource, &event).await;
}

/// Publishes a warning that must not get lost. It is logged too, because Kubernetes keeps events
/// for an hour.
pub async fn warn_distinctly(
    recorder: &Recorder,
    resource: &ObjectReference,
    reason: &str,
    note: &str,
) {
    let cluster = resource.name.as_deref();
    let namespace = resource.namespace.as_deref();
    tracing::info!(cluster, namespace, reason, "{note}");
    let mut event = said(EventType::Warning, reason, note);
    if recorder.publish(&event, resource).await.is_err() {
        // The recorder cannot merge into an event that somebody has deleted.
        event.action = format!("{ACTION}-{:016x}", RandomState::new().hash_one(note));
        publish(recorder, resource, &event).await;
    }
}

/// Publishes a fact about many names, in as few warnings as hold all of them.
pub async fn warn_of_all(
    recorder: &Recorder,
    resource: &ObjectReference,
    reason: &str,
    fact: &str,
    names: &[String],
) {
    let mut names = names.iter().peekable();
    while let Some(first) = names.next() {
        let mut note = format!("{fact}: {first}");
        while let Some(name) = names.next_if(|it| note.len() + 2 + it.len() <= NOTE_BYTES_MAX) {
            note.extend([", ", name]);
        }
        warn_distinctly(recorder, resource, reason, &note).await;
    }
}

/// Publishes an action of the operator.
pub async fn tell(recorder: &Recorder, resource: &ObjectReference, reason: &str, note: &str) {
    publish(recorder, resource, &said(EventType::Normal, reason, note)).await;
}

/// The recorder merges events of the same reason and action, and keeps only the first note. So the
/// action depends on the note.
fn said(type_: EventType, reason: &str, note: &str) -> Event {
    let digest = BuildHasherDefault::<DefaultHasher>::default().hash_one(note);
    Event {
        type_,
        reason: reason.to_owned(),
        note: Some(shortened(note, NOTE_BYTES_MAX)),
        action: format!("{ACTION}-{digest:016x}"),
        secondary: None,
    }
}

async fn publish(recorder: &Recorder, resource: &ObjectReference, event: &Event) {
    // A lost event does no harm, because the conditions show the same.
    if let Err(error) = recorder.publish(event, resource).await {
        tracing::debug!("publish an event: {error}");
    }
}

fn event(earlier: &[Condition], present: &[Condition]) -> Option<Event> {
    let find = |conditions: &[Condition], wanted: &str| {
        let found = conditions
            .iter()
            .find(|condition| condition.type_ == wanted);
        found.cloned()
    };
    let ready = find(present, READY)?;
    if find(earlier, READY).is_some_and(|earlier| earlier.reason == ready.reason) {
        return None;
    }
    let stalled = find(present, STALLED)?.status == ConditionStatus::True;
    let type_ = if stalled {
        EventType::Warning
    } else {
        EventType::Normal
    };
    Some(said(type_, &ready.reason, &ready.message))
}

fn new_warnings(earlier: &[Condition], present: &[Condition]) -> Vec<Event> {
    warnings::shown(present)
        .filter(|new| warnings::shown(earlier).all(|old| old != *new))
        .map(|(reason, note)| said(EventType::Warning, reason, note))
        .collect()
}

const ACTION: &str = "Reconcile";

/// The API server refuses an event with a longer note.
const NOTE_BYTES_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::Timestamp;

    use super::*;
    use crate::crd::conditions::{Progress, conditions};

    #[test]
    fn each_warning_is_one_event_when_it_appears() {
        let shown = |reasons: &[&'static str]| {
            let warning = |it: &&'static str| warnings::Warning::new(it, "odd: two\nlines");
            let all: Vec<_> = reasons.iter().map(warning).collect();
            let findings = vec![warnings::finding(&all)];
            conditions(&[], findings, None, Timestamp::UNIX_EPOCH)
        };
        let new = |earlier, present| {
            let events = new_warnings(&shown(earlier), &shown(present)).into_iter();
            let said = events.map(|it| format!("{} {}", it.reason, it.note.unwrap()));
            said.collect::<Vec<_>>()
        };
        assert_eq!(new(&[], &["A"]), ["A odd: two lines"]);
        assert_eq!(new(&["A"], &["A", "B"]), ["B odd: two lines"]);
        assert!(new(&["A", "B"], &["B"]).is_empty());
        assert!(new(&["B"], &[]).is_empty());
    }

    #[test]
    fn only_events_with_the_same_note_are_merged() {
        let action = |note| said(EventType::Normal, "RestartingBroker", note).action;
        assert_eq!(action("restarting a"), action("restarting a"));
        assert_ne!(action("restarting a"), action("restarting b"));
    }

    #[test]
    fn only_another_reason_is_an_event() {
        let said = |reason, earlier: &[Condition]| {
            let message = "a sentence".to_owned();
            let progress = Progress::Underway { reason, message };
            conditions(earlier, progress.findings(), None, Timestamp::UNIX_EPOCH)
        };
        let first = said("Waiting", &[]);
        assert_eq!(event(&[], &first).unwrap().reason, "Waiting");
        assert!(event(&first, &said("Waiting", &first)).is_none());
        assert_eq!(
            event(&first, &said("Deleting", &first)).unwrap().reason,
            "Deleting"
        );
    }
}
