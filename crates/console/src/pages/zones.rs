//! The traffic between zones, its cost, and the replication through the bucket.
//!
//! **Invariant:** a topic needs Describe on it, and its configs need DescribeConfigs. The totals
//! include all topics, as the charts of the overview do.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use odradek_admin_api::zones::{BACKUP_BUCKET_WARNING, RelayRates, TopicZones, ZonesStatus};
use odradek_protocol::acl::{Operation, ResourceType};

use super::{
    listing::Listing,
    zone_bill::{Bill, Prices, amount, requests_usd},
};
use crate::{
    broker::Document,
    show::{
        Tone,
        table::{Cell, Table},
        text::list,
        units::{bytes, plural, rate},
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::{params::topic_url, problem::Problem},
};

/// The brokers without a report, each with the reason.
type Silent = BTreeMap<i32, String>;

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let brokers = visit.admin.describe_cluster_with_fenced().await?.brokers;
    let ask = |id: &i32| visit.document::<ZonesStatus>(Document::Zones(*id));
    let answers = join_all(brokers.keys().map(ask)).await;
    let mut reports = Vec::new();
    let mut silent = Silent::new();
    for (id, answer) in brokers.keys().zip(answers) {
        match answer {
            Ok(report) => reports.push(report),
            Err(problem) => _ = silent.insert(*id, problem.message),
        }
    }
    let mut view = View {
        is_live: true,
        ..View::new("Zones")
    };
    view.add(Block::Findings(findings(&reports, &silent)));
    let Some(bill) = bill_of(&reports) else {
        return Ok(view);
    };
    let total = bill.total();
    let prices = prices_of(&reports);
    let (cost, saved) = relay_balance(&reports);
    let relay_cost = Cell::text(amount(cost, "USD"));
    let saving = (0.0 < saved).then(|| format!("saves {} of traffic", amount(saved, "USD")));
    let mut facts = vec![
        ("Between zones", total.rate()),
        ("Traffic per month", total.volume()),
        ("Traffic cost per month", total.cost(prices)),
        ("Relay cost per month", relay_cost.notes(saving)),
    ];
    for (_, sum) in &mut facts {
        if !silent.is_empty() && sum.text.starts_with(|it: char| it.is_ascii_digit()) {
            sum.text.insert_str(0, "≥ ");
        }
    }
    view.add(Block::Facts(facts));
    view.add(Block::Note(prices.note()));
    view.add(Block::Table(cause_table(&bill, prices)));
    view.add(Block::Table(topic_table(visit, &reports)?));
    view.add(Block::Table(request_table(&reports)));
    let direct = direct_table(&reports);
    if !direct.rows.is_empty() {
        view.add(Block::Table(direct));
    }
    view.add(Block::Table(broker_table(&reports)));
    Ok(view)
}

/// `None` if none of the brokers measures.
fn bill_of(reports: &[ZonesStatus]) -> Option<Bill> {
    let mut bill: Option<Bill> = None;
    for rates in reports.iter().filter_map(|it| it.rates.as_ref()) {
        bill.get_or_insert_default().include(rates);
    }
    bill
}

fn prices_of(reports: &[ZonesStatus]) -> Prices {
    Prices::of(reports.iter().find_map(|it| it.relay.url.as_deref()))
}

/// The monthly cost of the relay's requests, and that of the traffic which it avoids.
fn relay_balance(reports: &[ZonesStatus]) -> (f64, f64) {
    let requests = sums(reports, |it| &it.requests);
    let costs = requests.iter().map(|(name, sum)| requests_usd(name, *sum));
    let relayed = reports.iter().map(|it| it.relay_rates.downloaded_bytes);
    (costs.sum(), prices_of(reports).traffic_usd(relayed.sum()))
}

fn falls_back(report: &ZonesStatus) -> bool {
    report.relay.problems.iter().any(|it| it.falls_back)
}

