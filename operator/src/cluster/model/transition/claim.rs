//! The versions of a listener that need one Service, and whose settings it gets. Pure.

use super::protection::Version;
use crate::{
    cluster::model::endpoint::Endpoint,
    crd::security::{Listener, ListenerType},
};

/// One version of the listener that needs a Service.
#[derive(Debug, Clone, Copy)]
pub(super) struct Claim<'a> {
    pub(super) version: Version<'a>,
    pub(super) endpoint: Endpoint<'a>,
    /// Whether brokers that start now get it.
    pub(super) is_next: bool,
    /// Whether the Service follows it, if it cannot serve all versions.
    pub(super) is_followed: bool,
}

impl Claim<'_> {
    pub(super) const fn type_(&self) -> ListenerType {
        self.version.listener.type_
    }
}

/// The versions of the listener that need one Service, the newest running one first.
pub(super) struct Claims<'a> {
    pub(super) name: String,
    pub(super) all: Vec<Claim<'a>>,
    pub(super) wanted: Option<Version<'a>>,
}

impl<'a> Claims<'a> {
    /// The listener whose settings an object for the `chosen` versions gets, and whether an
    /// existing object keeps its own instead.
    pub(super) fn settings(
        &self,
        chosen: impl Fn(ListenerType) -> bool,
    ) -> Option<(&'a Listener, bool)> {
        let lacks = |it: &Claim<'_>| self.wanted.is_some_and(|wanted| it.version.lacks(wanted));
        let candidates = self.all.iter().filter(|it| chosen(it.type_()));
        let earlier = candidates.min_by_key(|it| !lacks(it))?.version;
        let wanted = self.wanted.filter(|it| chosen(it.listener.type_));
        let wanted = wanted.filter(|_| !self.all.iter().any(lacks));
        Some((wanted.unwrap_or(earlier).listener, wanted.is_none()))
    }
}
