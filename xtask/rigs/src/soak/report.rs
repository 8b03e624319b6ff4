//! The page of a run, and the text that explains a failure.

use std::{
    fmt::Write,
    fs,
    time::{SystemTime, UNIX_EPOCH},
};

use super::{monitor::History, rig::Rig, rules::Sample};
use crate::witness;

const WIDTH: f64 = 1100.0;
const HEIGHT: f64 = 140.0;

/// How much is printed of the time before a failure.
const EVENTS: usize = 30;
const LOG_LINES: usize = 25;

/// One HTML page: a chart for the latency and for each resource, with a line at each fault.
pub(super) fn page(title: &str, history: &History) -> String {
    let title = escape(title);
    let mut page = format!(
        "<!doctype html><html lang=en><meta charset=utf-8><title>{title}</title>\
         <style>body{{font-family:sans-serif;margin:2em}}svg{{border:1px solid #999}}</style>\
         <h1>{title}</h1><p>Each red line is a fault. Point at it for its name.</p>"
    );
    page += &chart(
        "The longest wait of a light client, s",
        &history.latency,
        history,
    );
    for (resource, samples) in &history.resources {
        page += &chart(&format!("{resource:?}"), samples, history);
    }
    let events = history.events.iter().map(event_line);
    page + "<h2>Timeline</h2><pre>" + &escape(&events.collect::<String>()) + "</pre></html>\n"
}

fn chart(title: &str, samples: &[Sample], history: &History) -> String {
    let length = history.latency.last().map_or(1.0, |it| it.seconds);
    let top = samples.iter().map(|it| it.value).fold(1.0, f64::max);
    let mut chart = format!(
        "<h2>{title}: 0 to {top:.0}, in {:.0} minutes</h2><svg width={WIDTH} height={HEIGHT}>",
        length / 60.0
    );
    let faults = history.events.iter().filter(|it| it.1.starts_with("fault"));
    for (seconds, event) in faults {
        let x = WIDTH * seconds / length;
        let line = format!("<path d='M{x:.0} 0V{HEIGHT}' stroke='#f99' stroke-width='2'>");
        let _ = write!(chart, "{line}<title>{}</title></path>", escape(event));
    }
    chart += "<polyline fill='none' stroke='#036' points='";
    for Sample { seconds, value } in samples {
        let y = HEIGHT * (1.0 - 0.95 * value / top);
        let _ = write!(chart, "{:.1},{y:.1} ", WIDTH * seconds / length);
    }
    chart + "'/></svg>"
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

fn event_line((seconds, event): &(f64, String)) -> String {
    let seconds = *seconds as u64;
    format!("{:3}:{:02}  {event}\n", seconds / 60, seconds % 60)
}

/// Prints the last events, and the lines of each log around the failure.
pub(super) fn explain(rig: &Rig<'_>) {
    let state = rig.monitor.state();
    let failed = state
        .failure
        .as_ref()
        .map_or_else(SystemTime::now, |it| it.1);
    let failed = time_of_day(failed);
    let began = time_of_day(SystemTime::now() - state.begin.elapsed());
    println!("\n== the timeline, from {began} UTC; the failure was at {failed}");
    for event in last(&state.history.events, EVENTS) {
        print!("{}", event_line(event));
    }
    for wait in state.status.waits.iter().filter(|it| 5.0 < it.seconds) {
        println!("{} waits for {:.0} s", wait.client, wait.seconds);
    }
    let logs = rig
        .cluster
        .ids()
        .into_iter()
        .flat_map(|id| rig.cluster.log(id));
    for log in logs.chain([rig.folder.join(witness::LOG)]) {
        let text = fs::read(&log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        // The lines of the audit log are JSON.
        let mut lines: Vec<_> = text.lines().filter(|it| !it.starts_with('{')).collect();
        let is_at_failure = |line: &&str| line.get(11..19) == Some(&failed);
        lines.truncate(
            lines
                .iter()
                .rposition(is_at_failure)
                .map_or(usize::MAX, |it| it + 5),
        );
        println!(
            "\n== {}\n{}",
            log.display(),
            last(&lines, LOG_LINES).join("\n")
        );
    }
    if let Some(crowd) = &rig.crowd {
        println!("\n== the crowd\n{:?}", crowd.status);
    }
}

fn last<T>(items: &[T], count: usize) -> &[T] {
    &items[items.len().saturating_sub(count)..]
}

fn time_of_day(time: SystemTime) -> String {
    let seconds = time.duration_since(UNIX_EPOCH).map_or(0, |it| it.as_secs());
    format!(
        "{:02}:{:02}:{:02}",
        seconds / 3600 % 24,
        seconds / 60 % 60,
        seconds % 60
    )
}
