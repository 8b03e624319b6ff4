//! Faults that concern one topic: a reassignment, the restore of a deleted topic, and a producer
//! that saturates the relay.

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
const SINGLE_RECORDS: u32 = 2000;

/// How much longer than the producer of a direct topic a saturated producer may take.
const SATURATION_LIMIT: Duration = Duration::from_secs(45);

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
/// the records directly. A direct topic gets the same records, and shows the speed of the machine.
pub(super) fn saturate_relay(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    let mut relayed = produce_singly(rig, "bucket")?;
    let mut direct = produce_singly(rig, "direct")?;
    let has_ended = |it: &mut Running| !matches!(it.exit_status(), Ok(None));
    rig.until("the direct producer has ended", |_, _| {
        has_ended(&mut direct)
    })?;
    direct.has_succeeded()?;
    rig.until("the saturated producer has ended", |_, begin| {
        SATURATION_LIMIT < begin.elapsed() || has_ended(&mut relayed)
    })?;
    ensure!(
        relayed.has_succeeded()?,
        "stall: a saturated producer has not ended {SATURATION_LIMIT:?} after a direct one"
    );
    rig.run_tool("topics --delete --topic single-.*").map(drop)
}

/// Creates a topic with this `replication.path`, and starts its producer.
fn produce_singly(rig: &Rig<'_>, path: &str) -> anyhow::Result<Running> {
    let load = &rig.programs.load;
    let topic = &format!("single-{path}");
    let config = format!("replication.path={path}");
    load.create(&rig.cluster, topic, 1, &[&config])?;
    let bytes = SINGLE_RECORDS * 100;
    let words = format!("produce --topic {topic} --size 100 --batch-bytes 1 --bytes {bytes}");
    let mut command = load.command(&rig.cluster, &words);
    Running::start(topic, command.stdout(Stdio::null()))
}
