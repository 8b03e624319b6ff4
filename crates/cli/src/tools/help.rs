//! The text of `odradek --help`: the tools by task, with one line for each.

use std::fmt::Write as _;

use super::Tool;

#[rustfmt::skip]
const TASKS: &[(&str, &[(Tool, &str)])] = &[
    ("Topics and records", &[
        (Tool::Topics, "Create, list, describe, grow and delete topics"),
        (Tool::Configs, "Show and change configs, quotas, SCRAM users and log levels"),
        (Tool::ConsoleProducer, "Write records from standard input"),
        (Tool::ConsoleConsumer, "Print records"),
        (Tool::ConsoleShareConsumer, "Print records as a member of a share group"),
        (Tool::GetOffsets, "Show the offsets of partitions"),
        (Tool::DeleteRecords, "Delete the records before an offset"),
    ]),
    ("Groups and transactions", &[
        (Tool::Groups, "List groups of all kinds"),
        (Tool::ConsumerGroups, "Show the lag of consumer groups, and reset their offsets"),
        (Tool::ShareGroups, "The same for share groups"),
        (Tool::Redrive, "Send dead letters back to their topic"),
        (Tool::Transactions, "List transactions, and find or abort hanging ones"),
    ]),
    ("Brokers and replicas", &[
        (Tool::Broker, "Show, cordon, drain and remove brokers"),
        (Tool::Rebalance, "Plan and run a reassignment that evens out the brokers"),
        (Tool::ReassignPartitions, "Move replicas by a plan of your own"),
        (Tool::LeaderElection, "Elect preferred or unclean leaders"),
        (Tool::Cluster, "Show the cluster id and the endpoints, and unregister a broker"),
        (Tool::MetadataQuorum, "Show the controllers, and add or remove one"),
        (Tool::Features, "Show and raise feature levels, such as metadata.version"),
        (Tool::LogDirs, "Show the size of each replica"),
        (Tool::BrokerApiVersions, "Show the API versions of each broker"),
    ]),
    ("Outages and recovery", &[
        (Tool::Leaderless, "Show why partitions are offline, and what an election would lose"),
        (Tool::LostRecords, "List and dismiss the reports of lost records"),
        (Tool::Backup, "Look into the backup, and restore topics"),
        (Tool::Mirror, "Copy topics from another cluster, to migrate or to keep a standby"),
        (Tool::DumpLog, "Print and check segment files"),
    ]),
    ("Security", &[
        (Tool::Acls, "List, add and remove ACLs"),
        (Tool::Audit, "Search the audit log"),
    ]),
    ("This machine", &[
        (Tool::Storage, "Format a log directory"),
        (Tool::ServerStart, "Start a broker"),
        (Tool::ServerStop, "Stop the brokers that server-start has started"),
        (Tool::Completions, "Print the completions for a shell"),
    ]),
    ("Benchmarks", &[
        (Tool::ProducerPerfTest, "Measure the throughput and the latency of a producer"),
        (Tool::ConsumerPerfTest, "Measure the throughput of a consumer"),
    ]),
];

pub(crate) fn text() -> String {
    let width = Tool::all_names().map(str::len).max().unwrap_or(0);
    let mut text = "usage: odradek TOOL [OPTIONS]\n".to_owned();
    // Writes to a string cannot fail.
    for (task, tools) in TASKS {
        let _ = writeln!(text, "\n{task}:");
        for (tool, purpose) in *tools {
            let _ = writeln!(text, "  {:width$}  {purpose}", tool.name());
        }
    }
    text + "\n`odradek help TOOL` shows the options of a tool."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_tool_has_one_line() {
        for tool in Tool::ALL {
            let all = TASKS.iter().flat_map(|(_, tools)| *tools);
            assert_eq!(all.filter(|it| it.0 == *tool).count(), 1, "{tool:?}");
        }
    }
}
