//! Keeps the cheapest window for each request and each kind of cost, and compares it with the
//! budget.

use std::{collections::BTreeMap, fmt};

use crate::client::{Api, Case};

/// The counts of one kind, by the name of the call.
type Named = BTreeMap<String, usize>;

/// The cost of one window, by kind. The kinds are rows of the budget.
pub(crate) struct Counts(BTreeMap<&'static str, Named>);

impl Counts {
    /// No cost of any of these kinds.
    pub(crate) fn of(kinds: &[&'static str]) -> Self {
        Self(kinds.iter().map(|kind| (*kind, Named::new())).collect())
    }

    pub(crate) fn add(&mut self, kind: &str, name: &str, count: usize) {
        let named = self.0.get_mut(kind).unwrap();
        *named.entry(name.to_owned()).or_default() += count;
    }

    /// A count that misses calls would pass any budget.
    pub(crate) fn assert_each_request_has(&self, kind: &str, case: Case) {
        assert!(
            0 < per_request(&self.0[kind], case),
            "no {kind} in {:?}",
            self.0
        );
    }
}

fn total(named: &Named) -> usize {
    named.values().sum()
}

/// Rounds to the nearest number. So a timer, or the last calls of the previous window, change
/// nothing, and one more call in each request adds one.
fn per_request(named: &Named, case: Case) -> usize {
    (total(named) + case.window_requests / 2) / case.window_requests
}

/// See the module's documentation.
pub(crate) struct BudgetCheck {
    case: Case,
    budget: BTreeMap<(Api, &'static str), usize>,
    cheapest: BTreeMap<(Api, &'static str), Named>,
}

impl BudgetCheck {
    /// `table` has a row for each case and kind, and a column for each request.
    pub(crate) fn new(table: &'static str, case: Case) -> Self {
        let mut budget = BTreeMap::new();
        for row in table.lines().filter(|row| row.starts_with(case.protocol)) {
            let mut cells = row.split_whitespace().skip(1);
            if cells.next().unwrap().parse() != Ok(case.request_partitions) {
                continue;
            }
            let kind = cells.next().unwrap_or_default();
            for (api, cell) in Api::ALL.into_iter().zip(cells) {
                budget.insert((api, kind), cell.parse().unwrap());
            }
        }
        let cheapest = BTreeMap::new();
        Self {
            case,
            budget,
            cheapest,
        }
    }

    pub(crate) fn add(&mut self, api: Api, window: Counts) {
        for (kind, named) in window.0 {
            let known = self.cheapest.get(&(api, kind));
            if known.is_none_or(|known| total(&named) < total(known)) {
                self.cheapest.insert((api, kind), named);
            }
        }
    }

    pub(crate) fn is_within_budget(&self) -> bool {
        let mut cheapest = self.cheapest.iter();
        cheapest.all(|(key, named)| per_request(named, self.case) <= self.budget[key])
    }
}

impl fmt::Display for BudgetCheck {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case {
            protocol,
            request_partitions,
            ..
        } = self.case;
        writeln!(
            out,
            "{protocol}, partitions in a request: {request_partitions}"
        )?;
        writeln!(out, "request      kind              count  budget")?;
        for (key @ (api, kind), named) in &self.cheapest {
            let count = per_request(named, self.case);
            let budget = self.budget[key];
            let mark = if budget < count { "OVER" } else { "" };
            let api = format!("{api:?}");
            write!(out, "{api:<12} {kind:<17} {count:>5} {budget:>7} {mark:<4}")?;
            for (name, count) in named {
                write!(
                    out,
                    " {name} {:.2}",
                    *count as f64 / self.case.window_requests as f64
                )?;
            }
            writeln!(out)?;
        }
        Ok(())
    }
}
