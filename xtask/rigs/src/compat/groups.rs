//! The groups of Kafka 4: the group cases with `group.protocol=consumer`, and share groups.
//!
//! A client may silently fall back to the classic protocol. So a case passes only if the broker
//! lists its groups with the right type afterwards.

use std::{fs, path::Path};

use anyhow::ensure;

use super::{
    Arguments, Run, Subject,
    cases::{self, BEYOND_KAFKA, Case},
    client::{self, Build, Program},
    execution::{self, CaseContext, CaseOutcome},
    report::{Column, Results},
};
use crate::{peer::Peer, tools::Tools, workspace};

/// The broker sets the timers of these groups. With its defaults, a case would take minutes.
pub(super) const TIMERS: &[&str] = &[
    "group.consumer.heartbeat.interval.ms=500",
    "group.consumer.min.heartbeat.interval.ms=500",
    "group.consumer.session.timeout.ms=30000",
    "group.consumer.min.session.timeout.ms=30000",
    "group.share.heartbeat.interval.ms=500",
    "group.share.min.heartbeat.interval.ms=500",
    "group.share.min.record.lock.duration.ms=1000",
    "log.cleaner.backoff.ms=1000",
];

/// This case deletes its group, so the programs check the type themselves.
const DELETES_ITS_GROUP: &str = "offsets-admin";

/// The cases of one type of group.
struct Suite {
    /// As `kafka-groups.sh` prints it.
    group_type: &'static str,
    clients: &'static [&'static str],
    cases: Vec<&'static Case>,
}

/// Returns the results of the new protocol, and those of share groups.
pub(super) fn run(run: &Run, arguments: &Arguments) -> anyhow::Result<[Results; 2]> {
    let consumer = Suite {
        group_type: "Consumer",
        clients: &["franz-go", "java", "librdkafka"],
        cases: cases::of_new_protocol(),
    };
    let share = Suite {
        group_type: "Share",
        clients: &["java"],
        cases: cases::of_share_groups(),
    };
    for name in &arguments.cases {
        let mut all = consumer.cases.iter().chain(&share.cases);
        ensure!(
            all.any(|it| it.name == name),
            "{name} is not a case of `groups`"
        );
    }
    for id in &arguments.clients {
        let known = consumer.clients;
        ensure!(
            known.contains(&id.as_str()),
            "`groups` has only the clients {known:?}"
        );
    }
    Ok([consumer.run(run, arguments)?, share.run(run, arguments)?])
}

impl Suite {
    fn run(mut self, run: &Run, arguments: &Arguments) -> anyhow::Result<Results> {
        let names = &arguments.cases;
        self.cases
            .retain(|case| names.is_empty() || names.iter().any(|it| it == case.name));
        let mut clients = client::find(&arguments.clients)?;
        clients.retain(|it| self.clients.contains(&it.id.as_str()));
        let mut results = Results::new(self.cases.clone(), run.subjects.clone());
        if self.cases.is_empty() || clients.is_empty() {
            return Ok(results);
        }
        let logs = run.folder.join("logs").join(self.group_type.to_lowercase());
        fs::create_dir_all(&logs)?;
        let mut built = Vec::new();
        for client in clients {
            println!("{}: building", client.id);
            match client.build(&logs)? {
                Build::Ready(program) => built.push((program, Column::new(client))),
                Build::Skipped(reason) => results.add(Column::skipped(client, reason)),
            }
        }
        for &subject in &run.subjects {
            let logs = logs.join(subject.name());
            run.on_a_fresh_broker(subject, &logs, TIMERS, |bootstrap| {
                self.run_clients(&mut built, subject, bootstrap, &logs, run.jobs)
            })?;
        }
        for (_, column) in built {
            results.add(column);
        }
        results.print();
        Ok(results)
    }

    fn run_clients(
        &self,
        built: &mut [(Program, Column)],
        subject: Subject,
        bootstrap: &str,
        logs: &Path,
        jobs: usize,
    ) -> anyhow::Result<()> {
        let tools = Tools::preferably_kafka()?;
        let mut environment = vec![(client::GROUP_PROTOCOL, "consumer".to_owned())];
        if Peer::missing().is_none() {
            environment.push(("KAFKA_JARS", Peer::fetch()?.jars().display().to_string()));
        }
        let mut cases = self.cases.clone();
        cases.retain(|case| subject == Subject::Odradek || !BEYOND_KAFKA.contains(case));
        for (program, column) in built {
            let client = &column.client.id;
            println!("{client}: {} groups on {}", self.group_type, subject.name());
            let logs = &logs.join(client);
            let environment = &environment;
            fs::create_dir_all(logs)?;
            let place = CaseContext {
                client,
                bootstrap,
                logs,
                jobs,
                environment,
            };
            let mut outcomes = execution::run_all(program, &place, &cases)?;
            let flags = ["--bootstrap-server", bootstrap, "--list"];
            let listing = workspace::output(tools.command("groups")?.args(flags))?;
            for (case, outcome) in cases.iter().zip(&mut outcomes) {
                if *outcome == CaseOutcome::Passed && case.name != DELETES_ITS_GROUP {
                    let prefix = execution::prefix(&place, case);
                    *outcome = check_type(&listing, &prefix, self.group_type);
                }
            }
            column.outcomes.push((subject, outcomes));
        }
        Ok(())
    }
}

/// Passes if the listing has groups with that prefix, and all of them have the expected type.
fn check_type(listing: &str, prefix: &str, expected: &str) -> CaseOutcome {
    let lines = listing.lines().filter(|line| line.starts_with(prefix));
    let mut types: Vec<_> = lines
        .filter_map(|it| it.split_whitespace().nth(1))
        .collect();
    types.dedup();
    if types == [expected] {
        CaseOutcome::Passed
    } else {
        CaseOutcome::Failed(format!("the groups have the types {types:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_classic_or_missing_group_fails_its_case() {
        let listing = "GROUP TYPE PROTOCOL\na-1 Consumer consumer\na-2 Consumer consumer\n\
                       b-1 Consumer consumer\nb-2 Classic consumer\n";
        let passes = |prefix| check_type(listing, prefix, "Consumer") == CaseOutcome::Passed;
        assert_eq!(["a", "b", "c"].map(passes), [true, false, false]);
    }
}
