//! The stored results of each part, and the page docs/reference/client-matrix.md that shows them.

use std::{collections::BTreeMap, fs};

use anyhow::Context;
use serde::{Deserialize, Serialize};

use super::{
    Subject,
    cases::{self, BEYOND_KAFKA, Case},
    mixed,
    script::compare::reasons,
};
use crate::{
    markdown::{head, row},
    workspace,
};

const PATH: &str = "tests/compat/results.json";
const BROKERS: [Subject; 2] = [Subject::Odradek, Subject::Kafka];

const HEAD: &str = "\
# Client matrix

<!-- Written by `cargo xtask docs` from tests/compat/results.json. Do not edit by hand. -->

Each client ran each case on Odradek and on Apache Kafka. [Compatibility](../compatibility.md)
explains the tests and the known differences. These commands renew this page:

    cargo xtask compat --save
    cargo xtask docs

A cell has two marks, first for Odradek, then for Apache Kafka: ✓ passed, ✗ failed, – the client
does not support the case, ? not run.
";

const NEW_PROTOCOL: &str = "
## The new group protocol

The members have `group.protocol=consumer`, and the broker must report that type for their group.

";

const SHARE: &str = "
## Share groups

A case with one mark ran only on Odradek, because this version of Apache Kafka lacks the feature.

";

const MIXED: &str = "
## One group of different clients

Java, librdkafka and Odradek's client share the six partitions of one topic while a producer
writes. They join and leave one after the other, and one is killed. After each change, every
partition has one reader and every member has an equal share. Two members never read the same
partition. In the end every record was read.

With the new protocol, a classic group on three brokers converts member by member, and back. Its
coordinator is killed while the group has members of both protocols, and again at the end.

";

/// The results of all parts on both brokers.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Matrix {
    /// The version of Apache Kafka and the date, for each part.
    pub(super) compared_with: BTreeMap<String, String>,
    #[serde(flatten)]
    pub(super) classic: Table,
    pub(super) new_protocol: Table,
    pub(super) share: Table,
    /// The group of different clients. Its cases are the assignors.
    pub(super) mixed: Vec<Exception>,
    /// The number of commands that were compared.
    pub(super) commands: usize,
    /// The commands that differ, by the keys of `reasons.toml`.
    pub(super) differences: BTreeMap<String, Vec<String>>,
}

/// The results of some clients in the same cases.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Table {
    /// The cases that existed in the run.
    pub(super) cases: Vec<String>,
    pub(super) clients: Vec<Tested>,
}

/// One client. It passed all cases that have no exception.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Tested {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) version: String,
    pub(super) exceptions: Vec<Exception>,
}

/// Cases that did not pass, for one reason.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Exception {
    pub(super) mark: Mark,
    pub(super) reason: String,
    pub(super) cases: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Mark {
    FailedOn(Subject),
    /// The client lacks the feature, on any broker.
    Unsupported,
    NotRun,
}

impl Table {
    /// The marks of these cases, and the reasons for the cases that did not pass.
    fn text(&self, cases: &[&Case]) -> String {
        let mut titles = vec!["Case"];
        titles.extend(self.clients.iter().map(|client| client.id.as_str()));
        let mut text = head(&titles);
        for case in cases {
            let has_run = self.cases.iter().any(|name| name == case.name);
            let mut cells = vec![case.name.to_owned()];
            cells.extend(self.clients.iter().map(|client| {
                let marks = cell(&client.exceptions, case.name);
                match marks.split_once(' ') {
                    _ if !has_run => "? ?".to_owned(),
                    Some((ours, _)) if BEYOND_KAFKA.contains(case) => ours.to_owned(),
                    _ => marks,
                }
            }));
            text += &row(&cells);
        }
        if self.clients.iter().any(|it| !it.exceptions.is_empty()) {
            text.extend(["\n", &head(&["Client", "Cases that did not pass", "Why"])]);
        }
        for Tested { id, exceptions, .. } in &self.clients {
            let line = |it: &Exception| row(&[id, &it.cases.join(", "), &it.why()]);
            text.extend(exceptions.iter().map(line));
        }
        text
    }
}

