//! `describe`: shows mirrors, and can first wait until one is in sync.

use std::{collections::BTreeSet, time::Duration};

use odradek_client::{
    Admin, Uuid,
    admin::mirrors::{MirrorState, MirrorStatus},
};
use odradek_mirror::Selection;
use tokio::time::Instant;

use super::{MirrorFailure, admin, patterns, report, watch};
use crate::{connection::ConnectionOptions, output};

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// One mirror. The default is all.
    #[arg(long, value_name = "NAME")]
    mirror: Option<String>,
    /// Only these topics.
    #[arg(long, value_name = "PATTERN", default_value = patterns::ALL)]
    topics: Vec<String>,
    /// Also show the offsets of each partition.
    #[arg(long)]
    partitions: bool,
    /// Print everything as JSON.
    #[arg(long)]
    json: bool,
    /// First wait until each topic has been in sync. Exits with 1 if one is not copied, or was
    /// promoted and lacks newer records of the source.
    #[arg(long, requires = "mirror")]
    wait: bool,
    /// Wait at most this long.
    #[arg(long, value_name = "SECONDS", requires = "wait")]
    timeout: Option<u64>,
}

pub(super) async fn run(options: Options) -> Result<(), MirrorFailure> {
    let admin = admin(&options.connection);
    let patterns = patterns::split(&options.topics);
    let selection = Selection::new(&patterns, &[])?;
    let timeout = options.timeout.map_or(Duration::MAX, Duration::from_secs);
    let mut mirrors = match &options.mirror {
        Some(name) if options.wait => vec![wait(&admin, name, &patterns, timeout).await?],
        Some(name) => vec![admin.describe_mirror(name).await?],
        None => admin.describe_mirrors().await?,
    };
    for mirror in &mut mirrors {
        mirror.topics.retain(|it| selection.matches(&it.name));
    }
    if options.json {
        output::line(&format!("{:#}", report::json(&mirrors)));
        return Ok(());
    }
    if mirrors.is_empty() {
        output::say("This cluster has no mirror.");
    }
    let texts = mirrors
        .iter()
        .map(|it| report::text(it, options.partitions));
    for line in texts.collect::<Vec<_>>().join(&String::new()) {
        output::say(line.trim_end());
    }
    Ok(())
}

async fn wait(
    admin: &Admin,
    name: &str,
    patterns: &[String],
    timeout: Duration,
) -> Result<MirrorStatus, MirrorFailure> {
    // A wrong address fails here, and is not waited for.
    admin.list_mirrors().await?;
    let selection = Selection::new(patterns, &[])?;
    let began = Instant::now();
    // Under load, many topics are seldom in sync at the same moment.
    let mut caught_up = BTreeSet::<Uuid>::new();
    let waits_for = |mirror: &MirrorStatus| {
        // No row of a topic shows this problem.
        let mut problems = mirror.problems.iter();
        if let Some(it) = problems.find(|it| it.reason == "FencedTopicNotSelected") {
            return Err(MirrorFailure::Stopped(it.message.clone()));
        }
        let names: Vec<_> = mirror.topics.iter().map(|it| it.name.as_str()).collect();
        let unmatched = patterns::unmatched(patterns, &names)?.into_iter();
        let mut reasons: Vec<_> = unmatched
            .map(|it| format!("no topic matches {it}"))
            .collect();
        for topic in mirror
            .topics
            .iter()
            .filter(|it| selection.matches(&it.name))
        {
            match topic.state {
                MirrorState::InSync => _ = caught_up.insert(topic.id),
                MirrorState::Copying if caught_up.contains(&topic.id) => {}
                MirrorState::Promoted
                    if report::lacks_records(topic) || report::is_split(topic) =>
                {
                    return Err(MirrorFailure::Stopped(report::progress(topic).join("\n")));
                }
                MirrorState::Promoted | MirrorState::Outgoing => {}
                MirrorState::Failed | MirrorState::Skipped | MirrorState::Paused
                    if watch::LEARNING_TIME < began.elapsed() =>
                {
                    return Err(MirrorFailure::Stopped(report::progress(topic).join("\n")));
                }
                _ => reasons.extend(report::progress(topic)),
            }
        }
        Ok(report::with_causes(mirror, reasons))
    };
    let status = watch::until(admin, name, timeout, waits_for).await?;
    status.ok_or_else(|| {
        MirrorFailure::Stopped(format!("Mirror {name} is not in sync after {timeout:?}."))
    })
}
