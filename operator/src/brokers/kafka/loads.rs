//! Sends the requests of [`Loads`] to real brokers.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{Error, ErrorCode, TopicPartition, admin::reassignments::Reassignment};
use odradek_placement::load::Cluster;

use super::KafkaBrokers;
use crate::brokers::loads::{FileSystem, Loads};

impl Loads for KafkaBrokers {
    async fn load(&self, bootstrap: &str) -> Result<Cluster, Error> {
        odradek_rebalance::observe(&self.admin(bootstrap)?, odradek_rebalance::AGE_MIN).await
    }

    async fn file_systems(&self, bootstrap: &str, brokers: &[i32]) -> BTreeMap<i32, FileSystem> {
        let Ok(admin) = self.admin(bootstrap) else {
            return BTreeMap::new();
        };
        let answers = admin.describe_log_dirs(brokers).await.into_iter();
        let measured = answers.filter_map(|(id, folders)| {
            let folder = folders.ok()?.pop()?;
            let file_system = FileSystem {
                total_bytes: folder.total_bytes?.try_into().ok()?,
                free_bytes: folder.usable_bytes?.try_into().ok()?,
            };
            Some((id, file_system))
        });
        measured.collect()
    }

    async fn cancel_moves(
        &self,
        bootstrap: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), Error> {
        let cancelled = partitions.into_iter().map(|at| (at, Reassignment::Cancel));
        let admin = self.admin(bootstrap)?;
        let cancelled = cancelled.collect();
        let outcomes = admin.alter_reassignments(&cancelled).await;
        let mut errors = outcomes.into_values().filter_map(Result::err);
        let error = errors.find(|it| it.code() != Some(ErrorCode::NoReassignmentInProgress));
        error.map_or(Ok(()), Err)
    }
}
