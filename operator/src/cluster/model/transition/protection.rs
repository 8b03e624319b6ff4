//! Compares the login and the ACLs of two versions of a listener, and chooses the next roll. Pure.
//!
//! The old and the new address of a listener lead to the same port of the pods. So if its type
//! changes, it gets more protection in a roll before that, and less in a roll after that.

use crate::{
    cluster::model::network::{Network, TlsStage},
    crd::security::{Authentication, Listener, ListenerType},
};

/// A listener with the other settings of its brokers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Version<'a> {
    pub(super) network: &'a Network,
    pub(super) listener: &'a Listener,
}

impl<'a> Version<'a> {
    pub(super) fn all(network: &'a Network) -> impl Iterator<Item = Self> {
        let listeners = network.listeners.iter();
        listeners.map(move |listener| Self { network, listener })
    }

    pub(super) fn pod_port(self) -> i32 {
        self.network.pod_port(self.listener)
    }

    /// Whether it lacks the login or the ACLs of `wanted`.
    pub(super) fn lacks(self, wanted: Self) -> bool {
        self.lacks_login(wanted) || self.lacks_acls(wanted)
    }

    /// Whether it has a login or ACLs, where `wanted` has none.
    pub(super) fn exceeds(self, wanted: Self) -> bool {
        self.exceeds_login(wanted) || wanted.lacks_acls(self)
    }

    /// Whether its clients take other ways than those of `wanted`.
    pub(super) fn moves_to(self, wanted: Self) -> bool {
        let [old, new] = [self.listener, wanted.listener];
        old.type_ != new.type_ || old.name != new.name && old.type_ != ListenerType::Internal
    }

    fn has_login(self) -> bool {
        self.listener.authentication != Authentication::None
    }

    fn lacks_login(self, wanted: Self) -> bool {
        let [old, new] = [self.listener, wanted.listener];
        let is_same = old.authentication == new.authentication
            && old.oauth == new.oauth
            && old.client_authority == new.client_authority;
        wanted.has_login() && !is_same
    }

    fn exceeds_login(self, wanted: Self) -> bool {
        self.has_login() && !wanted.has_login()
    }

    fn lacks_acls(self, wanted: Self) -> bool {
        wanted.network.authorization.enabled && !self.network.authorization.enabled
    }

    /// The listener with the login of `other`, if there is one.
    fn with_login(self, other: Option<Self>) -> Listener {
        let Some(Self { listener, .. }) = other else {
            return self.listener.clone();
        };
        Listener {
            tls: self.listener.tls || listener.tls,
            authentication: listener.authentication,
            oauth: listener.oauth.clone(),
            client_authority: listener.client_authority.clone(),
            ..self.listener.clone()
        }
    }
}

/// The listener that brokers need between `old` and `new`, if they need one.
fn between(old: Version<'_>, new: Version<'_>) -> Option<Listener> {
    let has_name = |it: &Listener| it.name == old.listener.name;
    if !has_name(new.listener) && old.pod_port() != new.pod_port() {
        return None;
    }
    // A listener that only passes its port on keeps a login of its own.
    let is_successor = has_name(new.listener) || !new.network.listeners.iter().any(has_name);
    let gains_login = is_successor && old.lacks_login(new);
    let loses_login = is_successor && old.exceeds_login(new);
    let gains = gains_login || old.lacks_acls(new);
    let loses = loses_login || new.lacks_acls(old);
    if gains && (loses || old.moves_to(new)) {
        return Some(old.with_login(gains_login.then_some(new)));
    }
    (loses && old.moves_to(new)).then(|| new.with_login(loses_login.then_some(old)))
}

/// The network for a roll that must come before the one to `wanted`.
pub(super) fn detour(running: &[Network], wanted: &Network) -> Option<Network> {
    let mut detour = wanted.clone();
    let mut interim = Vec::new();
    let mut others = Vec::new();
    for new in Version::all(wanted) {
        let mut versions = running.iter().flat_map(Version::all);
        let Some((old, listener)) = versions.find_map(|it| Some((it.network, between(it, new)?)))
        else {
            others.push(new.listener.clone());
            continue;
        };
        if !detour.authorization.enabled {
            detour.authorization.clone_from(&old.authorization);
        }
        detour.brokers = detour.brokers.or_else(|| old.brokers.clone());
        detour.revocation |= old.revocation && listener.may_revoke();
        interim.push(listener);
    }
    if interim.is_empty() {
        return None;
    }
    // Logins and ACLs exist only at this stage.
    detour.stage = TlsStage::Required;
    detour.listeners.clear();
    for listener in interim.into_iter().chain(others) {
        let collides = |it: &Listener| it.name == listener.name || it.port == listener.port;
        if !detour.listeners.iter().any(collides) {
            detour.listeners.push(listener);
        }
    }
    let login = |network: &Network, name: &str| Some(network.listener(name)?.authentication);
    let console = detour.console.take();
    detour.console =
        console.filter(|it| login(&detour, &it.listener) == login(wanted, &it.listener));
    Some(detour)
}
