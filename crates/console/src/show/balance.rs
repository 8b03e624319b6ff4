//! The preview of a rebalance: each broker before and after, and the amount to copy.

use std::collections::BTreeMap;

use odradek_placement::{
    load::{Change, Usage},
    moves::Move,
};

use super::{
    form::Field,
    table::{Cell, Table},
    units::{bytes, count, plural},
};

pub(crate) fn goal_field() -> Field {
    let goals = [
        ("load", "Disk use and traffic"),
        ("disk", "Disk use"),
        ("traffic", "Traffic"),
        ("count", "Replica and leader counts"),
    ];
    Field::choice("by", "Balance by", goals)
}

pub(crate) fn summary(moves: &[Move<'_>]) -> String {
    let partitions = plural(moves.len(), "partition");
    match moves.iter().map(Move::copied_bytes).sum::<u64>() {
        _ if moves.is_empty() => "The plan moves nothing".to_owned(),
        0 => format!("The plan changes {partitions}, and copies nothing"),
        copied => format!(
            "The plan changes {partitions}, and copies {}",
            bytes(copied as f64)
        ),
    }
}

/// `leading` has the number of partitions that each broker leads now.
pub(crate) fn brokers(changes: &[Change], leading: &BTreeMap<i32, usize>) -> Table {
    let row = |change: &Change| {
        let cell = |show: fn(Usage) -> Option<String>| match [change.before, change.after].map(show)
        {
            [before, after] if before == after => Cell::optional(before),
            both => Cell::text(both.map(|it| Cell::optional(it).text).join(" → ")),
        };
        vec![
            Cell::text(change.id),
            cell(|it| Some(count(it.replicas))),
            Cell::count(leading.get(&change.id)),
            cell(|it| Some(count(it.leaders))),
            cell(|it| Some(bytes(it.bytes? as f64))),
            cell(|it| Some(format!("{} %", it.disk_percent?))),
            cell(|it| Some(bytes(it.traffic? as f64))),
        ]
    };
    let columns = [
        "Broker",
        "#Replicas",
        "#Leaders",
        "#Preferred leaders",
        "#Data",
        "#Disk",
        "#Traffic per second",
    ];
    Table {
        footer: "Traffic is in and out, with replication. A dash means not measured.".into(),
        ..Table::new("Before and after", &columns).rows(changes.iter().map(row))
    }
}
