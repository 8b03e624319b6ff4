//! Raises the `metadata.version` of a cluster whose last upgrade was not finalized.
//!
//! **Invariant:** the level rises only if each registered node supports it. So a refusal changes
//! nothing, and the nodes can return to their last build.

use std::time::Duration;

use odradek_metadata::{
    decide::update_features::{Direction, FeatureUpdate},
    features::{METADATA_VERSION, REQUIRED},
};
use tokio::time::{sleep, timeout};

use super::MetadataHandle;
use crate::metadata::request::ChangeError;

/// The other nodes may still be starting, and replace the registrations of their older builds.
const RAISE_TIME_MAX: Duration = Duration::from_mins(1);

const PAUSE: Duration = Duration::from_millis(200);

/// The cluster has stayed below the level that this build needs.
#[derive(Debug, thiserror::Error)]
#[error(
    "this build needs {METADATA_VERSION} {REQUIRED}, and the cluster has {level}: {reason} No \
     record is lost. Start every node with this build. Or return to commit c5e893fb, upgrade or \
     unregister the older node, and run kafka-features.sh --bootstrap-server HOST:9092 upgrade \
     --feature {METADATA_VERSION}={REQUIRED}"
)]
pub(crate) struct LevelTooLow {
    level: i16,
    reason: String,
}

impl MetadataHandle {
    /// Returns when the local image has the level [`REQUIRED`]. This node must be registered.
    pub(crate) async fn raise_level(&self) -> Result<(), LevelTooLow> {
        let mut reason = "no controller has answered.".to_owned();
        let raising = async {
            while self.image().metadata_version() < REQUIRED {
                match self.ask_for_level().await {
                    Ok(()) => {
                        let mut images = self.watch();
                        if images
                            .wait_for(|it| REQUIRED <= it.metadata_version())
                            .await
                            .is_ok()
                        {
                            return tracing::info!("raised {METADATA_VERSION} to {REQUIRED}");
                        }
                    }
                    Err(error) if error.to_string() != reason => {
                        reason = error.to_string();
                        tracing::info!("waiting to raise {METADATA_VERSION}: {reason}");
                    }
                    Err(_) => {}
                }
                sleep(PAUSE).await;
            }
        };
        let raised = timeout(RAISE_TIME_MAX, raising).await;
        let level = self.image().metadata_version();
        raised.map_err(|_| LevelTooLow { level, reason })
    }

    async fn ask_for_level(&self) -> Result<(), ChangeError> {
        if !self.is_active_controller() {
            return Ok(self.remote.upgrade(METADATA_VERSION, REQUIRED).await?);
        }
        let update = FeatureUpdate {
            feature: METADATA_VERSION.to_owned(),
            level: REQUIRED,
            direction: Direction::Upgrade,
        };
        self.update_features(vec![update], false).await
    }
}
