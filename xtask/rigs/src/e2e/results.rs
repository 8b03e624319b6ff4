//! The outcomes of the scenarios of one run.

use std::{fmt, time::Duration};

use anyhow::ensure;

pub(super) enum ScenarioOutcome {
    Passed {
        /// The longest time without an acknowledgement, as the median of all runs with a client.
        longest_gap_ms: Option<f64>,
    },
    Skipped(String),
    Failed(anyhow::Error),
}

impl fmt::Display for ScenarioOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed { longest_gap_ms } => match longest_gap_ms {
                Some(ms) => write!(f, "passed: longest gap {ms} ms"),
                None => write!(f, "passed"),
            },
            Self::Skipped(reason) => write!(f, "skipped: {reason}"),
            Self::Failed(error) => write!(f, "FAILED: {error:#}"),
        }
    }
}

/// Each scenario with its outcome and its duration. Displayed as a table.
#[derive(Default)]
pub(super) struct Results(Vec<(String, ScenarioOutcome, Duration)>);

impl Results {
    pub(super) fn add(&mut self, scenario: String, outcome: ScenarioOutcome, duration: Duration) {
        self.0.push((scenario, outcome, duration));
    }

    /// Fails if any scenario has failed.
    pub(super) fn verdict(&self) -> anyhow::Result<()> {
        let rows = self.0.iter();
        let failed = rows.filter(|(_, outcome, _)| matches!(outcome, ScenarioOutcome::Failed(_)));
        let names: Vec<&str> = failed.map(|(scenario, ..)| scenario.as_str()).collect();
        ensure!(names.is_empty(), "failed scenarios: {}", names.join(" "));
        Ok(())
    }
}

impl fmt::Display for Results {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (scenario, outcome, duration) in &self.0 {
            writeln!(f, "{scenario:<22} {:>4} s  {outcome}", duration.as_secs())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn all_results_are_listed_and_only_a_failure_fails_the_run() {
        let mut results = Results::default();
        let time = Duration::from_secs(7);
        results.add(
            "a".into(),
            ScenarioOutcome::Skipped("needs jq".into()),
            time,
        );
        assert!(results.verdict().is_ok());
        results.add(
            "b".into(),
            ScenarioOutcome::Failed(anyhow!("exit status: 1")),
            time,
        );
        let longest_gap_ms = Some(80.0);
        results.add("c".into(), ScenarioOutcome::Passed { longest_gap_ms }, time);
        assert_eq!(
            results.to_string(),
            "a                         7 s  skipped: needs jq\n\
             b                         7 s  FAILED: exit status: 1\n\
             c                         7 s  passed: longest gap 80 ms\n"
        );
        let verdict = results.verdict().map_err(|error| error.to_string());
        assert_eq!(verdict, Err("failed scenarios: b".to_owned()));
    }
}
