//! The topics and the clients with the most traffic, added up over the brokers.
//!
//! **Invariant:** a topic needs Describe on it. Clients need DescribeConfigs on the cluster, the
//! right with which Kafka shows the users and client ids of quotas.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use odradek_admin_api::Figure;
use odradek_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};

use crate::{
    broker::Document,
    documents::{Rates, Traffic},
    show::{
        table::{Cell, Table},
        text::list,
        units::{bytes, rate},
    },
    visit::Visit,
    web::params::topic_url,
};

const ROWS_MAX: usize = 10;

/// The tables that have rows for this person.
pub(super) async fn tables(visit: &Visit<'_>, brokers: Vec<i32>) -> Vec<Table> {
    let ask = |id: &i32| visit.document::<Traffic>(Document::Traffic(*id));
    let answers = join_all(brokers.iter().map(ask)).await;
    let silent = brokers.iter().zip(&answers).filter(|it| it.1.is_err());
    let gap = match list(silent.map(|it| it.0)).as_str() {
        "" => String::new(),
        ids => format!(" The traffic of broker {ids} is missing."),
    };

    let topics = busiest(answers.iter().flatten().flat_map(|it| &it.topics));
    let topics = topics.filter(|(name, _)| visit.sees_topic(name));
    let topics = topics.map(|(name, sums)| (Cell::link(name, topic_url(name)), sums));
    let mut tables = vec![table("Busiest topics", "Topic", topics, !gap.is_empty())];
    if visit.may(
        Operation::DescribeConfigs,
        ResourceType::Cluster,
        CLUSTER_NAME,
    ) {
        let clients = busiest(answers.iter().flatten().flat_map(|it| &it.clients));
        let clients = clients.map(|(client, sums)| {
            let id = Cell::optional(Some(&client.id).filter(|it| !it.is_empty()));
            (id.notes([format!("User:{}", client.user)]), sums)
        });
        tables.push(table(
            "Busiest clients",
            "Client ID",
            clients,
            !gap.is_empty(),
        ));
    }
    tables.retain(|it| !it.rows.is_empty());
    for table in &mut tables {
        table.footer = format!("Averages of the last 30 to 60 s, without replication.{gap}");
    }
    tables
}

/// Rates per second, over all brokers.
#[derive(Debug, Default)]
struct Sums {
    bytes_in: f64,
    bytes_out: f64,
    messages_in: f64,
}

/// Adds up the rates of each key. The most bytes come first.
fn busiest<'a, K: Ord + 'a>(
    rates: impl Iterator<Item = &'a Rates<K>>,
) -> impl Iterator<Item = (&'a K, Sums)> {
    let mut all = BTreeMap::<_, Sums>::new();
    for rates in rates {
        let sums = all.entry(&rates.key).or_default();
        sums.bytes_in += rates.bytes_in;
        sums.bytes_out += rates.bytes_out;
        sums.messages_in += rates.messages_in;
    }
    let mut all = Vec::from_iter(all);
    let total = |it: &Sums| it.bytes_in + it.bytes_out;
    all.sort_by(|(_, one), (_, other)| total(other).total_cmp(&total(one)));
    all.into_iter()
}

fn table(
    title: &str,
    column: &'static str,
    rows: impl Iterator<Item = (Cell, Sums)>,
    lacks_broker: bool,
) -> Table {
    let figure = |sum| Figure::Known(sum).at_least_if(lacks_broker);
    let per_second = |sum| Cell::text(figure(sum).shown(|it| bytes(it) + "/s"));
    let rows = rows.take(ROWS_MAX).map(|(name, sums)| {
        vec![
            name,
            per_second(sums.bytes_in),
            per_second(sums.bytes_out),
            Cell::text(figure(sums.messages_in).shown(rate)),
        ]
    });
    Table::new(title, &[column, "#Bytes in", "#Bytes out", "#Records in"]).rows(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_that_is_spread_over_brokers_is_ranked_by_its_sum() {
        let rates = [("one", 5e3, 0.0), ("two", 2e3, 1e3), ("two", 2e3, 1e3)];
        let rates = rates.map(|(key, bytes_in, bytes_out)| Rates {
            key,
            bytes_in,
            bytes_out,
            messages_in: 600.2,
        });
        let rows = busiest(rates.iter()).map(|(name, sums)| (Cell::text(name), sums));
        let table = table("", "", rows, false);
        let first: Vec<_> = table.rows[0].iter().map(|it| &it.text).collect();
        assert_eq!(first, ["two", "4 kB/s", "2 kB/s", "1,200/s"]);
    }
}
