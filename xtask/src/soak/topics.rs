//! Faults that concern one topic: a move of replicas, the undo of a deletion, and a producer that
//! saturates the relay.

use std::{
    fs,
    process::Stdio,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::ensure;
use odradek_harness::process::Running;
use serde_json::{Value, json};

use super::rig::Rig;
use crate::{layout::Layout, tiering::Digest};

/// Five requests are in flight, and each would wait for the relay for at least a quarter of a
/// second. These records would then need more than twice [`SATURATION_LIMIT`].
const SINGLE_RECORDS: u32 = 3000;
const SATURATION_LIMIT: Duration = Duration::from_secs(70);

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

/// Sends a request for each record to a relayed topic. The broker must notice it, and replicate
/// the records directly.
pub(super) fn saturate_relay(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    const TOPIC: &str = "saturated";
    let load = &rig.programs.load;
    load.create(&rig.cluster, TOPIC, 1, &["replication.path=bucket"])?;
    let bytes = SINGLE_RECORDS * 100;
    let words = format!("produce --topic {TOPIC} --size 100 --batch-bytes 1 --bytes {bytes}");
    let mut command = load.command(&rig.cluster, &words);
    let mut producer = Running::start(TOPIC, command.stdout(Stdio::null()))?;
    rig.until("the saturated producer has ended", |_, begin| {
        SATURATION_LIMIT < begin.elapsed() || !matches!(producer.exit_status(), Ok(None))
    })?;
    ensure!(
        producer.has_succeeded()?,
        "stall: a saturated producer has not ended after {SATURATION_LIMIT:?}"
    );
    rig.run_tool(&format!("topics --delete --topic {TOPIC}"))?;
    Ok(())
}
