//! `promote` and `cancel`. A promotion is in the cluster's metadata, and goes on without the tool.

use std::time::Duration;

use odradek_client::admin::mirrors::{MirrorState, MirrorStatus, MirrorTopic, Promotion};
use tokio::time::Instant;

use super::{MirrorFailure, MirrorOptions, grouped::Grouped, patterns, report, watch};
use crate::output::{complain, say};

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    topics: Topics,
    #[command(flatten)]
    mode: Mode,
    /// Only show the topics, with their lag and their problems.
    #[arg(long)]
    dry_run: bool,
}

/// The topics of a promotion.
#[derive(Debug, clap::Args)]
pub(super) struct Topics {
    #[command(flatten)]
    mirror: MirrorOptions,
    /// These topics of the mirror.
    #[arg(
        long = "topics",
        value_name = "PATTERN",
        required_unless_present = "all"
    )]
    patterns: Vec<String>,
    /// All topics of the mirror.
    #[arg(long = "all-topics", conflicts_with = "patterns")]
    all: bool,
    /// Do not wait for the brokers.
    #[arg(long)]
    no_wait: bool,
    /// Wait at most this long. The brokers go on afterwards.
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u64,
}

#[derive(Debug, clap::Args)]
#[group(multiple = false)]
#[expect(clippy::struct_excessive_bools, reason = "flags")]
struct Mode {
    /// Deny writes in the source, then wait for all records. Close the producers first.
    #[arg(long)]
    fence_source: bool,
    /// Confirm that nobody writes to the source any more, and wait for all records.
    #[arg(long)]
    producers_stopped: bool,
    /// Do not wait for the source. Loses the records that are not copied yet.
    #[arg(long)]
    force: bool,
    /// Like --force, for a test. The source keeps its topics, whatever command follows.
    #[arg(long)]
    drill: bool,
}

impl Mode {
    fn promotion(&self) -> Result<Promotion, MirrorFailure> {
        match (self.fence_source, self.producers_stopped, self.force) {
            _ if self.drill => Ok(Promotion::Drill),
            (true, ..) => Ok(Promotion::Fenced),
            (_, true, _) => Ok(Promotion::Confirmed),
            (.., true) => Ok(Promotion::Forced),
            _ => Err(MirrorFailure::Stopped(
                "Close the source's producers, and add --fence-source to deny further writes \
                 there, or --producers-stopped to leave it unchanged. If the source is lost, use \
                 --force."
                    .to_owned(),
            )),
        }
    }
}

impl Topics {
    fn of<'a>(&self, mirror: &'a MirrorStatus) -> Result<Vec<&'a MirrorTopic>, MirrorFailure> {
        let all = [patterns::ALL.to_owned()];
        patterns::select(mirror, if self.all { &all } else { &self.patterns })
    }
}

pub(super) async fn run(options: Options) -> Result<(), MirrorFailure> {
    let Options {
        topics,
        mode,
        dry_run,
    } = options;
    let admin = topics.mirror.admin();
    let name = &topics.mirror.name;
    if dry_run {
        let mut mirror = admin.describe_mirror(name).await?;
        mirror.topics = topics.of(&mirror)?.into_iter().cloned().collect();
        for line in report::text(&mirror, true) {
            say(line.trim_end());
        }
        return Ok(());
    }
    let asked = mode.promotion()?;
    let promotion = if mode.drill { Promotion::Forced } else { asked };
    let mirror = match promotion {
        Promotion::Forced => topics.mirror.stored(&admin).await?,
        _ => admin.describe_mirror(name).await?,
    };
    let names = promotable(topics.of(&mirror)?)?;
    let mut selected = topics.of(&mirror)?.into_iter();
    if promotion == Promotion::Fenced
        && let Some(topic) = selected.find(|it| report::is_split(it))
    {
        let name = &topic.name;
        let reasons = report::progress(topic).join("\n");
        return Err(MirrorFailure::Stopped(format!(
            "{name} is no longer a copy, and cannot be fenced, so nothing is promoted. To go on \
             without it, name the other topics.\n{reasons}"
        )));
    }
    // The promotion clears these failures, and not each of them has offsets to name.
    for topic in topics
        .of(&mirror)?
        .into_iter()
        .filter(|_| promotion == Promotion::Forced)
    {
        for problem in &topic.problems {
            let name = &topic.name;
            let cause = &problem.message;
            complain(&format!(
                "Warning: {name} may also lack earlier records: {cause}"
            ));
        }
    }
    admin.promote_mirror_topics(name, &names, asked).await?;
    say(&format!("Promoting {} topic(s).", names.len()));
    if topics.no_wait {
        return Ok(());
    }
    let began = Instant::now();
    let timeout = Duration::from_secs(topics.timeout);
    let waits_for = |mirror: &MirrorStatus| blockers(mirror, &names, began.elapsed());
    let Some(mirror) = watch::until(&admin, name, timeout, waits_for).await? else {
        return Err(MirrorFailure::Stopped(format!(
            "The promotion has not finished after {timeout:?}, and goes on. Run this command \
             again to wait, or withdraw the promotion with `odradek mirror cancel`."
        )));
    };
    say(&format!("Promoted {} topic(s).", names.len()));
    report_result(&topics.of(&mirror)?, promotion)
}

