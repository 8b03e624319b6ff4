//! The brokers: their state, disk and recovery, and whether each may restart now.

use futures_util::future::{OptionFuture, join_all};
use odradek_admin_api::broker::BrokerStatus;
use odradek_admin_api::cluster::BrokerState;
use odradek_admin_api::cluster::ClusterStatus;
use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::duty::BrokerRecovery;
use odradek_admin_api::duty::DutyName;
use odradek_admin_api::restart_safety::RestartSafety;
use odradek_client::admin::cluster::BrokerDescription;

use super::health;
use crate::{
    broker::Document,
    show::{
        Tone,
        table::{Cell, Table},
        text::{list, sentence},
        units::{bytes, count, duration, plural},
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::problem::Problem,
};

/// A cell names only the first partitions.
const EXAMPLES_MAX: usize = 3;

/// The documents about one broker. A broker that is down has only some.
struct Report<'a> {
    broker: &'a BrokerDescription,
    duty: Option<BrokerDuty>,
    safety: Option<RestartSafety>,
    status: Option<BrokerStatus>,
    recovery: Option<BrokerRecovery>,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let described = visit.admin.describe_cluster_with_fenced().await?;
    let cluster: ClusterStatus = visit.document(Document::Cluster).await?;
    let reports = join_all(described.brokers.values().map(|it| Report::load(visit, it))).await;
    let statuses = || {
        reports
            .iter()
            .filter_map(|it| Some((it.broker.id, it.status.as_ref()?)))
    };

    let mut view = View {
        is_live: true,
        actions: Vec::from_iter(visit.link("Balance", "/brokers/balance", &[])),
        ..View::new("Brokers")
    };
    let missing = reports.iter().filter(|it| it.status.is_none());
    let missing = missing.map(|it| {
        let title = format!("Broker {} is down, or does not answer", it.broker.id);
        Finding::new(Tone::Bad, title).detail("Start it first. Other problems may follow from it.")
    });
    let findings =
        statuses().flat_map(|(id, it)| health::of_broker(id, it, &|topic| visit.sees_topic(topic)));
    view.add(Block::Findings(missing.chain(findings).collect()));
    let columns = [
        "Broker",
        "Rack",
        "State",
        "#Replicas",
        "#Free disk",
        "Recovery",
        "Restart now",
        "Actions",
    ];
    let silent = reports
        .iter()
        .filter(|it| !it.broker.is_fenced && it.status.is_none());
    let silent: Vec<_> = silent.map(|it| it.broker.id).collect();
    let rows = reports
        .iter()
        .map(|it| it.row(visit, cluster.controller, &silent));
    let mut table = Table::new(plural(reports.len(), "broker"), &columns).rows(rows);
    table.footer = "“Safe” holds for one broker at a time.".into();
    view.add(Block::Table(table));
    let columns = [
        "Broker",
        "Version",
        "Previous stop",
        "#Uptime",
        "#Log recovery",
        "#Scanned",
        "#Truncated",
    ];
    let starts = Table::new("Last start", &columns).when_empty("No broker has answered.");
    view.add(Block::Table(
        starts.rows(statuses().map(|(id, it)| start_row(id, it))),
    ));

    Ok(view)
}

impl<'a> Report<'a> {
    async fn load(visit: &Visit<'_>, broker: &'a BrokerDescription) -> Self {
        let id = broker.id;
        let is_up = !broker.is_fenced;
        let (duty, safety, status, recovery) = tokio::join!(
            visit.document(Document::Duty(id)),
            visit.document(Document::RestartSafety(id)),
            OptionFuture::from(is_up.then(|| visit.document(Document::Status(id)))),
            OptionFuture::from(is_up.then(|| visit.document(Document::Recovery(id)))),
        );
        Self {
            broker,
            duty: duty.ok(),
            safety: safety.ok(),
            status: status.and_then(Result::ok),
            recovery: recovery.and_then(Result::ok),
        }
    }

