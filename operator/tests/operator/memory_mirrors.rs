//! The mirrors of the brokers in memory. Tests set their topics, and end their promotions.

use std::collections::BTreeMap;

use odradek_client::{
    Error, ErrorCode,
    admin::mirrors::{MirrorState, MirrorStatus, Promotion},
};
use odradek_operator::brokers::mirrors::{MirrorChange, Mirrors};

use super::brokers::MemoryBrokers;

#[derive(Clone, Default)]
pub(crate) struct MemoryMirrors {
    pub(crate) all: BTreeMap<String, MirrorStatus>,
    /// Every accepted change.
    pub(crate) changes: Vec<MirrorChange>,
    pub(crate) is_silent: bool,
}

fn refused(code: ErrorCode) -> Error {
    Error::Refused {
        what: "the mirror".to_owned(),
        code,
        message: None,
    }
}

fn set_promotion(mirror: &mut MirrorStatus, topics: &[String], promotion: Option<Promotion>) {
    for topic in mirror
        .topics
        .iter_mut()
        .filter(|it| topics.contains(&it.name))
    {
        topic.state = promotion.map_or(MirrorState::InSync, |_| MirrorState::Promoting);
        topic.promotion = promotion;
    }
}

impl Mirrors for MemoryBrokers {
    async fn mirrors(&self, _: &str) -> Result<Vec<MirrorStatus>, Error> {
        Ok(self.mirrors.lock().all.values().cloned().collect())
    }

    async fn describe_mirror(&self, _: &str, name: &str) -> Result<MirrorStatus, Error> {
        let is_silent = self.mirrors.lock().is_silent;
        if is_silent {
            return std::future::pending().await;
        }
        let found = self.mirrors.lock().all.get(name).cloned();
        found.ok_or_else(|| refused(ErrorCode::ResourceNotFound))
    }

    async fn change_mirror(&self, _: &str, name: &str, change: MirrorChange) -> Result<(), Error> {
        if matches!(&change, MirrorChange::Create(spec) if spec.topics == ["*"]) {
            return Err(refused(ErrorCode::InvalidRequest));
        }
        let mut mirrors = self.mirrors.lock();
        mirrors.changes.push(change.clone());
        let mirror = mirrors.all.entry(name.to_owned()).or_default();
        name.clone_into(&mut mirror.name);
        match change {
            MirrorChange::Create(spec) | MirrorChange::Update(spec) => mirror.spec = spec,
            MirrorChange::Pause => mirror.is_paused = true,
            MirrorChange::Resume => mirror.is_paused = false,
            MirrorChange::Promote(topics, how) => set_promotion(mirror, &topics, Some(how)),
            MirrorChange::Cancel(topics) => set_promotion(mirror, &topics, None),
        }
        Ok(())
    }
}
