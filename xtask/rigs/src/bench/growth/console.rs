//! Measures the web console of one broker: long lists, the memory of a console that nobody uses,
//! and the latency of a producer beside a search.
//!
//! **Invariant:** a page counts only with the expected content, because an error page is cheap.

use std::{
    fs,
    path::Path,
    thread::{self, sleep},
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow, ensure};
use odradek_harness::http;

use super::{
    page::{PAGE, machine},
    requests::{Coordinator, RECORD_BYTES, TOPIC, batch},
    subject::Subject,
    wire::Connection,
};
use crate::{markdown, statistics, workspace};

const BEGIN: &str = "<!-- Written by `cargo xtask bench console --save`, from here -->";

/// How often each list is requested.
const LIST_CALLS: usize = 9;

/// The length of one turn of the producer, and the pause after each of its requests.
const TURN: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_micros(500);

/// A console has taken its first sample for the charts after this time.
const FIRST_SAMPLE: Duration = Duration::from_secs(12);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The number of topics, and of groups. The search reads ten times as many records.
    #[arg(long, default_value_t = 10_000)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..100_000))]
    size: u32,
    /// The producer's turns with a search. As many turns without a search lie between them.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..))]
    turns: u32,
    /// Write the table into docs/benchmarks.md.
    #[arg(long)]
    save: bool,
    /// The first of eighteen ports, below 32768.
    #[arg(long, default_value_t = 19792, value_parser = clap::value_parser!(u16).range(1..32750))]
    port: u16,
}

/// The lines of the table, which are printed as they come.
#[derive(Debug, Default)]
struct Table(Vec<String>);

impl Table {
    fn add(&mut self, figure: &str, values: &[f64], decimals: usize) {
        let median = statistics::median(values).unwrap_or(f64::NAN);
        let [least, most] = [0, 100].map(|it| statistics::percentile(values, it).unwrap_or(median));
        let line =
            format!("| {figure} | {median:.decimals$} | {least:.decimals$} to {most:.decimals$} |");
        println!("{line}");
        self.0.push(line);
    }
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    const HEAD: &str = "| Figure | Median | Range |\n|---|--:|--:|";
    let is_debug = workspace::is_debug_wanted();
    ensure!(
        !(arguments.save && is_debug),
        "--save needs an optimised broker"
    );
    let program = workspace::build_release("odradek-broker")?;
    let mut table = Table::default();
    println!("{HEAD}");
    memory(&program, arguments.port, &mut table).context("measure the memory")?;
    let subject = with_console(&program, arguments.port)?;
    search(&subject, arguments, &mut table).context("measure the search")?;
    lists(&subject, arguments.size, &mut table).context("measure the lists")?;
    subject.check_log()?;
    if arguments.save {
        let page = workspace::read(PAGE)?;
        let machine = machine()?;
        let rows = table.0.join("\n");
        let part = format!("Measured on {machine}.\n\n{HEAD}\n{rows}\n");
        let page = markdown::with_part(&page, BEGIN, &part);
        let page = page.with_context(|| format!("find the marks in {PAGE}"))?;
        fs::write(workspace::root().join(PAGE), page)?;
    }
    Ok(())
}

/// The console has the port after the admin port.
fn with_console(program: &Path, port: u16) -> anyhow::Result<Subject> {
    Subject::start_with(
        program,
        port,
        &[&format!("console.listener=127.0.0.1:{}", port + 2)],
    )
}

/// Compares three brokers that have a console with three that have none.
fn memory(program: &Path, first_port: u16, table: &mut Table) -> anyhow::Result<()> {
    let mut pairs = Vec::new();
    for port in (first_port..).step_by(6).take(3) {
        let without = Subject::start_with(program, port + 3, &["console.listener="])?;
        pairs.push((with_console(program, port)?, without));
    }
    sleep(FIRST_SAMPLE);
    let mut own = Vec::new();
    let mut resident = Vec::new();
    for (with, without) in &pairs {
        own.push(with.memory_mb()? - without.memory_mb()?);
        resident.push(with.resident_mb()? - without.resident_mb()?);
    }
    table.add("resident memory of an unused console, MB", &resident, 2);
    table.add("the same without the program's file, MB", &own, 2);
    Ok(())
}

