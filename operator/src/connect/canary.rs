//! Decides whether the updated workers can do the work of the others.
//!
//! Invariant: a roll goes on only while they have each plugin that a connector uses, and fail no
//! connector that worked before the roll.

use std::collections::BTreeSet;

use super::{
    error::Hindrance,
    names::SECRETS_FOLDER,
    rest::{Connector, Instance, Rest},
    workers::Workers,
};
use crate::crd::connector::RunState;

/// `failed` has the connectors that had failed before the roll. A new operator knows none.
pub(super) async fn check(
    workers: &Workers,
    failed: &mut BTreeSet<String>,
) -> Result<(), Hindrance> {
    let Some((connectors, _)) = &workers.listed else {
        return Ok(());
    };
    let updated = || workers.present.iter().filter(|it| it.is_current);
    if workers.missing.is_empty() && [0, workers.present.len()].contains(&updated().count()) {
        let all = connectors.iter().filter(|(_, it)| failures(it).count() > 0);
        *failed = all.map(|(name, _)| name.clone()).collect();
        return Ok(());
    }
    let serving = |is_current| workers.serving().find(|it| it.0.is_current == is_current);
    let (Some((new, of_new)), Some((_, of_old))) = (serving(true), serving(false)) else {
        return Ok(());
    };
    let held = |cause: String| {
        let message = format!(
            "{cause}, so the other workers do not restart: correct the KafkaConnect, or stop or \
             delete that connector"
        );
        Err(Hindrance::permanent("WorkerFailing", message))
    };
    let lost = &plugins(of_old).await? - &plugins(of_new).await?;
    for (name, connector) in connectors {
        let is_stopped = connector.status.connector.state() == RunState::Stopped;
        if let Some(class) = lost.iter().find(|it| !is_stopped && uses(connector, it)) {
            return held(format!(
                "the updated worker {} lacks {class} for {name}",
                new.pod
            ));
        }
        let mut pods = failures(connector).filter_map(Instance::pod);
        if let Some(pod) = pods.find(|pod| updated().any(|it| it.pod == *pod))
            && !failed.contains(name)
            && !is_stopped_without_files(connector)
        {
            return held(format!("{name} has failed on the updated worker {pod}"));
        }
    }
    Ok(())
}

fn failures(connector: &Connector) -> impl Iterator<Item = &Instance> {
    let all = connector.instances();
    all.filter(|it| matches!(it.state(), RunState::Failed | RunState::Restarting))
}

/// A worker also resolves the config of a connector that is stopped because its Secret is no longer
/// allowed. That failure says nothing about the worker.
fn is_stopped_without_files(connector: &Connector) -> bool {
    let trace = connector.status.connector.trace.as_ref();
    connector.info.tasks.is_empty() && trace.is_some_and(|it| it.contains(SECRETS_FOLDER))
}

async fn plugins(rest: &Rest) -> Result<BTreeSet<String>, Hindrance> {
    rest.plugins().await.map_err(|error| {
        Hindrance::temporary("Rolling", format!("ask a worker for its plugins: {error}"))
    })
}

/// A config may name a class without its package, and then without the ending `Connector`.
fn uses(connector: &Connector, class: &str) -> bool {
    let simple = class.rsplit('.').next().unwrap_or(class);
    let names = [class, simple, simple.trim_end_matches("Connector")];
    let mut values = connector.info.config.values().flatten();
    values.any(|it| names.contains(&it.trim()))
}
