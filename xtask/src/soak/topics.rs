//! An administrator's work on topics: a move of replicas, and the undo of a deletion.

use std::{fs, time::UNIX_EPOCH};

use anyhow::ensure;
use serde_json::{Value, json};

use super::rig::Rig;
use crate::{layout::Layout, tiering::Digest};

/// Takes the replicas of a random topic away from a broker, and gives them back.
pub(super) fn move_replicas(rig: &mut Rig<'_>, id: i32) -> anyhow::Result<()> {
    let topic = rig.plan.topics[rig.random.usize(..rig.plan.topics.len())];
    rig.monitor
        .note(format!("{topic} leaves broker {id}, and returns"));
    let mut partitions = Layout::ask(&rig.programs.load.0, &rig.cluster)?.partitions;
    partitions.retain(|it| it.topic == topic);
    let file = rig.folder.join("move.json");
    for leaving in [Some(id), None] {
        let mut moves = Vec::new();
        for partition in &partitions {
            let mut replicas = partition.replicas.clone();
            replicas.retain(|it| Some(*it) != leaving);
            moves.push(json!({"topic": topic, "partition": partition.index, "replicas": replicas}));
        }
        fs::write(
            &file,
            json!({"version": 1, "partitions": moves}).to_string(),
        )?;
        let file = file.display();
        rig.run_tool(&format!(
            "reassign-partitions --execute --reassignment-json-file {file}"
        ))?;
        rig.pause(500..1500)?;
        rig.heal()?;
    }
    Ok(())
}

/// Writes transactions to a new topic, deletes it, and restores it from the backup.
pub(super) fn undo_deletion(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    let load = &rig.programs.load;
    let now_ms = UNIX_EPOCH.elapsed()?.as_millis();
    let topic = &format!("undo-{now_ms}");
    load.create(&rig.cluster, topic, 2, &[])?;
    let words = format!("samples --topic {topic} --timestamp {now_ms}");
    load.run::<Value>(&rig.cluster, &words)?;
    let mut before = None;
    rig.until("the last marker is written", |rig, _| {
        before = Digest::of(load, &rig.cluster, topic).ok();
        before.as_ref().is_some_and(|it| it.records == 8)
    })?;
    rig.run_tool(&format!("topics --delete --topic {topic}"))?;
    rig.until("the backup lists the deleted topic", |rig, _| {
        let listed = rig.run_tool("backup deleted-topics");
        listed.is_ok_and(|it| it.contains(topic))
    })?;
    rig.run_tool(&format!("backup restore-topic --topic {topic}"))?;
    let after = Some(Digest::of(load, &rig.cluster, topic)?);
    ensure!(before == after, "the restore has {after:?} for {before:?}");
    rig.run_tool(&format!("topics --delete --topic {topic}"))?;
    Ok(())
}