fn lists(subject: &Subject, size: u32, table: &mut Table) -> anyhow::Result<()> {
    let mut connection = subject.connect()?;
    let names: Vec<_> = (0..size)
        .map(|number| format!("listed-{number:05}"))
        .collect();
    for topics in names.chunks(1000) {
        connection.create_topics(topics)?;
    }
    connection.find_coordinator(Coordinator::Group)?;
    for group in &names {
        let member = connection.join(group)?;
        connection.commit_offset(&member, 0)?;
    }
    for list in ["topics", "groups"] {
        for (figure, query) in [
            (format!("list of {size} {list}, ms"), ""),
            (
                "its figures, which load afterwards, ms".to_owned(),
                "?figures=1",
            ),
            ("sorted by lag, ms".to_owned(), "?figures=1&sort=lag"),
        ] {
            let mut times = Vec::new();
            for _ in 0..LIST_CALLS {
                let begin = Instant::now();
                get(subject.port() + 2, &format!("/{list}{query}"), "listed-")?;
                times.push(begin.elapsed().as_secs_f64() * 1e3);
            }
            table.add(&figure, &times, 0);
        }
    }
    Ok(())
}

fn search(subject: &Subject, arguments: &Arguments, table: &mut Table) -> anyhow::Result<()> {
    let mut connection = subject.connect()?;
    let record = batch(RECORD_BYTES, 0, None);
    connection.create_topic("haystack", 1, &[])?;
    for _ in 0..arguments.size * 10 {
        connection.produce("haystack", 0, &record)?;
    }
    let mut alone = Vec::new();
    let mut beside = Vec::new();
    let mut speeds = Vec::new();
    let port = subject.port();
    for _ in 0..arguments.turns {
        alone.push(p99_us(&mut connection, &record)?);
        let searching = thread::spawn(move || search_for_a_turn(port));
        beside.push(p99_us(&mut connection, &record)?);
        speeds.push(
            searching
                .join()
                .map_err(|_| anyhow!("the search panicked"))??,
        );
    }
    let ratios: Vec<_> = beside
        .iter()
        .zip(&alone)
        .map(|(beside, alone)| beside / alone)
        .collect();
    table.add("p99 of a producer, µs", &alone, 0);
    table.add("p99 beside a search, µs", &beside, 0);
    table.add("ratio of neighbouring turns", &ratios, 2);
    table.add("speed of the search, MB/s", &speeds, 0);
    Ok(())
}

/// Produces for one turn.
fn p99_us(connection: &mut Connection, record: &[u8]) -> anyhow::Result<f64> {
    let end = Instant::now() + TURN;
    let mut times = Vec::new();
    while Instant::now() < end {
        let begin = Instant::now();
        connection.produce(TOPIC, 0, record)?;
        times.push(begin.elapsed().as_secs_f64() * 1e6);
        sleep(PAUSE);
    }
    statistics::percentile(&times, 99).context("no record was produced")
}

/// Searches for a text that no record has, without a pause. Returns the speed in MB/s.
fn search_for_a_turn(port: u16) -> anyhow::Result<f64> {
    const BYTES_OUT: &str = "kafka_server_brokertopicmetrics_bytesout_total ";
    let bytes_out = || {
        let metrics = get(port + 1, "/metrics", BYTES_OUT)?;
        let value = metrics.lines().find_map(|it| it.strip_prefix(BYTES_OUT));
        anyhow::Ok(value.unwrap_or_default().parse::<f64>()?)
    };
    let before = bytes_out()?;
    let begin = Instant::now();
    while begin.elapsed() < TURN {
        get(
            port + 2,
            "/records?topic=haystack&from=oldest&q=needle",
            "id=\"progress\"",
        )?;
    }
    let seconds = begin.elapsed().as_secs_f64();
    let bytes = bytes_out()? - before;
    ensure!(0.0 < bytes, "the search has read no record");
    Ok(bytes / 1e6 / seconds)
}

/// The body of a page, which must contain `expected`.
fn get(port: u16, path: &str, expected: &str) -> anyhow::Result<String> {
    let (status, body) = http::get_within(port, path, Duration::from_mins(1))?;
    ensure!(
        status == 200 && body.contains(expected),
        "{path} lacks {expected}: {status} {body:.4000}"
    );
    Ok(body)
}
