//! Ends the connections whose password no longer exists.
//!
//! **Invariant:** a SCRAM or PLAIN session lasts only while its password could log in, plus a grace
//! period if the user has another password. The brokers' own account is exempt on their
//! connections to each other, which could not log in again before a restart.

use std::{future::pending, sync::Arc};

use futures_util::future::OptionFuture;
use odradek_connection::login::Login;
use tokio::time::{Instant, sleep_until};

use super::{ConnectionInfo, Services, sasl_session::StoredPassword};

/// Why a session has ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Revocation {
    #[error("its user was deleted")]
    UserDeleted,
    #[error("the password of its user has changed")]
    PasswordChanged,
}

impl Services {
    /// Wakes the sessions when a SCRAM credential changes, which is rare among the changes of the
    /// metadata. May be cancelled.
    pub(crate) async fn announce_password_changes(self: Arc<Self>) {
        let mut images = self.metadata.watch();
        loop {
            let known = images.borrow_and_update().scram.clone();
            self.password_changes.send_replace(());
            if images
                .wait_for(|it| !it.scram.is_same(&known))
                .await
                .is_err()
            {
                return;
            }
        }
    }

    fn logs_in_as(&self, name: &str) -> bool {
        let peers = &self.config.peers;
        let mut logins = [&peers.brokers, &peers.controllers]
            .into_iter()
            .filter_map(|it| it.login.as_deref());
        logins.any(|login| match login {
            Login::Plain { user, .. } | Login::Scram { user, .. } => user == name,
            Login::Token(_) => false,
        })
    }
}

impl ConnectionInfo {
    /// Resolves when this connection must end, and never without SASL. May be cancelled.
    pub(crate) async fn revoked(&self, services: &Services) -> Revocation {
        let Some(session) = &self.sasl else {
            return pending().await;
        };
        let mut scram = services.password_changes.subscribe();
        let mut rules = session.watch_rules();
        let mut grace_ends = None;
        loop {
            let user = self.principal().name();
            let is_peer = self.broker.get().is_some() && services.logs_in_as(user);
            let mut is_outdated = false;
            if let Some((mechanism, used)) = session.password().filter(|_| !is_peer) {
                let image = services.metadata.image();
                match StoredPassword::of(user, mechanism, &session.rules(), &image) {
                    Some(stored) => is_outdated = stored != used,
                    None => return Revocation::UserDeleted,
                }
            }
            let grace = services.config.network.changed_password_grace;
            grace_ends = grace_ends.or_else(|| Instant::now().checked_add(grace));
            grace_ends = grace_ends.filter(|_| is_outdated);
            let grace_passed = OptionFuture::from(grace_ends.map(sleep_until));
            tokio::select! {
                biased; // A login with the new password cancels the grace period.
                () = session.logged_in() => {}
                Ok(()) = scram.changed() => {}
                Ok(()) = rules.changed() => {}
                Some(()) = grace_passed => return Revocation::PasswordChanged,
            }
        }
    }
}
