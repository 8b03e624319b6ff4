//! Keeps the records when somebody deletes PVCs, PVs, the namespace or the CRD.
//!
//! - `volume`: reads and writes PVs
//! - `state`: what has happened to a PV, and what it needs
//! - `outage`: whether PVCs without a pod may have last copies
//! - `advice`: the messages for the status
//! - `guard`: sets PVs to `Retain` at once, also after the KafkaCluster is gone
//! - `deletion`: applies `deletionPolicy: Delete` after the KafkaCluster is gone
//! - `lockout`: does so after a deleted namespace has taken the operator's Role
//! - `stage`: the stage of a reconciliation, which binds PVs to their next PVCs
//! - `secrets`: keeps the CA and the passwords with the PVs; `secret_backup`: its plan
//!
//! The deletion of a PVC cannot be undone, but it waits for the pod. Meanwhile the PV is retained
//! and reserved: its `claimRef` keeps the name and loses the UID, so the next PVC binds to it.
//!
//! Invariant: no serving broker is stopped here. While a KafkaCluster exists, only a PVC that is
//! proven empty is deleted.

mod advice;
mod deletion;
mod guard;
mod lockout;
mod outage;
mod secret_backup;
mod secrets;
mod stage;
mod state;
mod volume;

pub(crate) use self::{
    deletion::{apply_policy, end_predecessor},
    guard::guard,
    lockout::guard_after_lockout,
    secrets::keep_secrets,
    stage::{Protection, step},
    volume::VOLUME_OF,
};
