//! Compares the audit log of the ACL matrix with the answers that the user got, and checks each
//! line against the OCSF schema.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use anyhow::ensure;
use serde_json::Value;

use crate::{python, workspace};

/// Each must leave an event when it is allowed.
const ACCESSES: [&str; 17] = [
    "Produce",
    "Fetch",
    "ShareFetch",
    "ShareAcknowledge",
    "OffsetCommit",
    "JoinGroup",
    "SyncGroup",
    "Heartbeat",
    "LeaveGroup",
    "ConsumerGroupHeartbeat",
    "ShareGroupHeartbeat",
    "InitProducerId",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "TxnOffsetCommit",
    "EndTxn",
    "DescribeProducers",
];

/// `answers` has all cells of the matrix.
pub(super) fn check(file: &Path, answers: &str) -> anyhow::Result<()> {
    let folder = workspace::root().join("tests/audit");
    workspace::run(
        Command::new(python::prepare("ocsf", &folder)?)
            .arg(folder.join("validate.py"))
            .arg(file),
    )?;
    let text = fs::read_to_string(file)?;
    let events: Vec<Value> = text
        .lines()
        .map(serde_json::from_str)
        .collect::<Result<_, _>>()?;
    let apis = |kind: &str| -> BTreeSet<&str> {
        let own = events
            .iter()
            .filter(|it| it["actor"]["user"]["name"] == "User:alice");
        own.filter(|it| it["unmapped"]["kind"] == kind)
            .filter_map(|it| it["api"]["operation"].as_str())
            .collect()
    };
    let denied = answers
        .lines()
        .filter(|it| it.contains("AuthorizationFailed"));
    let denied: BTreeSet<_> = denied
        .filter_map(|it| it.split([' ', ',']).next())
        .collect();
    let wrong = &denied ^ &apis("denial");
    ensure!(
        !denied.is_empty() && wrong.is_empty(),
        "denials and their events differ for {wrong:?}"
    );
    let missing = &BTreeSet::from(ACCESSES) - &apis("access");
    ensure!(missing.is_empty(), "no access was recorded for {missing:?}");
    println!("audit: the denials of {} APIs were recorded", denied.len());
    Ok(())
}
