//! Describes a plan for people: the partitions that move, each broker's load before and after, the
//! bytes to copy and the estimated time. Pure.

use std::{collections::BTreeMap, time::Duration};

use odradek_placement::{
    load::{Change, Usage},
    moves::Move,
};

use crate::{
    table::{Column, Table},
    tools::joined,
    words::size,
};

/// The assumed copy rate of a broker without a throttle, in bytes per second: an ordinary disk
/// under load.
const USUAL_RATE: u64 = 50_000_000;

/// The name of a column, and its text for a broker if the figure is known.
type Figure = (&'static str, fn(Usage) -> Option<String>);

/// A plan by count shows only the first three.
const FIGURES: [Figure; 5] = [
    ("REPLICAS", |it| Some(it.replicas.to_string())),
    ("LEADERS", |it| Some(it.leaders.to_string())),
    ("DATA", |it| it.bytes.map(size)),
    ("DISK", |it| Some(format!("{}%", it.disk_percent?))),
    ("TRAFFIC", |it| Some(size(it.traffic?) + "/s")),
];

/// The partitions that move.
pub(super) fn moves(moves: &[Move<'_>]) -> Table {
    let mut table = Table::new(vec![
        Column::growing("PARTITION", 0),
        Column::growing("NOW", 0),
        Column::growing("THEN", 0),
        Column::fixed("COPIED", 0),
    ]);
    for it in moves {
        table.push(vec![
            format!("{}-{}", it.topic, it.index),
            joined(&it.from),
            joined(&it.to),
            size(it.copied_bytes()),
        ]);
    }
    table
}

/// The load of each broker before and after the reassignments.
pub(super) fn brokers(changes: &[Change], is_by_load: bool) -> Table {
    let last = if is_by_load { FIGURES.len() - 1 } else { 2 };
    let mut columns = vec![Column::growing("BROKER", 0)];
    columns.extend(FIGURES[..last].iter().map(|it| Column::growing(it.0, 0)));
    columns.push(Column::fixed(FIGURES[last].0, 0));
    let mut table = Table::new(columns);
    for it in changes {
        let mut row = vec![it.id.to_string()];
        for (_, show) in &FIGURES[..=last] {
            let text = |usage| show(usage).unwrap_or_else(|| "unknown".to_owned());
            row.push(change(&text(it.before), &text(it.after)));
        }
        table.push(row);
    }
    table
}

fn change(before: &str, after: &str) -> String {
    if before == after {
        before.to_owned()
    } else {
        format!("{before} -> {after}")
    }
}

/// The amount of data that moves, and the estimated time at the rate `throttle`.
pub(super) fn summary(moves: &[Move<'_>], throttle: Option<u64>) -> String {
    let copied: u64 = moves.iter().map(Move::copied_bytes).sum();
    let partitions = match moves.len() {
        1 => "1 partition changes".to_owned(),
        count => format!("{count} partitions change"),
    };
    if copied == 0 {
        return format!("{partitions}, and nothing has to be copied");
    }
    let mut received = BTreeMap::<i32, u64>::new();
    for it in moves {
        for broker in it.new_brokers() {
            *received.entry(*broker).or_default() += it.bytes;
        }
    }
    // Brokers copy in parallel, so the one that receives the most finishes last.
    let most = received.values().max().copied().unwrap_or(0);
    let rate = throttle.unwrap_or(USUAL_RATE).max(1);
    format!(
        "{partitions}, and {} are copied: about {} at {} per second per broker",
        size(copied),
        time(Duration::from_secs(most / rate)),
        size(rate)
    )
}

fn time(time: Duration) -> String {
    match time.as_secs() {
        0 => "a second".to_owned(),
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{} h", seconds.div_ceil(3600)),
    }
}

#[cfg(test)]
mod tests {
    use odradek_placement::load::{Broker, Cluster, Partition};

    use super::*;

    fn moved(index: i32, from: &[i32], to: &[i32], bytes: u64) -> Move<'static> {
        Move {
            topic: "t",
            index,
            from: from.to_vec(),
            to: to.to_vec(),
            bytes,
        }
    }

    #[test]
    fn the_broker_that_copies_most_decides_how_long_it_takes() {
        let moves = [
            moved(0, &[1], &[2], 3_000_000),
            moved(1, &[1], &[3], 60_000_000),
            moved(2, &[1], &[3], 60_000_000),
        ];
        let expected = "3 partitions change, and 123.0 MB are copied: about 2 min at 1.0 MB per \
                        second per broker";
        assert_eq!(summary(&moves, Some(1_000_000)), expected);
        let swapped = [moved(0, &[1, 2], &[2, 1], 7)];
        let expected = "1 partition changes, and nothing has to be copied";
        assert_eq!(summary(&swapped, None), expected);
    }

    #[test]
    fn each_broker_is_shown_before_and_after() {
        let broker = |id| Broker {
            id,
            ..Broker::default()
        };
        let partition = |index| Partition {
            topic: "t".into(),
            index,
            replicas: vec![1],
            bytes: Some(1500),
            ..Partition::default()
        };
        let cluster = Cluster {
            brokers: [1, 2].map(broker).into(),
            partitions: [0, 1].map(partition).into(),
        };
        let changes = cluster.preview(&[moved(1, &[1], &[2], 1500)]);
        assert!(brokers(&changes, true).lines(false)[2].ends_with("unknown 0 B/s -> unknown"));
        let table = brokers(&changes, false);
        let expected = [
            "BROKER REPLICAS LEADERS DATA",
            "1      2 -> 1   2 -> 1  3.0 kB -> 1.5 kB",
            "2      0 -> 1   0 -> 1  0 B -> 1.5 kB",
        ];
        assert_eq!(table.lines(false), expected);
    }

    #[test]
    fn sizes_and_times_have_the_unit_that_people_would_choose() {
        for (bytes, text) in [
            (999, "999 B"),
            (1000, "1.0 kB"),
            (999_960, "1.0 MB"),
            (3_660_000_000, "3.7 GB"),
        ] {
            assert_eq!(size(bytes), text);
        }
        for (seconds, text) in [
            (0, "a second"),
            (119, "119 s"),
            (150, "3 min"),
            (7200, "2 h"),
        ] {
            assert_eq!(time(Duration::from_secs(seconds)), text);
        }
    }
}
