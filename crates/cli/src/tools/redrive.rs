//! `odradek redrive`: sends dead letters back to their source topic.

use std::{
    num::NonZeroUsize,
    pin::pin,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use odradek_client::{
    Admin,
    redrive::{Recreated, Redrive, RedriveError, Report},
};

use super::plural;
use crate::{
    ToolOutcome,
    connection::ConnectionOptions,
    output,
    signals::EndSignals,
    table::{Column, Table},
};

/// Sends dead letters back to their source topic. Without --execute, shows only a preview.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek redrive", bin_name = "odradek redrive")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// The dead-letter topic.
    #[arg(long)]
    topic: String,
    /// The topic whose dead letters go back. Dead letters of other topics are only counted.
    #[arg(long, value_name = "TOPIC")]
    source_topic: String,
    /// The consumer group that keeps the progress of this source topic. Default: SOURCE.redrive.
    #[arg(long, value_name = "GROUP")]
    progress_group: Option<String>,
    /// Send or skip the dead letters of a deleted topic that had the source topic's name.
    #[arg(long, value_name = "ACTION", value_parser = ["send", "skip"])]
    if_recreated: Option<String>,
    /// Stop after this many dead letters.
    #[arg(long, value_name = "COUNT")]
    max_messages: Option<NonZeroUsize>,
    /// Only show the preview. This is the default.
    #[arg(long)]
    dry_run: bool,
    /// Send the dead letters.
    #[arg(long, conflicts_with = "dry_run")]
    execute: bool,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let admin = Admin::new(options.connection.config("odradek-redrive"));
    let mut redrive = Redrive::new(&options.topic, &options.source_topic);
    redrive.group = options.progress_group.unwrap_or(redrive.group);
    redrive.letters_max = options.max_messages.map_or(usize::MAX, NonZeroUsize::get);
    redrive.recreated = match options.if_recreated.as_deref() {
        None => Recreated::Refuse,
        Some("send") => Recreated::Send,
        Some(_) => Recreated::Skip,
    };
    let preview = match redrive.preview(&admin, || false).await {
        Ok(preview) => preview,
        Err(error) => return fail(&error),
    };
    show(&redrive, &preview);
    if options.execute {
        return execute(&admin, &redrive, &preview).await;
    }
    output::line("This is a preview. Add --execute to send.");
    ToolOutcome::Done
}

/// A signal ends the run after the next commit, so that no dead letter is repeated.
async fn execute(admin: &Admin, redrive: &Redrive, preview: &Report) -> ToolOutcome {
    let mut signals = EndSignals::listen();
    let must_stop = AtomicBool::new(false);
    output::flush();
    let mut sending = pin!(redrive.execute(admin, &preview.extent, || must_stop.load(Relaxed)));
    let (outcome, (report, result)) = tokio::select! {
        done = &mut sending => (ToolOutcome::Done, done),
        signalled = signals.next() => {
            must_stop.store(true, Relaxed);
            (signalled, sending.await)
        }
    };
    output::line(&format!(
        "Sent {} to {}.",
        letters(report.sent),
        redrive.source_topic
    ));
    if report.has_more || preview.has_more {
        output::line("Run the command again to continue.");
    }
    result.map_or_else(|error| fail(&error), |()| outcome)
}

fn show(redrive: &Redrive, preview: &Report) {
    let titles = [
        "PARTITION",
        "OFFSET",
        "SOURCE-PARTITION",
        "SOURCE-OFFSET",
        "SKIPPED",
    ];
    let mut table = Table::new(titles.map(|it| Column::growing(it, it.len() + 1)).into());
    for skipped in &preview.skipped {
        let (partition, offset) = match skipped.source {
            Some((partition, offset)) => (partition.to_string(), offset.to_string()),
            None => ("-".to_owned(), "-".to_owned()),
        };
        table.push(vec![
            skipped.partition.to_string(),
            skipped.offset.to_string(),
            partition,
            offset,
            skipped.reason.to_string(),
        ]);
    }
    if !preview.skipped.is_empty() {
        output::table(&table);
    }
    for (topic, count) in &preview.other_topics {
        output::line(&format!(
            "Not included: {} of the topic {topic}.",
            letters(*count)
        ));
    }
    output::line(&format!(
        "{} to send to {}, {} to skip{}. The group {} keeps the progress.",
        letters(preview.sent),
        redrive.source_topic,
        preview.skipped.len(),
        if preview.has_more {
            ", and more after these"
        } else {
            ""
        },
        redrive.group
    ));
}

fn letters(count: usize) -> String {
    format!("{count} letter{}", plural(count))
}

fn fail(error: &RedriveError) -> ToolOutcome {
    let hint = match error {
        RedriveError::Recreated(_) => " (--if-recreated)",
        RedriveError::Progress(..) => " (see --progress-group)",
        _ => "",
    };
    output::error(&format!("Error: {error}{hint}"));
    ToolOutcome::Failed
}