impl Matrix {
    pub(super) fn load() -> anyhow::Result<Self> {
        serde_json::from_str(&workspace::read(PATH)?).context(PATH)
    }

    pub(super) fn save(&self) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        fs::write(workspace::root().join(PATH), text).with_context(|| format!("write {PATH}"))?;
        println!("wrote {PATH}; now run cargo xtask docs");
        Ok(())
    }

    fn clients(&self) -> String {
        let mut text = String::new();
        let mut all = Vec::new();
        for (title, table, mut cases) in [
            (
                "\n## Results\n\n",
                &self.classic,
                cases::CASES.iter().collect(),
            ),
            (NEW_PROTOCOL, &self.new_protocol, cases::of_new_protocol()),
            (SHARE, &self.share, cases::of_share_groups()),
        ] {
            text.extend([title, &table.text(&cases)]);
            cases.retain(|case| !all.contains(case));
            all.append(&mut cases);
        }
        text += "\n## Clients\n\n";
        text += &head(&["Client", "Version", "Program"]);
        for client in &self.classic.clients {
            let program = format!("[{0}](../../tests/compat/{0})", client.id);
            text += &row(&[&client.name, &client.version, &program]);
        }
        text += "\n## Cases\n\n";
        text += &head(&["Case", "A pass shows"]);
        text.extend(all.iter().map(|case| row(&[case.name, case.meaning])));
        text
    }

    fn commands(&self) -> anyhow::Result<String> {
        let mut text = format!(
            "\n## The command line\n\n{} commands ran with Apache Kafka's tools and with ours, on \
             both brokers. The test\ncompares standard output, the exit code and the first line of \
             standard error. Only these commands\ndiffer; `B` stands for `--bootstrap-server` and \
             the address.\n\n",
            self.commands
        );
        for (key, reason) in reasons()? {
            if let Some(commands) = self.differences.get(&key) {
                text.extend(["- ", reason.trim(), "\n"]);
                text.extend(commands.iter().map(|it| format!("    - `{it}`\n")));
            }
        }
        Ok(text)
    }
}

impl Exception {
    fn why(&self) -> String {
        let reason = &self.reason;
        match self.mark {
            Mark::FailedOn(Subject::Odradek) => format!("failed on Odradek: {reason}"),
            Mark::FailedOn(Subject::Kafka) => format!("failed on Apache Kafka: {reason}"),
            Mark::Unsupported => reason.clone(),
            Mark::NotRun => format!("not run: {reason}"),
        }
    }
}

/// The marks of one case, for Odradek and for Apache Kafka.
pub(super) fn cell(exceptions: &[Exception], case: &str) -> String {
    let sign = |broker| {
        let of_case = |it: &&Exception| it.cases.iter().any(|name| name == case);
        let signs = exceptions.iter().filter(of_case).map(|it| match it.mark {
            Mark::FailedOn(subject) => (subject == broker).then_some("✗"),
            Mark::Unsupported => Some("–"),
            Mark::NotRun => Some("?"),
        });
        signs.flatten().next().unwrap_or("✓")
    };
    BROKERS.map(sign).join(" ")
}

/// The page for the stored results.
pub(crate) fn page() -> anyhow::Result<String> {
    let matrix = Matrix::load()?;
    let mut page = format!("{HEAD}\n{}", head(&["Part", "Compared with"]));
    page.extend(
        matrix
            .compared_with
            .iter()
            .map(|(part, origin)| row(&[part, origin])),
    );
    page.extend([&matrix.clients(), MIXED, &head(&["Assignor", "Result"])]);
    let assignors = mixed::cases().into_iter();
    page.extend(assignors.map(|name| row(&[name, &cell(&matrix.mixed, name)])));
    Ok(page + &matrix.commands()?)
}
