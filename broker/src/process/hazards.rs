//! Warns in the log of settings and states that work now, but can cost records later.

use std::sync::Arc;

use odradek_config::{Config, quorum::QuorumRole};
use odradek_metadata::{MetadataImage, decide::internal_topics, relay};
use odradek_security::tls::server::ClientAuth;
use tokio::runtime::Runtime;

use crate::{machine::tasks::Tasks, node::Node};

pub(super) fn warn_of_hazards(node: &Node, tasks: &Tasks, runtime: &Runtime) {
    warn_of_strangers(&node.services.config);
    warn_of_unnamed_voters(node, tasks, runtime);
    warn_once(node, tasks, runtime, unreplicated_state);
    warn_once(node, tasks, runtime, relay::disagreement);
    let of_config = crate::status::config_warnings::log_new(Arc::clone(&node.services));
    let of_config = tasks.stop.clone().run_until_cancelled_owned(of_config);
    tasks.tracker.spawn_on(of_config, runtime.handle());
}

/// Warns if the inter-broker listener has no authentication. Brokers trust every peer on such a
/// listener.
fn warn_of_strangers(config: &Config) {
    let security = config.security.get(&config.listeners.inter_broker);
    let asks_who = security.is_some_and(|security| {
        let tls = security.tls.as_ref();
        security.sasl.is_some() || tls.is_some_and(|tls| tls.client_auth == ClientAuth::Required)
    });
    if config.quorum != QuorumRole::Alone && !config.is_controller_only() && !asks_who {
        tracing::warn!(
            "brokers and clients share a listener without authentication: any client that can \
             connect to it can act as a broker"
        );
    }
}

/// Warns as soon as the quorum has other voters, if the configuration names none of them.
fn warn_of_unnamed_voters(node: &Node, tasks: &Tasks, runtime: &Runtime) {
    if node.services.config.quorum != QuorumRole::Alone {
        return;
    }
    let quorum = node.services.metadata.quorum().clone();
    let warning = async move {
        let me = quorum.me();
        let grown = quorum.wait_for(|it| it.members.iter().any(|it| it.is_voter && it.key != me));
        if grown.await.is_some() {
            tracing::warn!(
                "controller.quorum.bootstrap.servers names no other controller, but the metadata \
                 quorum has other voters: add their addresses to that key. Otherwise this broker \
                 creates a second cluster if it ever starts on an empty folder"
            );
        }
    };
    let warning = tasks.stop.clone().run_until_cancelled_owned(warning);
    tasks.tracker.spawn_on(warning, runtime.handle());
}

fn unreplicated_state(image: &MetadataImage) -> Option<String> {
    let warning = "an internal topic such as __consumer_offsets has only one replica, so the loss \
        of one disk loses committed offsets or transactions: raise its replication factor";
    (0 < internal_topics::unreplicated(image)).then(|| warning.to_owned())
}

/// Logs the first warning that `find` has for an image.
fn warn_once(
    node: &Node,
    tasks: &Tasks,
    runtime: &Runtime,
    find: fn(&MetadataImage) -> Option<String>,
) {
    let mut images = node.services.metadata.watch();
    let warning = async move {
        let found = images.wait_for(|it| find(it).is_some()).await;
        if let Some(warning) = found.ok().and_then(|it| find(&it)) {
            tracing::warn!("{warning}");
        }
    };
    let warning = tasks.stop.clone().run_until_cancelled_owned(warning);
    tasks.tracker.spawn_on(warning, runtime.handle());
}