/// Fails if a planned promotion has left records behind. A forced one is expected to.
fn report_result(topics: &[&MirrorTopic], promotion: Promotion) -> Result<(), MirrorFailure> {
    let mut losses = Vec::new();
    for topic in topics {
        losses.extend(topic.losses());
        if topic.is_read_only() || !topic.problems.is_empty() {
            for line in report::progress(topic) {
                complain(&format!("Warning: {line}"));
            }
        }
    }
    for loss in &losses {
        say(&format!("Lost: {loss}"));
    }
    if !losses.is_empty() {
        say("`odradek mirror export` saves these records, once the source can be reached.");
    }
    let stale = topics.iter().find(|it| report::lacks_records(it));
    match stale.filter(|_| promotion != Promotion::Forced) {
        None => Ok(()),
        Some(topic) => Err(MirrorFailure::Stopped(format!(
            "The source has records of {} that this cluster lacks. To move that topic again, \
             first run `odradek mirror recopy`.",
            topic.name
        ))),
    }
}

/// Refuses a topic without a copy, because its application would move without it.
fn promotable(mut topics: Vec<&MirrorTopic>) -> Result<Vec<String>, MirrorFailure> {
    topics.retain(|it| it.state != MirrorState::Outgoing);
    if let Some(topic) = topics
        .iter()
        .find(|it| it.partitions.is_empty() || it.state == MirrorState::Skipped)
    {
        let name = &topic.name;
        let reasons = report::progress(topic).join("\n");
        let message = format!(
            "{name} is not copied, so nothing is promoted. For a new topic, first run `odradek \
             mirror describe --wait`.\n{reasons}"
        );
        return Err(MirrorFailure::Stopped(message));
    }
    if topics.is_empty() {
        let message = "The other cluster copies these topics from this one. Promote them there.";
        return Err(MirrorFailure::Stopped(message.to_owned()));
    }
    Ok(names(&topics))
}

fn blockers(
    mirror: &MirrorStatus,
    names: &[String],
    waited: Duration,
) -> Result<Vec<String>, MirrorFailure> {
    let mut reasons = Grouped::default();
    for name in names {
        let Some(topic) = mirror.topic(name) else {
            return Err(MirrorFailure::Stopped(format!(
                "The topic {name} was deleted."
            )));
        };
        match topic.state {
            MirrorState::Promoted => {}
            _ if topic.promotion.is_none() && watch::LEARNING_TIME < waited => {
                return Err(MirrorFailure::Stopped(format!(
                    "The promotion of {name} was cancelled."
                )));
            }
            _ if topic.problems.is_empty() && topic.blockers.is_empty() => {
                reasons.add("the promotion is under way", name);
            }
            _ => {
                for reason in topic.problems.iter().chain(&topic.blockers) {
                    reasons.add(&reason.message, name);
                }
            }
        }
    }
    Ok(report::with_causes(mirror, reasons.lines().collect()))
}

pub(super) async fn cancel(topics: Topics) -> Result<(), MirrorFailure> {
    let admin = topics.mirror.admin();
    let name = &topics.mirror.name;
    let mirror = topics.mirror.stored(&admin).await?;
    let mut selected = topics.of(&mirror)?;
    // The brokers refuse a promoted topic. With `--all-topics`, earlier promotions are not meant.
    if topics.all && selected.iter().any(|it| it.is_read_only()) {
        selected.retain(|it| it.is_read_only());
    }
    let names = names(&selected);
    admin.cancel_promotion(name, &names).await?;
    let count = selected.iter().filter(|it| it.promotion.is_some()).count();
    say(&format!("Cancelled the promotion of {count} topic(s)."));
    if topics.no_wait || !selected.iter().any(|it| it.is_fenced) {
        return Ok(());
    }
    let waits_for = |mirror: &MirrorStatus| {
        let fenced = names
            .iter()
            .filter(|name| mirror.topic(name).is_some_and(|it| it.is_fenced));
        let reasons = fenced.map(|name| format!("{name} may still be fenced in the source"));
        Ok(report::with_causes(mirror, reasons.collect()))
    };
    let timeout = Duration::from_secs(topics.timeout);
    if watch::until(&admin, name, timeout, waits_for)
        .await?
        .is_none()
    {
        let message = "The fence is not removed yet. The brokers keep trying.";
        return Err(MirrorFailure::Stopped(message.to_owned()));
    }
    say("The source has no fence on them.");
    Ok(())
}

fn names(topics: &[&MirrorTopic]) -> Vec<String> {
    topics.iter().map(|it| it.name.clone()).collect()
}
