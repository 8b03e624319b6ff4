//! The functions behind `/v1/brokers`.

use std::sync::Arc;

use odradek_metadata::duty::DutyChange;
use odradek_protocol::{BrokerId, ChangeOutcome};
use tokio::runtime::Handle;

use super::{Observed, duties, recovery};
use crate::{
    api::error_code,
    telemetry::{
        broker_routes::{Brokers, NotChanged, Soon},
        permission::Permission,
    },
};

/// Slow requests run on `runtime`, so that the admin port can answer probes meanwhile.
pub(crate) fn answers(
    observed: &Arc<Observed>,
    permission: Permission,
    runtime: &Handle,
) -> Brokers {
    let of_duty = Arc::clone(observed);
    let of_recovery = Arc::clone(observed);
    let of_change = Arc::clone(observed);
    let changing = runtime.clone();
    let asking = runtime.clone();
    Brokers {
        permission,
        duty: Box::new(move |id| {
            let metadata = &of_duty.services.metadata;
            duties::of(BrokerId(id), &metadata.image(), &metadata.quorum().status())
        }),
        recovery: Box::new(move |id| {
            let observed = Arc::clone(&of_recovery);
            let found = asking.spawn(async move {
                let image = observed.services.metadata.image();
                let listener = &observed.services.config.listeners.inter_broker;
                recovery::of(BrokerId(id), &image, &observed.dialler, listener).await
            });
            Box::pin(async move { found.await.ok().flatten() })
        }),
        change: Box::new(move |id, wanted| {
            let changed = changing.spawn(change(Arc::clone(&of_change), BrokerId(id), wanted));
            let stopping = || NotChanged::Unavailable("this broker is stopping".to_owned());
            let changed: Soon<_> =
                Box::pin(async move { changed.await.unwrap_or_else(|_| Err(stopping())) });
            changed
        }),
    }
}

async fn change(
    observed: Arc<Observed>,
    id: BrokerId,
    change: DutyChange,
) -> Result<(), NotChanged> {
    let changed = observed.services.metadata.change_duty(id, change).await;
    changed.map_err(|error| {
        let refusal = error_code::of_change(&error);
        match ChangeOutcome::of(refusal.code) {
            ChangeOutcome::Unknown => NotChanged::Unavailable(refusal.message),
            ChangeOutcome::NotDone | ChangeOutcome::Done => NotChanged::Refused(refusal.message),
        }
    })?;
    tracing::info!(broker = %id, ?change, "changed the state of a broker");
    Ok(())
}