    /// The `silent` brokers do not answer, but the metadata still counts their replicas as in sync.
    fn row(&self, visit: &Visit<'_>, controller: Option<i32>, silent: &[i32]) -> Vec<Cell> {
        let id = self.broker.id;
        let duty = self.duty.as_ref();
        let voter = duty.is_some_and(|it| it.is_voter).then_some("Voter");
        let role = (controller == Some(id)).then_some("Controller").or(voter);
        let actions: &[_] = match duty.map(|it| it.duty) {
            Some(DutyName::Full) => &["Cordon", "Drain"],
            Some(DutyName::Cordoned) => &["Drain", "Undrain"],
            _ => &["Undrain"],
        };
        let actions = actions.iter().filter_map(|action| {
            visit.link(
                action,
                "/brokers/duty",
                &[
                    ("broker", &id.to_string()),
                    ("action", &action.to_lowercase()),
                ],
            )
        });
        let configs = visit.link(
            "Configs",
            "/brokers/configs",
            &[("broker", &id.to_string())],
        );
        let unknown = || Cell::text("–");
        let is_stalled = self
            .status
            .as_ref()
            .is_some_and(|it| it.stalls.iter().flatten().next().is_some());
        let state = match duty {
            _ if is_stalled => Cell::badge(Tone::Bad, "Stalled"),
            Some(duty) if !silent.contains(&id) => state(visit, duty),
            _ => Cell::badge(Tone::Warning, "No answer"),
        };
        let safety = match (&self.safety, silent.iter().find(|it| **it != id)) {
            _ if self.status.is_none() => {
                Cell::badge(Tone::Warning, "Start it").notes(["If it hangs, restart it."])
            }
            (Some(it), Some(other)) if it.is_safe => Cell::badge(Tone::Warning, "Unknown")
                .notes([format!("Broker {other} does not answer.")]),
            (Some(it), _) => safety(visit, it),
            (None, _) => unknown(),
        };
        vec![
            Cell::text(format!("Broker {id}")).notes([self.broker.address.to_string()]),
            Cell::optional(self.broker.rack.as_ref()),
            state.notes(role),
            Cell::count(duty.map(|it| it.replicas))
                .notes(duty.map(|it| format!("leads {}", count(it.leaders)))),
            Cell::optional(
                self.status
                    .as_ref()
                    .map(|it| bytes(it.storage.free_bytes as f64)),
            ),
            // The metadata may still count the replicas of a silent broker as in sync.
            (self.recovery.as_ref().filter(|_| self.status.is_some()))
                .map_or_else(unknown, recovery),
            safety,
            Cell::links(configs.into_iter().chain(actions)),
        ]
    }
}

fn state(visit: &Visit<'_>, duty: &BrokerDuty) -> Cell {
    let badge = match (duty.state, duty.duty) {
        (BrokerState::Fenced, _) => Cell::badge(Tone::Bad, "Down"),
        (BrokerState::Stopping, _) => Cell::badge(Tone::Warning, "Stopping"),
        (_, DutyName::Full) => Cell::badge(Tone::Good, "Serving"),
        (_, other) => Cell::badge(
            Tone::Warning,
            sentence(&other.to_string()).trim_end_matches('.'),
        ),
    };
    let left = duty
        .left
        .iter()
        .filter(|it| visit.sees_partition(&it.partition));
    badge.notes(
        left.take(EXAMPLES_MAX)
            .map(|it| format!("{}: {}", it.partition, it.reason)),
    )
}

fn recovery(recovery: &BrokerRecovery) -> Cell {
    if recovery.partitions_behind == 0 {
        return Cell::badge(Tone::Good, "In sync");
    }
    Cell::badge(
        Tone::Warning,
        plural(recovery.partitions_behind, "replica") + " behind",
    )
    .notes(
        recovery
            .bytes_behind
            .map(|it| bytes(it as f64) + " to copy"),
    )
    .notes(
        recovery
            .seconds_left
            .map(|it| format!("about {} left", duration(it as f64 * 1000.0))),
    )
}

fn safety(visit: &Visit<'_>, safety: &RestartSafety) -> Cell {
    let effects = [
        (&safety.offline, safety.omitted.offline, "would go offline"),
        (
            &safety.under_min_isr,
            safety.omitted.under_min_isr,
            "would refuse writes",
        ),
        (
            &safety.never_safe,
            safety.omitted.never_safe,
            "would pause, for lack of other replicas",
        ),
    ];
    let notes =
        effects
            .into_iter()
            .filter(|it| !it.0.is_empty())
            .map(|(partitions, omitted, effect)| {
                let mut visible: Vec<_> = partitions
                    .iter()
                    .filter(|it| visit.sees_partition(it))
                    .collect();
                visible.sort_by_key(|it| it.starts_with("__"));
                let examples = list(visible.iter().take(EXAMPLES_MAX));
                let such_as = if examples.is_empty() {
                    ""
                } else {
                    ", such as "
                };
                format!(
                    "{} {effect}{such_as}{examples}.",
                    plural(partitions.len() + omitted, "partition")
                )
            });
    let badge = if !safety.is_safe {
        Cell::badge(Tone::Bad, "Not safe")
    } else if safety.never_safe.is_empty() {
        Cell::badge(Tone::Good, "Safe")
    } else {
        Cell::badge(Tone::Warning, "Interrupts clients")
    };
    badge
        .notes((!safety.quorum_goes_on).then_some("The quorum would lose its majority."))
        .notes(safety.lockout.as_deref().map(sentence))
        .notes(notes)
}

fn start_row(id: i32, status: &BrokerStatus) -> Vec<Cell> {
    let start = status.recovery.as_ref();
    vec![
        Cell::text(format!("Broker {id}")),
        Cell::text(&status.version),
        Cell::optional(start.map(|it| &it.previous_stop)),
        Cell::text(duration(status.uptime_ms as f64)),
        Cell::optional(start.map(|it| duration(it.duration_ms as f64))),
        Cell::bytes(start.map(|it| it.bytes_scanned as i64)),
        Cell::bytes(start.map(|it| it.bytes_truncated as i64)),
    ]
}
