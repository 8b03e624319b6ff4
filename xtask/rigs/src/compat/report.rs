//! The table: a row for each case, a column for each client, a mark for each broker.

use std::process::Command;

use anyhow::ensure;

use super::{
    Findings, Subject,
    cases::Case,
    client::Client,
    execution::CaseOutcome,
    matrix::{Exception, Mark, Matrix, Table, Tested},
    mixed,
};
use crate::{peer, workspace};

/// The results of all clients.
#[derive(Debug)]
pub(super) struct Results {
    cases: Vec<&'static Case>,
    subjects: Vec<Subject>,
    columns: Vec<Column>,
}

/// The results of one client.
#[derive(Debug)]
pub(super) struct Column {
    pub(super) client: Client,
    /// The reason why the client did not run.
    skipped: Option<String>,
    /// In the order of the cases.
    pub(super) outcomes: Vec<(Subject, Vec<CaseOutcome>)>,
}

impl Column {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            skipped: None,
            outcomes: Vec::new(),
        }
    }

    pub(super) fn skipped(client: Client, reason: String) -> Self {
        Self {
            skipped: Some(reason),
            ..Self::new(client)
        }
    }

    fn outcome(&self, subject: Subject, number: usize) -> Option<&CaseOutcome> {
        let (_, outcomes) = self.outcomes.iter().find(|(s, _)| *s == subject)?;
        outcomes.get(number)
    }
}

impl Results {
    pub(super) fn new(cases: Vec<&'static Case>, subjects: Vec<Subject>) -> Self {
        Self {
            cases,
            subjects,
            columns: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, column: Column) {
        self.columns.push(column);
    }

    pub(super) fn skipped(&self) -> usize {
        self.columns.iter().filter(|c| c.skipped.is_some()).count()
    }

    /// Cases that failed on either broker. A case that fails on Kafka shows nothing about Odradek.
    pub(super) fn failures(&self) -> usize {
        let outcomes = self.columns.iter().flat_map(|column| &column.outcomes);
        outcomes
            .flat_map(|(_, outcomes)| outcomes)
            .filter(|outcome| matches!(outcome, CaseOutcome::Failed(_)))
            .count()
    }

    /// The marks of a case and client, one for each broker, ours first.
    fn cell(&self, column: &Column, number: usize) -> String {
        let outcomes = self.subjects.iter().map(|s| column.outcome(*s, number));
        let marks: Vec<_> = outcomes
            .flatten()
            .map(|outcome| match outcome {
                CaseOutcome::Passed => "ok",
                CaseOutcome::Failed(_) => "FAIL",
                CaseOutcome::Cannot(_) => "-",
            })
            .collect();
        marks.join(" ")
    }

    pub(super) fn print(&self) {
        println!("\n{}", self.table());
        for remark in self.remarks() {
            println!("{remark}");
        }
    }

    fn stored(&self) -> Table {
        Table {
            cases: self.cases.iter().map(|it| it.name.to_owned()).collect(),
            clients: self.tested(),
        }
    }

    /// The table for a terminal.
    fn table(&self) -> String {
        let names: Vec<_> = self.subjects.iter().map(|s| s.name()).collect();
        let ids = self.columns.iter().map(|column| column.client.id.clone());
        let mut lines = vec![in_columns(&names.join(" "), ids)];
        for (number, case) in self.cases.iter().enumerate() {
            let cells = self.columns.iter().map(|c| self.cell(c, number));
            lines.push(in_columns(case.name, cells));
        }
        lines.join("\n")
    }

    /// The reasons for skipped clients, unsupported cases and failed cases.
    fn remarks(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for Tested { id, exceptions, .. } in self.tested() {
            lines.extend(exceptions.iter().map(|it| {
                let cases = it.cases.join(", ");
                let reason = &it.reason;
                match it.mark {
                    Mark::NotRun => format!("{id}: skipped: {reason}"),
                    Mark::Unsupported => format!("{id}: {cases}: {reason}"),
                    Mark::FailedOn(on) => format!("{id}: {cases} FAILS on {}: {reason}", on.name()),
                }
            }));
        }
        lines
    }

    fn case_names(&self) -> Vec<&'static str> {
        self.cases.iter().map(|case| case.name).collect()
    }

    fn tested(&self) -> Vec<Tested> {
        let cases = self.case_names();
        let tested = self.columns.iter().map(|column| Tested {
            id: column.client.id.clone(),
            name: column.client.manifest.name.clone(),
            version: column.client.manifest.version.clone(),
            exceptions: match &column.skipped {
                Some(reason) => not_run(&cases, reason),
                None => exceptions(&cases, &column.outcomes),
            },
        });
        tested.collect()
    }
}

/// The results of the group of different clients.
#[derive(Debug)]
pub(super) enum MixedResults {
    /// The group did not run, for this reason.
    Skipped(String),
    /// The outcomes for each broker and assignor.
    Played(Vec<(Subject, Vec<CaseOutcome>)>),
}

impl MixedResults {
    fn played(&self) -> &[(Subject, Vec<CaseOutcome>)] {
        match self {
            Self::Skipped(_) => &[],
            Self::Played(outcomes) => outcomes,
        }
    }

    pub(super) fn skipped(&self) -> usize {
        usize::from(matches!(self, Self::Skipped(_)))
    }

    pub(super) fn failures(&self) -> usize {
        let outcomes = self.played().iter().flat_map(|(_, outcomes)| outcomes);
        outcomes.filter(|it| **it != CaseOutcome::Passed).count()
    }