fn relay_findings(reports: &[ZonesStatus]) -> Vec<Finding> {
    let mut found = Vec::new();
    for report in reports {
        let Some(problem) = &report.relay.problem else {
            continue;
        };
        let id = report.node_id;
        let title = if falls_back(report) {
            format!("Broker {id} falls back to direct replication")
        } else {
            format!("Broker {id} reports a problem of the relay")
        };
        found.push(Finding::new(Tone::Warning, title).detail(problem));
    }
    let saturated = reports.iter().flat_map(|it| &it.relay.saturated_producers);
    let advice = saturated.map(|it| format!("Client “{}”: raise {}.", it.client_id, it.setting));
    let advice: BTreeSet<_> = advice.collect();
    if !advice.is_empty() {
        let title = "The partitions of some producers go directly, because the bucket slows them";
        found.push(Finding::new(Tone::Warning, title).details(advice));
    }
    let is_used = |it: &&ZonesStatus| 0.0 < it.relay_rates.downloaded_bytes;
    let (cost, saved) = relay_balance(reports);
    if reports.iter().any(|it| is_used(&it)) && saved <= cost {
        found.push(
            Finding::new(Tone::Warning, "The relay saves nothing").detail(
                "Its requests cost more than the traffic between zones that it avoids. Set \
             replication.path=direct, which also has the lower latency.",
            ),
        );
    }
    if reports
        .iter()
        .filter(is_used)
        .any(|it| it.relay.uses_backup_bucket)
    {
        let finding = Finding::new(Tone::Warning, "The relay has no bucket of its own");
        found.push(finding.detail(format!("Warning: {BACKUP_BUCKET_WARNING}.")));
    }
    found
}

fn findings(reports: &[ZonesStatus], silent: &Silent) -> Vec<Finding> {
    let mut found = relay_findings(reports);
    if !silent.is_empty() {
        let title = format!("The figures lack broker {}", list(silent.keys()));
        let reasons = silent.values().map(|it| format!("Reason: {it}"));
        found.push(Finding::new(Tone::Warning, title).details(reasons));
    }
    let rackless = reports.iter().filter(|it| it.rack.is_none());
    let rackless: Vec<_> = rackless.map(|it| it.node_id).collect();
    if !rackless.is_empty() {
        let finding = if rackless.len() == reports.len() + silent.len() {
            Finding::new(Tone::Neutral, "The brokers have no racks")
        } else {
            let title = format!("No rack is set on broker {}", list(rackless));
            Finding::new(Tone::Warning, title)
        };
        found.push(finding.detail(
            "A broker without a rack cannot tell which traffic crosses zones. Set broker.rack to \
             the zone of each broker, to see that traffic and its cost by topic.",
        ));
    }
    let [_, producers, consumers] = bill_of(reports).unwrap_or_default().0;
    if 0.0 < producers.unknown + consumers.unknown {
        let advice = "The costs leave out their traffic. Set client.rack on consumers and a \
            client.id such as “shop,rack=ZONE,” on producers, or set client.rack.subnets on the \
            brokers.";
        found.push(Finding::new(Tone::Neutral, "Some clients have no known rack").detail(advice));
    }
    found
}

fn cause_table(bill: &Bill, prices: Prices) -> Table {
    let causes = [
        ("Replication", "Set replication.path=bucket on the topic."),
        ("Producers", "Set leader.racks to the producers' zone."),
        ("Consumers", "Set client.rack and replica.selector.class."),
    ];
    let rows = causes
        .into_iter()
        .zip(bill.0)
        .map(|((name, advice), flow)| {
            let [name, advice] = [name, advice].map(Cell::text);
            vec![name, advice, flow.rate(), flow.volume(), flow.cost(prices)]
        });
    let columns = [
        "Cause",
        "To reduce it",
        "#Between zones",
        "#Per month",
        "#Cost per month",
    ];
    Table::new("By cause", &columns).rows(rows)
}

