//! The commands for a point-in-time restore in a running cluster: `restore-topic`,
//! `restore-offsets` and `deleted-topics`.
//!
//! The brokers do the restore. The tool only starts and watches it, so it may be stopped and run
//! again.

use std::{collections::BTreeMap, time::Duration};

use odradek_client::{
    Admin, Error, Uuid,
    admin::restores::{BackupTopic, GroupRestore, RestoreSource, TopicRestore},
    parse_uuid, uuid_text,
};
use odradek_tier::restore_points::{format_time, parse_time};
use tokio::time::sleep;

use crate::{
    ToolOutcome,
    connection::ConnectionOptions,
    output::{self, complain, say},
    table::{Column, Table},
    words::printable,
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Another broker may not know the new topic yet. It counts as deleted after this many polls.
const MISSES_MAX: u32 = 20;

/// A broker may have to read all restore points before it answers.
const LOOKUP_TIMEOUT: Duration = Duration::from_mins(10);

#[derive(Debug, clap::Args)]
pub(super) struct TopicOptions {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// The topic's name in the backup.
    #[arg(long, value_name = "NAME")]
    topic: String,
    /// The topic's id, if several deleted topics had that name.
    #[arg(long, value_name = "ID", value_parser = parse_id)]
    topic_id: Option<Uuid>,
    /// Use the newest restore point up to this time, such as 2026-05-04T13:00:00Z. The default is
    /// the last restore point that has the topic.
    #[arg(long, value_parser = parse_time)]
    time: Option<i64>,
    /// Also restore the records of all later restore points up to this time, or up to `now`.
    #[arg(long, value_name = "TIME", value_parser = parse_until, requires = "time")]
    until: Option<i64>,
    /// The name of the restored topic. The default is its old name.
    #[arg(long, value_name = "NAME")]
    new_name: Option<String>,
    /// Replace a config of the topic, such as retention.ms=-1. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_config)]
    config: Vec<(String, String)>,
    #[command(flatten)]
    groups: GroupOptions,
    /// Start the restore, and do not wait for its end.
    #[arg(long)]
    no_wait: bool,
    /// Only show the topic and the restore point.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, clap::Args)]
#[group(id = "groups", multiple = false)]
struct GroupOptions {
    /// Restore the offsets of this consumer group. May be repeated.
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Restore the offsets of all consumer groups that had any in the topic.
    #[arg(long)]
    all_groups: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct OffsetOptions {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// The existing topic.
    #[arg(long, value_name = "NAME", requires = "groups")]
    topic: String,
    /// Use the newest restore point up to this time, such as 2026-05-04T13:00:00Z.
    #[arg(long, value_parser = parse_time)]
    time: i64,
    #[command(flatten)]
    groups: GroupOptions,
    /// Only show the offsets.
    #[arg(long)]
    dry_run: bool,
}

fn parse_id(text: &str) -> Result<Uuid, &'static str> {
    parse_uuid(text).ok_or("a topic id has 22 characters of URL-safe base64")
}

/// The broker takes a time in the future for its present. Each run names another one, so that the
/// broker does not take it for a retry of an interrupted run.
fn parse_until(text: &str) -> Result<i64, String> {
    if text.trim().eq_ignore_ascii_case("now") {
        return Ok(i64::MAX - i64::from(fastrand::u32(1..)));
    }
    parse_time(text)
}

fn parse_config(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("a config is KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Prints the error of a command. `Ok(false)` is a failure that the command has explained.
pub(super) fn outcome(result: Result<bool, Error>) -> ToolOutcome {
    match result {
        Ok(true) => return ToolOutcome::Done,
        Ok(false) => {}
        Err(error) => complain(&error.to_string()),
    }
    ToolOutcome::Failed
}

/// A wrong address fails within the usual timeout, and only lookups get more time.
async fn connect(connection: &ConnectionOptions) -> Result<Admin, Error> {
    let mut config = connection.config("odradek-backup");
    Admin::new(config.clone()).topic_restores().await?;
    config.api_timeout = config.api_timeout.max(LOOKUP_TIMEOUT);
    Ok(Admin::new(config))
}

pub(super) async fn list_deleted(connection: ConnectionOptions) -> Result<bool, Error> {
    let titles = [
        "TOPIC",
        "TOPIC-ID",
        "PARTITIONS",
        "OFFSETS",
        "LAST-RESTORE-POINT",
    ];
    let mut table = Table::new(titles.map(|it| Column::growing(it, 0)).into());
    for topic in connect(&connection).await?.deleted_topics().await? {
        table.push(vec![
            printable(&topic.name),
            uuid_text(topic.id),
            topic.partitions.to_string(),
            topic.offsets.to_string(),
            format_time(topic.time_ms),
        ]);
    }
    output::table(&table);
    Ok(true)
}

pub(super) async fn restore_topic(options: TopicOptions) -> Result<bool, Error> {
    let admin = connect(&options.connection).await?;
    let name = options.new_name.unwrap_or_else(|| options.topic.clone());
    let source = RestoreSource {
        name: options.topic,
        id: options.topic_id,
        time_ms: options.time,
    };
    if options.dry_run {
        let found = admin.find_backup_topic(&source).await?;
        say(&format!("Would restore {}.", describe(&found)));
        for (key, value) in &found.configs {
            say(&format!("  {key}={value}"));
        }
        return Ok(true);
    }
    let configs = options.config.into_iter().collect();
    let mut is_whole = true;
    let earlier = admin.topic_restores().await?;
    let earlier = earlier.iter().find(|it| it.name == name);
    let restore = match options.until {
        Some(until_ms) => {
            if let Some(earlier) = earlier {
                is_whole = check_end(&admin, earlier, until_ms).await?;
            }
            admin
                .restore_topic_until(&source, until_ms, &name, &configs)
                .await?
        }
        None => admin.restore_topic(&source, &name, &configs).await?,
    };
    say(&format!(
        "Restoring {name} from {}.",
        describe(&restore.source)
    ));
    if restore.is_done() {
        say("This restore has already run. For another copy of the records, use --new-name.");
    }
    let GroupOptions { group, all_groups } = options.groups;
    if all_groups || !group.is_empty() {
        let time_ms = options.time.unwrap_or(restore.source.time_ms);
        let results = admin.restore_group_offsets(&name, None, &group).await;
        let mut results = results.inspect_err(|error| complain(&error.to_string()));
        // Offsets in a new topic are those of running consumers, which have reset their position.
        let all = results.iter_mut().flat_map(BTreeMap::values_mut);
        for result in all.filter(|it| earlier.is_none() && matches!(it, GroupRestore::Kept)) {
            *result = GroupRestore::Active;
        }
        is_whole &= results.is_ok_and(|it| report_groups(&it, &name, time_ms));
    }
    if options.no_wait {
        say(&progress(&restore));
        return Ok(is_whole);
    }
    let Some(restore) = watch(&admin, restore).await? else {
        complain(&format!("The topic {name} was deleted during its restore."));
        return Ok(false);
    };
    for loss in &restore.losses {
        complain(loss);
    }
    let how = if restore.losses.is_empty() {
        ""
    } else {
        ", but it lacks records"
    };
    say(&format!(
        "Restored {name}{how}. Its retention applies again after tier.restore.hold.ms, and counts \
         from the timestamps of the records."
    ));
    Ok(is_whole && restore.losses.is_empty())
}

/// Whether an earlier restore ends at the restore point that `until_ms` selects. Complains if not.
async fn check_end(admin: &Admin, earlier: &TopicRestore, until_ms: i64) -> Result<bool, Error> {
    let mut wanted = RestoreSource {
        name: earlier.source.name.clone(),
        id: Some(earlier.source.id),
        time_ms: None,
    };
    let mut end = admin.find_backup_topic(&wanted).await?;
    if until_ms < end.time_ms {
        wanted.time_ms = Some(until_ms);
        end = admin.find_backup_topic(&wanted).await?;
    }
    let is_same = end.time_ms == earlier.source.time_ms;
    if !is_same {
        complain(&format!(
            "An earlier restore into {} ends at {}, not at {}. For this range, use --new-name.",
            earlier.name,
            format_time(earlier.source.time_ms),
            format_time(end.time_ms)
        ));
    }
    Ok(is_same)
}

/// Shows the progress until the restore is done. `None` if its topic is deleted.
async fn watch(admin: &Admin, mut restore: TopicRestore) -> Result<Option<TopicRestore>, Error> {
    let mut shown = TopicRestore::default();
    let mut misses = 0;
    while misses < MISSES_MAX {
        if progress(&restore) != progress(&shown) {
            say(&progress(&restore));
        }
        for problem in restore
            .problems
            .iter()
            .filter(|it| !shown.problems.contains(it))
        {
            complain(&format!("Waiting for {problem}"));
        }
        if restore.is_done() {
            return Ok(Some(restore));
        }
        shown.clone_from(&restore);
        sleep(POLL_INTERVAL).await;
        match admin
            .topic_restores()
            .await?
            .into_iter()
            .find(|it| it.id == restore.id)
        {
            Some(newer) => (restore, misses) = (newer, 0),
            None => misses += 1,
        }
    }
    Ok(None)
}

pub(super) async fn restore_offsets(options: OffsetOptions) -> Result<bool, Error> {
    let admin = connect(&options.connection).await?;
    let groups = &options.groups.group;
    let topic = &options.topic;
    let time = Some(options.time);
    if !options.dry_run {
        let results = admin.restore_group_offsets(topic, time, groups).await?;
        return Ok(report_groups(&results, topic, options.time));
    }
    let titles = ["GROUP", "PARTITION", "NEW-OFFSET"];
    let mut table = Table::new(titles.map(|it| Column::growing(it, 0)).into());
    for (group, offsets) in admin.backup_offsets_of(topic, time, groups).await? {
        for (at, it) in offsets {
            table.push(vec![
                printable(&group),
                at.partition.to_string(),
                it.offset.to_string(),
            ]);
        }
    }
    output::table(&table);
    Ok(true)
}

/// Returns whether no group has failed.
fn report_groups(results: &BTreeMap<String, GroupRestore>, topic: &str, time_ms: i64) -> bool {
    let command = format!(
        "restore-offsets --topic {topic} --time {}",
        format_time(time_ms)
    );
    if results.is_empty() {
        say("No consumer group had offsets in this topic.");
    }
    for (group, result) in results {
        match result {
            GroupRestore::Committed => say(&format!("Restored the offsets of group {group}.")),
            GroupRestore::Kept => say(&format!(
                "Group {group} keeps the offsets that it has in {topic}. To replace them, use \
                 {command}"
            )),
            GroupRestore::Active => complain(&format!(
                "Group {group} is active, so its offsets are unchanged. Stop its consumers, and \
                 use {command}"
            )),
            GroupRestore::Failed(error) => complain(&format!("Group {group} failed: {error}")),
        }
    }
    results
        .values()
        .all(|it| matches!(it, GroupRestore::Committed | GroupRestore::Kept))
}

fn describe(topic: &BackupTopic) -> String {
    let BackupTopic {
        name,
        partitions,
        offsets,
        ..
    } = topic;
    let id = uuid_text(topic.id);
    let time = format_time(topic.time_ms);
    format!("the topic {name} (id {id}) of {time}: {partitions} partition(s), {offsets} offsets")
}

fn progress(restore: &TopicRestore) -> String {
    let percent = restore
        .copied_offsets
        .saturating_mul(100)
        .checked_div(restore.source.offsets);
    let done = restore.done_partitions;
    let all = restore.source.partitions;
    format!(
        "{} % copied, {done} of {all} partition(s) ready",
        percent.unwrap_or(100)
    )
}
