//! Merges the watches of one kind in several namespaces, and tracks their first lists.
//!
//! A namespace takes the operator's Role with it when it is deleted. Invariants: a namespace that
//! refuses the operator holds up no other one, and it never counts as empty.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{
    StreamExt,
    stream::{self, BoxStream, select_all},
};
use kube::runtime::watcher::{self, Error, Event};

use super::scope::WatchScope;
use crate::crd::conditions::Progress;

/// An item of a watch.
pub(super) type Watched<K> = watcher::Result<Event<K>>;

/// Starts a watch for each scope, and yields the items of all.
pub(super) fn merge<K: Send + 'static>(
    scopes: &BTreeSet<WatchScope>,
    watch: impl Fn(&WatchScope) -> BoxStream<'static, Watched<K>>,
) -> BoxStream<'static, (WatchScope, Watched<K>)> {
    let watches = scopes.iter().cloned().map(|scope| {
        let mut retries = Retries::default();
        watch(&scope)
            .flat_map(move |item| stream::iter(retries.filter(item)))
            .map(move |item| (scope.clone(), item))
    });
    select_all(watches).boxed()
}

fn is_forbidden<K>(item: &Watched<K>) -> bool {
    matches!(
        item,
        Err(Error::InitialListFailed(kube::Error::Api(status))
            | Error::WatchStartFailed(kube::Error::Api(status))) if status.code == 403
    )
}

/// Hides the retries of a forbidden watch. Each would count as an interruption, and so make the
/// deletions in all other namespaces look like those of a replaced CRD.
#[derive(Default)]
struct Retries {
    is_forbidden: bool,
    has_hidden_init: bool,
}

impl Retries {
    fn filter<K>(&mut self, item: Watched<K>) -> Vec<Watched<K>> {
        let is_init = matches!(item, Ok(Event::Init));
        if self.is_forbidden && (is_init || is_forbidden(&item)) {
            self.has_hidden_init |= is_init;
            return Vec::new();
        }
        self.is_forbidden = is_forbidden(&item);
        let init = std::mem::take(&mut self.has_hidden_init).then_some(Ok(Event::Init));
        init.into_iter().chain([item]).collect()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum FirstList {
    Awaited,
    Forbidden,
    Complete,
}

/// The namespaces in which the operator knows all resources of one kind. They only become more.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Coverage(BTreeMap<WatchScope, FirstList>);

impl Coverage {
    pub(super) fn new(scopes: &BTreeSet<WatchScope>) -> Self {
        let lists = scopes.iter().map(|it| (it.clone(), FirstList::Awaited));
        Self(lists.collect())
    }

    pub(super) fn observe<K>(&mut self, scope: &WatchScope, item: &Watched<K>) {
        match self.0.get_mut(scope) {
            Some(list) if matches!(item, Ok(Event::InitDone)) => *list = FirstList::Complete,
            Some(list @ FirstList::Awaited) if is_forbidden(item) => *list = FirstList::Forbidden,
            _ => {}
        }
    }

    /// Whether each namespace has answered, and at least one with a list.
    pub(super) fn is_synced(&self) -> bool {
        let has = |wanted| self.0.values().any(|it| *it == wanted);
        has(FirstList::Complete) && !has(FirstList::Awaited)
    }

    pub(super) fn includes(&self, namespace: &str) -> bool {
        self.first_list(namespace) == Some(FirstList::Complete)
    }

    /// For the coverage of KafkaClusters. The error is the status of a topic or a user whose
    /// cluster is in this namespace.
    pub(super) fn require(&self, namespace: &str) -> Result<(), Progress> {
        let message = match self.first_list(namespace) {
            Some(FirstList::Complete) => return Ok(()),
            Some(_) => format!(
                "the operator may not list the KafkaClusters of the namespace {namespace}: create \
                 the namespace if it is missing, and run helm upgrade to restore the Role there"
            ),
            None => format!(
                "the operator watches no KafkaClusters in the namespace {namespace}: correct \
                 spec.clusterNamespace, or use one operator with scope: Cluster whose \
                 namespaces.managed is empty or has {namespace}"
            ),
        };
        Err(Progress::Stalled {
            reason: "ClusterNotWatched",
            message,
            serving: false,
        })
    }

    fn first_list(&self, namespace: &str) -> Option<FirstList> {
        let mut lists = self.0.iter();
        lists.find_map(|(scope, list)| scope.covers(namespace).then_some(*list))
    }
}