fn topic_table(visit: &Visit<'_>, reports: &[ZonesStatus]) -> Result<Table, Problem> {
    let mut by_name = BTreeMap::<&str, (&TopicZones, Bill)>::new();
    for topic in reports.iter().flat_map(|it| &it.topics) {
        let entry = by_name.entry(topic.topic.as_str());
        let (_, bill) = entry.or_insert_with(|| (topic, Bill::default()));
        bill.include(&topic.rates);
    }
    by_name.retain(|name, _| visit.sees_topic(name));
    let mut topics: Vec<_> = by_name.into_values().collect();
    topics.sort_by(|(_, one), (_, other)| {
        let one = one.total();
        let other = other.total();
        let by_unknown = other.unknown.total_cmp(&one.unknown);
        other.crossing.total_cmp(&one.crossing).then(by_unknown)
    });
    let columns = [
        "Topic",
        "Path",
        "Leader racks",
        "#Replication",
        "#Producers",
        "#Consumers",
        "#Cost per month",
    ];
    let mut table = Table::new("By topic", &columns)
        .when_empty("No topic that you may describe has had recent traffic.");
    let page = Listing::new(visit, "page")?.page(&mut table, &topics);
    if reports.iter().any(|it| 0 < it.topics_omitted) {
        table.footer += " (Brokers report only their costliest topics. The totals include all.)";
    }
    let prices = prices_of(reports);
    Ok(table.rows(page.iter().map(|it| topic_row(visit, it.0, &it.1, prices))))
}

fn topic_row(visit: &Visit<'_>, topic: &TopicZones, bill: &Bill, prices: Prices) -> Vec<Cell> {
    let name = topic.topic.as_str();
    let sees_configs = visit.may(Operation::DescribeConfigs, ResourceType::Topic, name);
    let racks = if topic.leader_racks.is_empty() {
        "any".to_owned()
    } else {
        list(&topic.leader_racks)
    };
    let [replication, producers, consumers] = bill.0;
    vec![
        Cell::link(name, topic_url(name)),
        Cell::optional(sees_configs.then_some(&topic.replication_path)),
        Cell::optional(sees_configs.then_some(racks)),
        replication.rate(),
        producers.rate(),
        consumers.rate(),
        bill.total().cost(prices),
    ]
}

/// Adds up the rates of each key over the brokers, and leaves out the zeros.
fn sums(
    reports: &[ZonesStatus],
    rates: fn(&RelayRates) -> &BTreeMap<String, f64>,
) -> BTreeMap<&str, f64> {
    let mut all = BTreeMap::<&str, f64>::new();
    for (key, value) in reports.iter().flat_map(|it| rates(&it.relay_rates)) {
        *all.entry(key.as_str()).or_default() += value;
    }
    all.retain(|_, sum| 0.0 < *sum);
    all
}

fn request_table(reports: &[ZonesStatus]) -> Table {
    let mut requests = sums(reports, |it| &it.requests);
    let failed = sums(reports, |it| &it.failed_requests);
    for operation in failed.keys() {
        requests.entry(*operation).or_default();
    }
    let rows = requests.into_iter().map(|(operation, sum)| {
        vec![
            Cell::text(operation.to_uppercase()),
            Cell::text(rate(sum)),
            Cell::text(rate(failed.get(operation).copied().unwrap_or(0.0))),
            Cell::text(amount(requests_usd(operation, sum), "USD")),
        ]
    });
    let advice = if reports.iter().any(|it| it.relay.url.is_some()) {
        "There were no recent requests. Only topics with replication.path=bucket use the relay."
    } else {
        "The relay has no bucket. Set tier.relay.url on all brokers to replicate through one."
    };
    let columns = ["Operation", "#Requests", "#Failed", "#Cost per month"];
    Table::new("Requests of the relay to the store", &columns)
        .when_empty(advice)
        .rows(rows)
}

fn direct_table(reports: &[ZonesStatus]) -> Table {
    let reasons = sums(reports, |it| &it.direct_bytes).into_iter();
    let rows = reasons.map(|(reason, sum)| {
        let (tone, meaning) = explain(reason);
        vec![
            Cell::badge(tone, reason),
            Cell::text(meaning),
            Cell::text(bytes(sum) + "/s"),
        ]
    });
    let columns = ["Reason", "Meaning", "#Sent directly"];
    Table::new("Direct replication of relayed topics", &columns).rows(rows)
}

fn explain(reason: &str) -> (Tone, &'static str) {
    use Tone::{Neutral, Warning};
    match reason {
        "low_traffic" => (Neutral, "Uploads would cost more than the traffic."),
        "catching_up" => (Neutral, "A follower is catching up."),
        "hand_over" => (Neutral, "The leadership is about to move."),
        "upload" => (Warning, "Uploads fail or are late."),
        "download" => (Warning, "A follower cannot download the records."),
        "backlog" => (Warning, "A producer needs larger batches for this latency."),
        "deletion" => (Warning, "The leader cannot delete its objects."),
        "no_bucket" => (Warning, "A broker lacks tier.relay.url or tier.url."),
        "no_rack" => (Warning, "A broker lacks broker.rack."),
        _ => (Neutral, "The console of a newer broker has the meaning."),
    }
}

