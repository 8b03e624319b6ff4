//! Changes the state of a broker, also if another broker is the controller.
//!
//! The change is idempotent. If the controller changes meanwhile, it is retried on the next one.

use std::time::Duration;

use odradek_metadata::{
    ConfigResource,
    decide::{
        Refusal,
        alter_configs::{Alteration, Changes, Operation},
    },
    duty::DutyChange,
};
use odradek_protocol::{BrokerId, ErrorCode};

use super::{ChangeError, MetadataHandle};

/// How long to wait for the change to reach this broker.
const IN_FORCE_MAX: Duration = Duration::from_secs(5);

impl MetadataHandle {
    /// Changes the state of a broker, and waits until this broker's image has the change.
    pub(crate) async fn change_duty(
        &self,
        broker: BrokerId,
        change: DutyChange,
    ) -> Result<(), ChangeError> {
        let mut keys = change.keys();
        if change == DutyChange::Undrain {
            self.catch_up().await?;
            // During an upgrade the controller may not know keys that were never set.
            let present = self.image().configs.of(&ConfigResource::broker(broker));
            keys.retain(|(key, _)| present.contains_key(*key));
            if keys.is_empty() {
                return Ok(());
            }
        }
        let here = if self.is_active_controller() {
            let operation = |(key, value): &(&str, Option<&str>)| {
                let value = value.map(str::to_owned);
                let operation = value.map_or(Operation::Delete, |it| Operation::Set(Some(it)));
                ((*key).to_owned(), operation)
            };
            let alteration = Alteration {
                resource: ConfigResource::broker(broker),
                changes: Changes::Each(keys.iter().map(operation).collect()),
            };
            let altered = self.alter_configs(vec![alteration], false, IN_FORCE_MAX);
            match altered.await {
                Ok(outcomes) => return Ok(outcomes.into_iter().collect::<Result<_, _>>()?),
                Err(error) => Some(error),
            }
        } else {
            None
        };
        if let Some(error) = here.filter(|error| !error.is_about_leadership()) {
            return Err(error);
        }
        self.remote().configure_broker(broker, &keys).await?;
        let mut images = self.watch();
        let knows = images.wait_for(|image| change.has_come_true(image.duty(broker)));
        // If the change is reverted at once, this broker may never see it.
        let _ = tokio::time::timeout(IN_FORCE_MAX, knows).await;
        Ok(())
    }

    /// Waits until the image has every change that the controller has committed so far. Another
    /// broker may have confirmed a change that this one has not heard of yet.
    pub(crate) async fn catch_up(&self) -> Result<(), Refusal> {
        // Even the controller may apply a change later than another node does.
        let committed = if self.is_active_controller() {
            self.quorum().status().high_watermark
        } else {
            self.remote().high_watermark().await?
        };
        let applied = self.quorum().wait_for(|it| committed <= it.applied_end);
        match tokio::time::timeout(IN_FORCE_MAX, applied).await {
            Ok(Some(_)) => Ok(()),
            _ => Err(Refusal::new(
                ErrorCode::RequestTimedOut,
                "this broker has not received the newest metadata",
            )),
        }
    }
}
