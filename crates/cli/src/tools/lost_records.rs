//! `odradek lost-records`: lists the committed records that the cluster has lost or may have lost,
//! and dismisses these reports.

use odradek_admin_api::lost_records::{LossReport, LostRecords};

use super::plural;
use crate::{
    ToolOutcome,
    admin_port::{AdminOptions, Problem},
    output,
};

const ADVICE: &str = "\
Write the records again from their source, if you can. Then dismiss the reports:
  odradek lost-records --bootstrap-server SERVER --dismiss --topic TOPIC";

/// Shows the acknowledged records that are lost, or may be.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek lost-records", bin_name = "odradek lost-records")]
#[command(group = clap::ArgGroup::new("selection"))]
pub(crate) struct Options {
    #[command(flatten)]
    admin: AdminOptions,
    /// Remove the selected reports, which ends their alert. Needs --topic or --all.
    #[arg(long, requires = "selection")]
    dismiss: bool,
    /// Select the reports of this topic.
    #[arg(long, group = "selection", value_parser = topic_name)]
    topic: Option<String>,
    /// Select only this partition of the topic.
    #[arg(long, requires = "topic", conflicts_with = "all")]
    partition: Option<u32>,
    /// Select all reports.
    #[arg(long, group = "selection")]
    all: bool,
}

/// The name becomes a part of a URL.
fn topic_name(name: &str) -> Result<String, &'static str> {
    let is_legal = |it: char| it.is_ascii_alphanumeric() || ".-_".contains(it);
    if name.is_empty() || !name.chars().all(is_legal) {
        return Err("a topic name has only ASCII letters, digits, '.', '_' and '-'");
    }
    Ok(name.to_owned())
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let reports = match ask(&options).await {
        Ok(reports) => reports,
        Err(problem) => {
            output::error(&problem.to_string());
            return ToolOutcome::Failed;
        }
    };
    for report in &reports {
        let time = report
            .time_ms
            .and_then(|it| jiff::Timestamp::from_second(it / 1000).ok());
        let time = time.map_or_else(String::new, |it| format!("{it} "));
        output::line(&format!("{time}{}.", report.message));
    }
    let count = reports.len();
    output::line(&match (count, options.dismiss) {
        (0, _) if options.topic.is_some() => "There is no report for this selection.".to_owned(),
        (0, _) => "There is no report of lost records.".to_owned(),
        (_, true) => format!("Dismissed {count} report{}.", plural(count)),
        (_, false) => format!("\n{ADVICE}"),
    });
    ToolOutcome::Done
}

async fn ask(options: &Options) -> Result<Vec<LossReport>, Problem> {
    let mut ports = options.admin.ports("odradek-lost-records").await?;
    let found: Option<LostRecords> = if options.dismiss {
        let topic = options.topic.iter().map(|it| format!("?topic={it}"));
        let partition = options
            .partition
            .iter()
            .map(|it| format!("&partition={it}"));
        let query: String = topic.chain(partition).collect();
        ports
            .post(&format!("/v1/lost-records/dismiss{query}"))
            .await?
    } else {
        ports.get("/v1/lost-records").await?
    };
    let too_old =
        "The brokers do not report lost records. Upgrade them, and raise metadata.version to 31.";
    let mut reports = found
        .ok_or_else(|| Problem::Refused(too_old.to_owned()))?
        .reports;
    reports.retain(|it| {
        options
            .topic
            .as_ref()
            .is_none_or(|topic| *topic == it.topic)
            && options
                .partition
                .is_none_or(|partition| partition == it.partition as u32)
    });
    Ok(reports)
}
