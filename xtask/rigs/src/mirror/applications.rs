//! Moves the applications of `Move.java` from Kafka to three of our brokers. Brokers of both sides
//! are killed during the copy and during the promotion.
//!
//! The group `early` moves before the promotion, and reads mirror topics. The group `late` stops
//! behind the end, and moves with the producers. All checks use Kafka's own client.

use std::{fs::File, path::Path, time::Instant};

use anyhow::Context;
use odradek_harness::{cluster::Cluster, server::Program};

use super::{
    source::{JAVA_FLAGS, Killable, Kind, SETTINGS},
    tool::MirrorTool,
};
use crate::{dialogue::Dialogue, peer::Peer, workspace};

struct Move {
    applications: Dialogue,
    source: Box<dyn Killable>,
    target: Cluster,
    mirror: MirrorTool,
    begin: Instant,
}

pub(super) fn run(kind: Kind, folder: &Path, port: u16, kills: usize) -> anyhow::Result<()> {
    let odradek = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let mut java = Peer::fetch()?.client(JAVA_FLAGS, "Move")?;
    let source = kind.start(&folder.join("source"), port, 3, &[])?;
    let target = Cluster::start(&odradek, &folder.join("target"), port + 9, 3, SETTINGS)?;
    java.args([source.servers(), target.servers()]).arg(folder);
    java.arg(match kind {
        Kind::Kraft => "consumer",
        Kind::Zookeeper => "classic",
    });
    java.stderr(File::create(folder.join("applications.log"))?);
    let mut run = Move {
        applications: Dialogue::start(&mut java)?,
        mirror: MirrorTool::new(workspace::build_debug("odradek")?, &target),
        source,
        target,
        begin: Instant::now(),
    };
    let result = run.copy(kills).and_then(|()| run.switch(kills));
    if result.is_err() {
        eprintln!(
            "{}",
            run.mirror.run("describe --partitions").unwrap_or_default()
        );
    }
    result?;
    run.target.check_alive()?;
    run.target.check_logs()
}

impl Move {
    fn copy(&mut self, kills: usize) -> anyhow::Result<()> {
        self.tell("create")?;
        self.tell("start-on-source bank profiles words early late")?;
        self.tell("await-work")?;
        self.tell("await-compaction profiles")?;
        let source = self.source.servers();
        self.mirror
            .run(&format!("create --source {source} --topics .*"))?;
        // The copy falls behind the source's compaction, and behind the purges of Kafka Streams.
        self.mirror.wait_until_in_sync()?;
        self.mirror.run("pause")?;
        self.tell("await-work")?;
        self.mirror.run("resume")?;
        for turn in 0..kills {
            self.kill_on_both_sides(turn)?;
            self.tell("await-work")?;
        }
        self.mirror.wait_until_in_sync()
    }

    fn switch(&mut self, turn: usize) -> anyhow::Result<()> {
        const PROMOTE: &str = "promote --all-topics --producers-stopped";
        self.tell("stop late early")?;
        self.tell("start-on-target early")?;
        self.tell("await-work")?;
        self.tell("stop bank profiles words")?;
        self.mirror.run(&format!("{PROMOTE} --no-wait"))?;
        self.kill_on_both_sides(turn)?;
        self.mirror.run(PROMOTE)?;
        self.tell("compare-records")?;
        self.tell("compare-offsets late word-count")?;
        self.mirror.check_topics()?;

        self.tell("start-on-target bank profiles words late")?;
        self.tell("await-work")?;
        self.note("killing a broker of the target");
        self.target.kill_one(turn + 1)?;
        self.tell("await-work")?;
        self.target.revive()?;
        self.tell("stop bank profiles words early late")?;
        self.tell("audit bank profiles words early late")
    }

    /// Our broker returns last, so it misses the source's election.
    fn kill_on_both_sides(&mut self, turn: usize) -> anyhow::Result<()> {
        self.note("killing a broker of each cluster");
        self.target.kill_one(turn)?;
        self.source.kill_one(turn)?;
        self.source.revive()?;
        self.target.revive()?;
        self.tell("await-replicas source target")
    }

    fn tell(&mut self, command: &str) -> anyhow::Result<()> {
        self.note(command);
        let findings = self.applications.say::<Vec<String>>(command);
        for finding in findings.with_context(|| format!("{command}: see applications.log"))? {
            println!("          {finding}");
        }
        Ok(())
    }

    fn note(&self, step: &str) {
        println!("{:4} s  {step}", self.begin.elapsed().as_secs());
    }
}
