//! Sends dead letters back to their source topic.
//!
//! **Invariant:** a confirmation sends only dead letters of its preview, and a repeated one sends
//! none of them again.

use std::time::Duration;

use odradek_client::{
    Admin,
    redrive::{Extent, Recreated, Redrive, RedriveError, Report},
};
use odradek_protocol::acl::{Operation, ResourceType};
use tokio::{sync::Mutex, task, time::Instant};

use super::plan::{PINNED, Plan};
use crate::{
    show::{
        command::Command,
        form::Field,
        table::{Cell, Table},
        units::{count, plural},
    },
    visit::Visit,
    web::{params::Params, problem::Problem},
};

/// The limits of one step. The console runs inside a broker; the command has no limits.
const LETTERS_MAX: usize = 10_000;
const BATCH_BYTES_MAX: u64 = 32 << 20;
const TIME_MAX: Duration = Duration::from_secs(10);
const ROWS_MAX: usize = 500;

const RECREATED: [(&str, Recreated); 3] = [
    ("stop", Recreated::Refuse),
    ("send", Recreated::Send),
    ("skip", Recreated::Skip),
];

/// One step runs at a time. This bounds the memory, and orders the requests of a double click.
static TURN: Mutex<()> = Mutex::const_new(());

pub(super) fn fields() -> Vec<Field> {
    vec![
        Field::line("source", "Source topic")
            .required()
            .hint("Only dead letters of this topic go back. See the header __dlq.errors.topic."),
        Field::line("progress", "Progress group")
            .hint("This consumer group remembers what was sent. Default: SOURCE.redrive."),
        Field::choice(
            "recreated",
            "If the source topic was re-created",
            [
                ("stop", "Stop"),
                ("send", "Send its old dead letters"),
                ("skip", "Skip its old dead letters"),
            ],
        ),
    ]
}

pub(super) async fn redrive<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let (redrive, command) = read(&visit.params)?;
    let Redrive {
        topic,
        source_topic,
        group,
        ..
    } = &redrive;
    visit.require(Operation::Write, ResourceType::Topic, source_topic)?;
    visit.require(Operation::Read, ResourceType::Group, group)?;
    let summary = format!("Send dead letters from “{topic}” back to “{source_topic}”");
    let (extent, effects, preview) = if let Some(pinned) = visit.params.optional(PINNED) {
        let invalid = || Problem::invalid("The confirmation is malformed. Review it again.");
        (Extent::parse(pinned).ok_or_else(invalid)?, Vec::new(), None)
    } else {
        let _turn = TURN.lock().await;
        let report = redrive
            .preview(&visit.admin, deadline())
            .await
            .map_err(problem)?;
        (
            report.extent.clone(),
            effects(&redrive, &report),
            skipped(&report),
        )
    };
    let pinned = extent.to_string();
    let action = async move {
        let turn = TURN.lock().await;
        // The task reaches its commit even if the browser leaves.
        let sending = send(visit.admin.clone(), redrive, extent);
        let task = task::spawn_local(async move {
            let _turn = turn;
            sending.await
        });
        task.await.map_err(|it| Problem::doubtful(it.to_string()))?
    };
    Ok(Plan {
        effects,
        preview,
        pinned,
        ..Plan::new(summary, command, action)
    })
}

fn read(params: &Params) -> Result<(Redrive, Command), Problem> {
    let topic = params.required("topic")?;
    let source = params.required("source")?.trim();
    let group = params
        .optional("progress")
        .map(str::trim)
        .filter(|it| !it.is_empty());
    let (choice, recreated) = params.choice("recreated", &RECREATED)?;
    let mut redrive = Redrive::new(topic, source);
    redrive.group = group.map_or(redrive.group, str::to_owned);
    redrive.recreated = recreated;
    redrive.letters_max = LETTERS_MAX;
    redrive.batch_bytes_max = BATCH_BYTES_MAX;
    let command = Command::new("redrive")
        .option("--topic", topic)
        .option("--source-topic", source)
        .optional("--progress-group", group)
        .optional(
            "--if-recreated",
            (recreated != Recreated::Refuse).then_some(choice),
        )
        .word("--execute");
    Ok((redrive, command))
}

async fn send(admin: Admin, redrive: Redrive, extent: Extent) -> Result<String, Problem> {
    let (report, result) = redrive.execute(&admin, &extent, deadline()).await;
    let done = format!(
        "Sent {} to “{}”, and skipped {}.",
        plural(report.sent, "letter"),
        redrive.source_topic,
        count(report.skipped.len())
    );
    match result.map_err(problem) {
        Ok(()) if report.has_more => Ok(done + " The time was up: redrive again for the rest."),
        Ok(()) => Ok(done),
        Err(it) => Err(it.reworded(|cause| format!("{cause} {done}"))),
    }
}

fn deadline() -> impl Fn() -> bool {
    let began = Instant::now();
    move || TIME_MAX < began.elapsed()
}

fn effects(redrive: &Redrive, report: &Report) -> Vec<String> {
    let sent = plural(report.sent, "letter");
    let skipped = count(report.skipped.len());
    let mut effects = vec![
        format!("{sent} to send, {skipped} to skip."),
        "Every group that reads the source topic gets the records again.".to_owned(),
        format!(
            "The dead letters stay here. The group “{}” keeps the progress.",
            redrive.group
        ),
    ];
    if report.has_more {
        effects.push("More dead letters follow. Redrive again, or use the CLI for all.".to_owned());
    }
    for (topic, letters) in &report.other_topics {
        effects.push(format!(
            "Not included: {} of “{topic}”.",
            plural(letters, "letter")
        ));
    }
    effects
}

fn skipped(report: &Report) -> Option<Table> {
    let columns = [
        "#Partition",
        "#Offset",
        "#Source partition",
        "#Source offset",
        "Reason",
    ];
    let rows = report.skipped.iter().take(ROWS_MAX).map(|it| {
        let (partition, offset) = it.source.unzip();
        vec![
            Cell::text(it.partition),
            Cell::text(it.offset),
            Cell::optional(partition),
            Cell::optional(offset),
            Cell::text(it.reason),
        ]
    });
    let mut table = Table::new("Skipped", &columns).rows(rows);
    if ROWS_MAX < report.skipped.len() {
        table.footer = format!("The first {ROWS_MAX}. The command without --execute lists all.");
    }
    (!table.rows.is_empty()).then_some(table)
}

fn problem(error: RedriveError) -> Problem {
    let message = error.to_string();
    match error {
        RedriveError::Client(cause)
        | RedriveError::Progress(_, cause)
        | RedriveError::NotSent(_, _, cause) => Problem::from(cause).reworded(|_| message),
        RedriveError::InvalidSource => Problem::invalid(message),
        _ => Problem::conflict(message),
    }
}