fn broker_table(reports: &[ZonesStatus]) -> Table {
    let rows = reports.iter().map(|report| {
        let state = match (&report.relay.problem, &report.relay.url) {
            _ if falls_back(report) => Cell::badge(Tone::Warning, "Falls back"),
            (Some(_), _) => Cell::badge(Tone::Warning, "Has a problem"),
            (None, None) => Cell::badge(Tone::Neutral, "No bucket"),
            _ if 0.0 < report.relay_rates.uploaded_bytes + report.relay_rates.downloaded_bytes => {
                Cell::badge(Tone::Good, "In use")
            }
            _ => Cell::badge(Tone::Neutral, "Idle"),
        };
        let bill = bill_of(std::slice::from_ref(report));
        vec![
            Cell::text(format!("Broker {}", report.node_id)),
            Cell::optional(report.rack.as_ref()),
            state.notes(report.relay.url.as_deref()),
            bill.map_or_else(|| Cell::text("unknown"), |it| it.total().rate()),
            Cell::text(bytes(report.relay_rates.uploaded_bytes) + "/s"),
            Cell::text(bytes(report.relay_rates.downloaded_bytes) + "/s"),
            Cell::count(Some(report.relay.objects)),
        ]
    });
    let columns = [
        "Broker",
        "Rack",
        "Relay",
        "#Between zones",
        "#Uploads",
        "#Downloads",
        "#Objects",
    ];
    Table::new(plural(reports.len(), "broker"), &columns).rows(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(table: &Table) -> Vec<&str> {
        table.rows.iter().flatten().map(|it| &*it.text).collect()
    }

    #[test]
    fn a_silent_broker_is_named_and_nothing_is_claimed_about_it() {
        let silent = Silent::from([(2, "broker 2 does not answer".to_owned())]);
        let mut report = ZonesStatus::default();
        report.relay.problem = Some("This broker has no rack.".to_owned());
        let found = findings(&[report], &silent);
        let titles: Vec<_> = found.into_iter().map(|it| it.title).collect();
        let expected = [
            "Broker 0 reports a problem of the relay",
            "The figures lack broker 2",
            "No rack is set on broker 0",
        ];
        assert_eq!(titles, expected);
    }

    #[test]
    fn a_fallback_a_slow_producer_and_a_useless_relay_are_named() {
        let report = serde_json::json!({
            "relay": {
                "url": "az://b",
                "problem": "late",
                "problems": [{ "falls_back": true }],
                "saturated_producers": [{ "client_id": "shop", "setting": "linger.ms" }],
                "uses_backup_bucket": true,
            },
            "relay_rates": { "downloaded_bytes": 1e8 },
        });
        let found = relay_findings(&[serde_json::from_value(report).unwrap()]);
        let titles: Vec<_> = found.iter().map(|it| &*it.title).collect();
        assert_eq!(titles[0], "Broker 0 falls back to direct replication");
        assert_eq!(found[1].details, ["Client “shop”: raise linger.ms."]);
        let expected = [
            "The relay saves nothing",
            "The relay has no bucket of its own",
        ];
        assert_eq!(titles[2..], expected);
    }

    #[test]
    fn the_relay_is_added_up_over_the_brokers() {
        let mut report = ZonesStatus::default();
        let rates = &mut report.relay_rates;
        rates.requests.insert("put".to_owned(), 2.0);
        rates.failed_requests.insert("put".to_owned(), 0.5);
        rates.direct_bytes.insert("upload".to_owned(), 1e6);
        rates.direct_bytes.insert("hand_over".to_owned(), 0.0);
        let reports = [report.clone(), report];
        let requests = ["PUT", "4/s", "1/s", "52 USD"];
        assert_eq!(texts(&request_table(&reports)), requests);
        let direct = ["upload", "Uploads fail or are late.", "2 MB/s"];
        assert_eq!(texts(&direct_table(&reports)), direct);
    }
}
