//! Compares the controller listener and the admin port with the listeners for clients.
//!
//! **Invariant:** no port is weaker than the listeners for clients, unless the user says so.

use odradek_security::tls::server::ClientAuth;

use crate::{
    Config,
    listeners::{Address, Listener, Listeners},
    problem::Problem,
    quorum::QuorumRole,
    security_protocol::SecurityProtocol,
};

pub(crate) const PROTOCOL_MAP: &str = "listener.security.protocol.map";

impl Config {
    /// Whether the admin port needs its token for reading too, and trusts no local account.
    pub fn is_admin_port_private(&self) -> bool {
        let is_local = self
            .admin_listener
            .as_ref()
            .is_some_and(Address::is_loopback);
        let is_guarded = self.authorization.is_some() || self.stronger_listener(is_local).is_some();
        is_guarded && !self.allows_anonymous_admins()
    }

    /// `admin.anonymous`.
    pub fn allows_anonymous_admins(&self) -> bool {
        self.settings.boolean("admin.anonymous")
    }

    /// A controller listener that only the default map leaves without a login. Anybody can create
    /// a user through it.
    pub(super) fn open_controller_port(&self) -> Option<Problem> {
        let Listeners {
            controller,
            of_controllers: (name, protocol),
            ..
        } = &self.listeners;
        let is_local = match controller {
            Some(listener) => listener.bind.is_loopback(),
            None if self.quorum == QuorumRole::Alone => return None,
            None => false,
        };
        let is_default =
            *protocol == SecurityProtocol::Plaintext && !self.settings.is_written(PROTOCOL_MAP);
        let guarded = self.stronger_listener(is_local).filter(|_| is_default)?;
        Some(self.settings.problem(
            PROTOCOL_MAP,
            format!(
                "the listener {} demands a login, but anybody could create users and ACLs through \
                 the listener {name}",
                guarded.name
            ),
            &format!(
                "list all listeners here, with {name}:SSL and client certificates or with \
                 {name}:SASL_SSL; write {name}:PLAINTEXT only if a firewall protects that port"
            ),
        ))
    }

    /// A listener that demands a login, unless one without a login is as easy to reach as a port
    /// that `is_local` or not. The clients of a controller-only node use its controller listener.
    fn stronger_listener(&self, is_local: bool) -> Option<&Listener> {
        let needs_login = |it: &&Listener| {
            let tls = self.security.get(&it.name).and_then(|it| it.tls.as_ref());
            it.protocol.uses_sasl() || tls.is_some_and(|it| it.client_auth == ClientAuth::Required)
        };
        let controller = self.listeners.controller.iter();
        let controller = controller.filter(|_| self.is_controller_only());
        let all = self.listeners.open.iter().chain(controller);
        let (guarded, free): (Vec<_>, Vec<_>) = all.partition(needs_login);
        let is_as_open = free.iter().any(|it| is_local || !it.bind.is_loopback());
        guarded.first().copied().filter(|_| !is_as_open)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Surroundings, load};

    fn build(text: &str) -> Result<Config, String> {
        let settings: Vec<_> = text
            .lines()
            .chain(["log.dirs=/data"])
            .map(String::from)
            .collect();
        let loaded = load(None, &settings, &Surroundings::default());
        loaded.map(|it| it.config).map_err(|it| it.to_string())
    }

    #[test]
    fn no_default_leaves_the_controller_port_weaker_than_the_listeners_for_clients() {
        const SASL: &str = "SASL_PLAINTEXT://h:1";
        const CHOSEN: &str = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,\
            SASL_PLAINTEXT:SASL_PLAINTEXT";
        for (others, more, is_refused) in [
            ("", "", false),
            (",CONTROLLER://h:2", "", true),
            (",CONTROLLER://localhost:2", "", true),
            (",CONTROLLER://h:2", CHOSEN, false),
            (",CONTROLLER://h:2,PLAINTEXT://h:3", "", false),
            (",CONTROLLER://h:2,PLAINTEXT://localhost:3", "", true),
            (
                ",CONTROLLER://localhost:2,PLAINTEXT://localhost:3",
                "",
                false,
            ),
        ] {
            let text = format!(
                "listeners={SASL}{others}\ninter.broker.listener.name=SASL_PLAINTEXT\n\
                 sasl.enabled.mechanisms=SCRAM-SHA-512\n{more}"
            );
            let problem = build(&text).err();
            assert_eq!(problem.is_some(), is_refused, "{others}: {problem:?}");
            assert!(problem.is_none_or(|it| it.contains("anybody could create users")));
        }
    }

    #[test]
    fn no_default_leaves_the_admin_port_weaker_than_the_listeners_for_clients() {
        for (others, more, is_private) in [
            ("", "", true),
            ("", "admin.anonymous=true", false),
            (",PLAINTEXT://h:3", "admin.listener=:4", false),
            (",PLAINTEXT://localhost:3", "", false),
            (",PLAINTEXT://localhost:3", "admin.listener=:4", true),
        ] {
            let config = build(&format!(
                "listeners=SASL_PLAINTEXT://h:1{others}\ninter.broker.listener.name=SASL_PLAINTEXT\n\
                 sasl.enabled.mechanisms=SCRAM-SHA-512\n{more}"
            ));
            assert_eq!(
                config.unwrap().is_admin_port_private(),
                is_private,
                "{others} {more}"
            );
        }
        assert!(!build("").unwrap().is_admin_port_private());
    }
}
