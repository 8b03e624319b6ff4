//! Registers this broker with the controller when it starts.

use std::{pin::Pin, sync::Arc, time::Duration};

use odradek_metadata::{
    MetadataImage,
    decide::{Refusal, registration::Registration},
};
use odradek_protocol::{BrokerId, ErrorCode};
use tokio::time::{Instant, timeout};

use super::MetadataHandle;
use crate::metadata::request::ChangeError;

/// Why this broker may not register.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegisterError {
    /// The registration could not be committed.
    #[error("record the broker's registration")]
    Change(#[from] ChangeError),
    /// The controller refuses it.
    #[error("the controller refuses this broker: {0}")]
    Refused(Refusal),
    /// No controller has answered within the time limit.
    #[error(
        "no controller has registered this broker within {REGISTRATION_TIME_MAX:?}; a majority of \
         the voters must run and reach each other"
    )]
    NoController,
}

impl RegisterError {
    /// `last` is the last response. `NOT_CONTROLLER` does not count as a refusal.
    fn timed_out(last: Option<Refusal>) -> Self {
        last.filter(|refusal| refusal.code != ErrorCode::NotController)
            .map_or(Self::NoController, Self::Refused)
    }
}

/// The reason for a refusal with `DUPLICATE_BROKER_REGISTRATION`.
const DUPLICATE: &str = "Another process with this node.id is registered and may be alive. Was a \
                         copy of a log directory started?";

/// The future of a registration.
pub(crate) type Registering<'a> =
    Pin<Box<dyn Future<Output = Result<(), ChangeError>> + Send + 'a>>;

/// The time after which a start fails if the broker cannot join its cluster. The other voters may
/// still be starting.
const REGISTRATION_TIME_MAX: Duration = Duration::from_mins(1);

/// A cluster that has a controller responds within this time. After it, the broker logs why it
/// waits.
const CONTROLLER_EXPECTED_WITHIN: Duration = Duration::from_secs(5);

impl MetadataHandle {
    /// Registers this broker, and waits until the local image has the registration. Returns the
    /// broker epoch. Tries long enough for the cluster to elect a controller, or to notice that an
    /// earlier process of this broker is dead. `register` is called if this broker is the active
    /// controller itself.
    pub(crate) async fn join_cluster<'a>(
        &self,
        registration: Registration,
        register: impl Fn(Registration) -> Registering<'a> + Send + Sync,
    ) -> Result<u64, RegisterError> {
        let mut last = None;
        let mut hint_at = Some(Instant::now() + CONTROLLER_EXPECTED_WITHIN);
        let joining = async {
            loop {
                let Some(refusal) = self.try_to_join(&registration, &register).await? else {
                    // A late request of this broker's dead process may replace the registration.
                    match timeout(CONTROLLER_EXPECTED_WITHIN, self.epoch_of(&registration)).await {
                        Ok(epoch) => return epoch,
                        Err(_) => continue,
                    }
                };
                let is_new = last.as_ref() != Some(&refusal);
                if refusal.code != ErrorCode::NotController {
                    if is_new {
                        tracing::warn!(
                            "the controller does not register this broker yet: {refusal}"
                        );
                    }
                } else if hint_at.take_if(|at| *at <= Instant::now()).is_some() {
                    tracing::warn!(
                        "still waiting for a controller: a majority of the voters must run, and \
                         one voter must answer at an address in \
                         controller.quorum.bootstrap.servers"
                    );
                }
                last = Some(refusal);
                self.remote.wait_for_another().await;
            }
        };
        match timeout(REGISTRATION_TIME_MAX, joining).await {
            Ok(joined) => joined,
            Err(_) => Err(RegisterError::timed_out(last)),
        }
    }

    /// Waits until the local image has the registration.
    async fn epoch_of(&self, registration: &Registration) -> Result<u64, RegisterError> {
        let broker = &registration.broker;
        let mut images = self.images.clone();
        let is_in = |image: &Arc<MetadataImage>| {
            let known = image.brokers.get(&BrokerId(broker.broker_id));
            known.is_some_and(|known| known.incarnation_id == broker.incarnation_id)
        };
        let image = images.wait_for(is_in).await;
        let image = image.map_err(|_| ChangeError::Stopped)?;
        Ok(image.brokers[&BrokerId(broker.broker_id)].broker_epoch)
    }

    /// Sends the registration once, to this or another broker. Returns `None` on success. A refusal
    /// may be tried again; an error is final.
    async fn try_to_join<'a>(
        &self,
        registration: &Registration,
        register: &(impl Fn(Registration) -> Registering<'a> + Send + Sync),
    ) -> Result<Option<Refusal>, RegisterError> {
        let no_controller = || Refusal::new(ErrorCode::NotController, "there is no controller yet");
        let refusal = if self.is_active_controller() {
            match register(registration.clone()).await {
                Ok(()) => return Ok(None),
                Err(ChangeError::Refused(refusal)) => refusal,
                Err(error) if error.is_about_leadership() => no_controller(),
                Err(error) => return Err(error.into()),
            }
        } else if self.quorum().status().leader == Some(self.quorum().me()) {
            // This node is elected, and active in a moment. After a restart on another host, DNS
            // may still have its old address, where a connection would only time out.
            no_controller()
        } else {
            match self.remote.register(registration).await {
                Ok(ErrorCode::None) => return Ok(None),
                Ok(code @ ErrorCode::DuplicateBrokerRegistration) => Refusal::new(code, DUPLICATE),
                Ok(code) => Refusal::new(code, code.to_string()),
                Err(_) => no_controller(),
            }
        };
        match refusal.code {
            // A controller whose disk has failed is soon replaced.
            ErrorCode::NotController
            | ErrorCode::DuplicateBrokerRegistration
            | ErrorCode::KafkaStorageError => Ok(Some(refusal)),
            _ => Err(RegisterError::Refused(refusal)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registration_without_a_controller_is_not_reported_as_refused() {
        let told = |code| RegisterError::timed_out(Some(Refusal::new(code, "why"))).to_string();
        assert!(told(ErrorCode::NotController).starts_with("no controller has registered"));
        assert!(told(ErrorCode::DuplicateBrokerRegistration).starts_with("the controller refuses"));
    }
}
