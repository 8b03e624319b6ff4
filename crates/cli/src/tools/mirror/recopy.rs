//! `recopy`: deletes local topics that a mirror cannot continue, so that it copies them again.
//!
//! **Invariant:** a topic that works is never selected, however wide the pattern is. A topic is
//! deleted only if the brokers have just seen its replacement in the source. Equal offsets do not
//! prove equal records there, so a topic with any record needs `--discard-records`.

use odradek_client::{
    Admin, Error,
    admin::{
        mirrors::{MirrorState, MirrorTopic, Promotion},
        offsets::OffsetSpec,
    },
};
use odradek_mirror::Selection;
use odradek_protocol::TopicPartition;

use super::{MirrorFailure, MirrorOptions, patterns, report};
use crate::output::{complain, say};

const SAVE_FIRST: &str = "The source may lack some of their records. After a forced promotion, \
                          save those with `odradek mirror export` on the promoted cluster.";

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    mirror: MirrorOptions,
    /// The topics. Only failed or diverged ones count, and promoted ones that are deleted, or whose
    /// producers have gone back to the source.
    #[arg(long, value_name = "PATTERN", required = true)]
    topics: Vec<String>,
    /// Delete the topics and their records here. The default only lists them.
    #[arg(long)]
    execute: bool,
    /// Also delete topics that have records. The source may lack some of them.
    #[arg(long)]
    discard_records: bool,
}

pub(super) async fn run(options: Options) -> Result<(), MirrorFailure> {
    let admin = options.mirror.admin();
    let name = &options.mirror.name;
    let mirror = admin.describe_mirror(name).await?;
    let mut topics = patterns::select(&mirror, &options.topics)?;
    let named = patterns::split(&options.topics);
    let spared = topics.extract_if(.., |it| !cannot_continue(it, named.contains(&it.name)));
    let spared: Vec<_> = spared.filter(|it| report::is_split(it)).collect();
    for topic in &spared {
        complain(&format!(
            "{} is left out, because clients may use it here. To give it up, name it in --topics, \
             or delete it if it has got records here.",
            topic.name
        ));
    }
    let all = patterns::select(&mirror, &options.topics)?;
    if let Some(topic) = all.iter().find(|it| has_problem(it, "Drill")) {
        return Err(MirrorFailure::Stopped(format!(
            "The source has promoted {} for a drill, so nothing is deleted. End the drill with \
             `odradek mirror recopy` in the source.",
            topic.name
        )));
    }
    if topics.is_empty() {
        let message = "None of these topics has failed or diverged, so nothing is deleted.";
        return Err(MirrorFailure::Stopped(message.to_owned()));
    }
    let selection = Selection::new(&mirror.spec.topics, &mirror.spec.excluded_topics)?;
    for topic in &topics {
        let obstacle = if mirror.is_paused {
            "The mirror is paused"
        } else if !selection.matches(&topic.name) {
            "The mirror no longer selects it"
        } else if !is_in_source(topic) {
            "The source does not show it now"
        } else {
            continue;
        };
        let message = format!("{}: {obstacle}, so nothing is deleted.", topic.name);
        return Err(MirrorFailure::Stopped(message));
    }
    let mut has_records = false;
    for topic in topics.iter().filter(|it| !it.id.is_nil()) {
        let (starts, ends) = end_offsets(&admin, &topic.name).await?;
        let count = ends - starts;
        has_records |= 0 < count;
        say(&format!("{} has {count} offset(s) here.", topic.name));
    }
    if !options.execute {
        for line in topics.iter().flat_map(|it| report::progress(it)) {
            say(&line);
        }
        say(&format!(
            "This is a preview. --execute --discard-records deletes {} topic(s) here. {SAVE_FIRST}",
            topics.len()
        ));
        return Ok(());
    }
    if has_records && !options.discard_records {
        return Err(MirrorFailure::Stopped(format!(
            "Without --discard-records nothing is deleted from these topics. {SAVE_FIRST}"
        )));
    }
    for topic in topics {
        admin
            .recopy_mirror_topic(name, &topic.name, topic.id)
            .await?;
        let name = &topic.name;
        say(&if topic.id.is_nil() {
            format!("The mirror copies {name} again.")
        } else {
            format!("Deleted {name} here. The mirror copies it again.")
        });
    }
    match spared.len() {
        0 => Ok(()),
        count => Err(MirrorFailure::Stopped(format!(
            "{count} topic(s) still accept writes in both clusters."
        ))),
    }
}

/// Also true if the clients have gone back to the source, and have written nothing here. After a
/// planned promotion, a missing fence alone does not show that, so the user must name the topic.
fn cannot_continue(topic: &MirrorTopic, is_named: bool) -> bool {
    let is_unused = topic.partitions.iter().all(|it| {
        let markers = it.aborted.len() as i64;
        it.end_offset == it.promoted_offset.map(|end| end + markers)
    });
    let is_unfenced = has_problem(topic, "SourceNotFenced")
        && (is_named || topic.promotion == Some(Promotion::Forced));
    topic.state == MirrorState::Failed
        || has_problem(topic, "Diverged")
        || has_problem(topic, "PromotedAndDeleted")
        || (has_problem(topic, "LateWrites") || is_unfenced) && is_unused
}

fn is_in_source(topic: &MirrorTopic) -> bool {
    topic.state == MirrorState::Skipped
        || topic
            .partitions
            .iter()
            .any(|it| it.source_end_offset.is_some())
        || has_problem(topic, "SourceTopicRecreated")
}

fn has_problem(topic: &MirrorTopic, reason: &str) -> bool {
    topic.problems.iter().any(|it| it.reason == reason)
}

/// The sum of a topic's log starts, and that of its high watermarks.
pub(super) async fn end_offsets(admin: &Admin, name: &str) -> Result<(i64, i64), Error> {
    let incomplete = || Error::Incomplete(name.to_owned());
    let mut described = admin.describe_topics(&[name.to_owned()]).await?;
    let (_, topic) = described.pop().ok_or_else(incomplete)?;
    let partitions = topic?.partitions.len() as i32;
    let mut sums = [0, 0];
    for (spec, sum) in [OffsetSpec::Earliest, OffsetSpec::Latest]
        .into_iter()
        .zip(&mut sums)
    {
        let wanted = (0..partitions).map(|it| (TopicPartition::new(name, it), spec));
        for found in admin.list_offsets(&wanted.collect()).await.into_values() {
            *sum += found?.offset.ok_or_else(incomplete)?;
        }
    }
    Ok(sums.into())
}
