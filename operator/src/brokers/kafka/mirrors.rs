//! Reads and changes the mirrors of real brokers.

use odradek_client::{Error, ErrorCode, admin::mirrors::MirrorStatus};

use super::KafkaBrokers;
use crate::brokers::mirrors::{MirrorChange, Mirrors};

impl Mirrors for KafkaBrokers {
    async fn mirrors(&self, bootstrap: &str) -> Result<Vec<MirrorStatus>, Error> {
        match self.admin(bootstrap)?.list_mirrors().await {
            Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => Ok(Vec::new()),
            listed => listed,
        }
    }

    async fn describe_mirror(&self, bootstrap: &str, name: &str) -> Result<MirrorStatus, Error> {
        self.admin(bootstrap)?.describe_mirror(name).await
    }

    async fn change_mirror(
        &self,
        bootstrap: &str,
        name: &str,
        change: MirrorChange,
    ) -> Result<(), Error> {
        let admin = self.admin(bootstrap)?;
        match change {
            MirrorChange::Create(spec) => admin.create_mirror(name, &spec).await,
            MirrorChange::Update(spec) => admin.update_mirror(name, &spec).await,
            MirrorChange::Pause => admin.pause_mirror(name).await,
            MirrorChange::Resume => admin.resume_mirror(name).await,
            MirrorChange::Promote(topics, how) => {
                admin.promote_mirror_topics(name, &topics, how).await
            }
            MirrorChange::Cancel(topics) => admin.cancel_promotion(name, &topics).await,
        }
    }
}
