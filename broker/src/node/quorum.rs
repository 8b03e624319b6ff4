//! The steps of a start that concern the controller role: joining the metadata quorum, and all
//! further steps of a controller-only node.

use std::sync::Arc;

use odradek_metadata::MetadataImage;
use tokio::runtime::Handle;

use super::{Node, start_error::StartError};
use crate::{
    api::context::Services, liveness::controllers::OwnRegistration, machine::tasks::Tasks,
    metadata::epoch_file, peer::admission,
};

impl Node {
    /// Whether this node waits until it is added to a metadata quorum.
    pub(crate) fn waits_for_admission(&self) -> bool {
        self.joins_later && self.static_quorum.is_none() && !self.services.metadata.is_admitted()
    }

    /// Waits until this node is added to the metadata quorum.
    pub(crate) async fn wait_until_admitted(&self) {
        self.services.metadata.wait_until_admitted().await;
    }

    /// Creates or joins the static quorum, if this node is one of its voters. Returns when this
    /// node has the metadata log, and no earlier disk of this node has a vote. Use a `runtime` that
    /// requests of clients cannot delay.
    pub(crate) async fn enter_static_quorum(&self, runtime: &Handle) {
        let metadata = &self.services.metadata;
        let (Some(listed), Some(voter)) = (self.static_quorum.clone(), metadata.voter().cloned())
        else {
            return;
        };
        let config = Arc::clone(&self.services.config);
        let dialler = self.dialler.clone();
        let entering = async move { listed.enter(&config, &dialler, &voter).await };
        let Tasks { tracker, stop } = &self.liveness;
        tracker.spawn_on(stop.clone().run_until_cancelled_owned(entering), runtime);
        let me = metadata.quorum().me();
        let has_entered = metadata.quorum().wait_for(|status| {
            let members = status.members.iter();
            let counted = members.filter(|it| it.is_voter || it.key == me);
            let of_node = counted.filter(|it| it.key.node_id == me.node_id);
            of_node.map(|it| it.key).eq([me])
        });
        // If the quorum has stopped, the next step of the start reports that.
        let _ = has_entered.await;
    }

    /// Whether the Kubernetes operator must give this new broker a vote before it may join.
    pub(crate) fn waits_for_operator(&self) -> bool {
        let config = &self.services.config;
        let has_served = || {
            self.dir.partitions().is_ok_and(|it| !it.is_empty())
                || epoch_file::previous(&self.dir).is_ok_and(|it| it.is_some())
        };
        config.admin_bootstrap
            && !config.is_controller_only()
            && self.waits_for_admission()
            && !has_served()
    }

    /// Keeps a node with the controller role in the quorum, at least as an observer, until it
    /// stops. Returns when it has been a member. Others reach it at `address`.
    pub(crate) async fn follow_quorum(&self, address: &str, runtime: &Handle) {
        let Some(view) = self.services.metadata.voter().map(|it| it.view().clone()) else {
            return;
        };
        let address = self
            .static_quorum
            .as_ref()
            .map_or(address, |it| it.own_address());
        let config = Arc::clone(&self.services.config);
        let dialler = self.dialler.clone();
        let following = admission::follow(config, dialler, view.clone(), address.to_owned());
        let Tasks { tracker, stop } = &self.presence;
        tracker.spawn_on(stop.clone().run_until_cancelled_owned(following), runtime);
        if self.waits_for_admission() {
            // If the quorum has stopped, the next step of the start reports that.
            let _ = view
                .wait_for(|it| it.members.iter().any(|it| it.key == view.me()))
                .await;
        }
    }

    /// Registers this controller-only node, and starts its background work. Returns when it has
    /// caught up. `report` gets the reasons for a delay.
    pub(crate) async fn join_as_controller(&self, report: impl Fn(&str)) -> Result<(), StartError> {
        let services = &self.services;
        let Tasks { tracker, stop } = &self.background;
        tracker.spawn(
            stop.clone()
                .run_until_cancelled_owned(apply_configs(Arc::clone(services))),
        );
        self.prefetch_names();
        let registration = OwnRegistration::new(&services.metadata, &services.identity);
        registration.register(report).await;
        match self.dir.mark_recovered() {
            Err(error) if !error.is_no_space() => return Err(error.into()),
            _ => {}
        }
        let metadata = services.metadata.clone();
        // The quorum may need the vote of this node, so it runs at any level.
        tracker.spawn(stop.clone().run_until_cancelled_owned(async move {
            while let Err(error) = metadata.raise_level().await {
                tracing::warn!("{error}");
            }
        }));
        self.start_upkeep();
        let Tasks { tracker, stop } = &self.presence;
        tracker.spawn(stop.clone().run_until_cancelled_owned(registration.keep()));
        Ok(())
    }
}

/// The part of the replica manager's work that is left without partitions.
async fn apply_configs(services: Arc<Services>) {
    let mut images = services.metadata.watch();
    let mut applied = Arc::<MetadataImage>::default();
    images.mark_changed();
    while images.changed().await.is_ok() {
        let image = Arc::clone(&images.borrow_and_update());
        let changed = image.configs.changed_since(&applied.configs);
        if changed.iter().any(|it| services.config.depends_on(it)) {
            services.replicas.live_config().update(&image.configs);
        }
        services.metadata.acted().advance(image.applied_index);
        applied = image;
    }
}