    /// The text for a terminal.
    pub(super) fn text(&self) -> String {
        let mut lines = Vec::new();
        if let Self::Skipped(reason) = self {
            lines.push(format!("mixed group: skipped: {reason}"));
        }
        for (subject, outcomes) in self.played() {
            for (assignor, outcome) in mixed::cases().iter().zip(outcomes) {
                let outcome = match outcome {
                    CaseOutcome::Passed => "ok",
                    CaseOutcome::Failed(reason) | CaseOutcome::Cannot(reason) => reason,
                };
                lines.push(format!(
                    "mixed group, {assignor}, {}: {outcome}",
                    subject.name()
                ));
            }
        }
        lines.join("\n")
    }

    fn exceptions(&self) -> Vec<Exception> {
        match self {
            Self::Skipped(reason) => not_run(&mixed::cases(), reason),
            Self::Played(outcomes) => exceptions(&mixed::cases(), outcomes),
        }
    }
}

fn not_run(cases: &[&str], reason: &str) -> Vec<Exception> {
    vec![Exception {
        mark: Mark::NotRun,
        reason: reason.to_owned(),
        cases: cases.iter().map(ToString::to_string).collect(),
    }]
}

/// Groups the cases that did not pass by their reasons.
fn exceptions(cases: &[&str], outcomes: &[(Subject, Vec<CaseOutcome>)]) -> Vec<Exception> {
    let mut found: Vec<Exception> = Vec::new();
    for (subject, outcomes) in outcomes {
        for (case, outcome) in cases.iter().map(ToString::to_string).zip(outcomes) {
            let (mark, reason) = match outcome {
                CaseOutcome::Passed => continue,
                CaseOutcome::Cannot(reason) => (Mark::Unsupported, reason.clone()),
                CaseOutcome::Failed(reason) => (Mark::FailedOn(*subject), reason.clone()),
            };
            match found
                .iter_mut()
                .find(|it| it.mark == mark && it.reason == reason)
            {
                Some(known) if known.cases.contains(&case) => {}
                Some(known) => known.cases.push(case),
                None => found.push(Exception {
                    mark,
                    reason,
                    cases: vec![case],
                }),
            }
        }
    }
    found
}

fn in_columns(first: &str, rest: impl Iterator<Item = String>) -> String {
    let mut line = format!("{first:<26}");
    line.extend(rest.map(|cell| format!(" {cell:<12}")));
    line.trim_end().to_owned()
}

/// Replaces the stored results of the parts that ran.
pub(super) fn save(findings: &Findings) -> anyhow::Result<()> {
    let mut matrix = Matrix::load()?;
    let date = workspace::output(Command::new("date").args(["-u", "+%Y-%m-%d"]))?;
    let origin = format!("Apache Kafka {} on {}", peer::version()?, date.trim());
    let mut note = |part: &str| matrix.compared_with.insert(part.to_owned(), origin.clone());
    if let Some(clients) = &findings.clients {
        matrix.classic = clients.stored();
        note("clients");
    }
    if let Some(groups) = &findings.groups {
        [matrix.new_protocol, matrix.share] = groups.each_ref().map(Results::stored);
        note("groups");
    }
    if let Some(mixed) = &findings.mixed {
        matrix.mixed = mixed.exceptions();
        note("mixed");
    }
    if let Some(commands) = &findings.commands {
        ensure!(
            commands.failures() == 0,
            "commands differ without a listed reason: nothing is saved"
        );
        matrix.commands = commands.commands();
        matrix.differences = commands.differences();
        note("cli");
    }
    matrix.save()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compat::{cases, client, matrix::cell};

    fn results(ours: &CaseOutcome, theirs: &CaseOutcome) -> Results {
        let client = client::find(&["kcat".to_owned()]).expect("kcat is there");
        let cases = cases::named(&["seek".to_owned()]).expect("seek is a case");
        let mut results = Results::new(cases, vec![Subject::Odradek, Subject::Kafka]);
        for client in client {
            let mut column = Column::new(client);
            column.outcomes.push((Subject::Odradek, vec![ours.clone()]));
            column.outcomes.push((Subject::Kafka, vec![theirs.clone()]));
            results.add(column);
        }
        results
    }

    #[test]
    fn a_row_has_our_mark_and_then_kafkas() {
        let failed = CaseOutcome::Failed("no record".to_owned());
        let results = results(&failed, &CaseOutcome::Passed);
        let table = results.table();
        let row = table.lines().last().unwrap_or_default();
        assert_eq!(
            row.split_whitespace().collect::<Vec<_>>(),
            ["seek", "FAIL", "ok"]
        );
        assert_eq!(cell(&results.tested()[0].exceptions, "seek"), "✗ ✓");
        assert_eq!(
            results.remarks(),
            ["kcat: seek FAILS on odradek: no record"]
        );
        assert_eq!(results.failures(), 1);
    }

    #[test]
    fn what_a_client_cannot_do_is_said_once_and_is_no_failure() {
        let cannot = CaseOutcome::Cannot("no such call".to_owned());
        let results = results(&cannot, &cannot);
        assert_eq!(results.remarks(), ["kcat: seek: no such call"]);
        assert_eq!(cell(&results.tested()[0].exceptions, "seek"), "– –");
        assert_eq!(results.failures(), 0);
    }

    #[test]
    fn a_skipped_part_does_not_count_as_passed() {
        let skipped = MixedResults::Skipped("no Java".to_owned());
        assert_eq!(cell(&skipped.exceptions(), "range"), "? ?");
    }
}
