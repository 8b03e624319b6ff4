//! The settings that do not work as they are written, for the status and the log.

use std::{collections::BTreeSet, sync::Arc};

use odradek_admin_api::broker::ConfigWarning;
use odradek_metadata::{ConfigResource, MetadataImage};
use odradek_security::tls::crl;

use crate::api::context::Services;

/// All warnings that apply now.
pub(super) fn all(services: &Services) -> Vec<ConfigWarning> {
    let mut warnings = of_keys(services, &services.metadata.image());
    for (listener, problem) in services.metrics.crls.problems() {
        warnings.push(ConfigWarning {
            key: crl::KEY.to_owned(),
            message: format!("for the listener {listener}, {problem}"),
        });
    }
    for warning in &mut warnings {
        let shown = services.config.settings.mask().apply(&warning.message);
        warning.message = shown.into_owned();
    }
    warnings
}

/// Logs each key when it turns out to have no effect. May be cancelled.
pub(crate) async fn log_new(services: Arc<Services>) {
    let resources = [
        ConfigResource::all_brokers(),
        ConfigResource::broker(services.config.node_id),
    ];
    let mut images = services.metadata.watch();
    let mut known_inputs = None;
    let mut logged = BTreeSet::new();
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        let configs = resources.each_ref().map(|it| image.configs.of(it));
        let inputs = Some((configs, image.features.clone()));
        if inputs != known_inputs {
            known_inputs = inputs;
            let warnings = of_keys(&services, &image).into_iter();
            let lines: BTreeSet<_> = warnings.map(|it| it.to_string()).collect();
            for line in lines.difference(&logged) {
                tracing::warn!("{line}");
            }
            logged = lines;
        }
        drop(image);
        if images.changed().await.is_err() {
            return;
        }
    }
}

fn of_keys(services: &Services, image: &MetadataImage) -> Vec<ConfigWarning> {
    let config = services.config.overlaid(&image.configs);
    let warnings = config.ineffective_keys(Some(image)).into_iter();
    let warnings = warnings.map(|it| ConfigWarning {
        key: it.place,
        message: it.what,
    });
    warnings.collect()
}
