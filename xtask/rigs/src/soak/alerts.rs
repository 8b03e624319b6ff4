//! The conditions of the chart's alerts, without the time for which each must hold. No I/O.
//!
//! Only the alerts that compare a gauge with zero are known here. The others need Prometheus.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use regex::Regex;

pub(super) const FILE: &str = "charts/odradek-operator/alerts.yaml";

/// The alert for a broker whose metrics cannot be read.
const NODE_DOWN: &str = "OdradekNodeDown";

#[derive(Debug)]
pub(super) struct Alerts(Vec<Condition>);

#[derive(Debug)]
struct Condition {
    alert: String,
    metric: String,
    /// Otherwise it looks at the highest value in the cluster.
    is_for_each_broker: bool,
    fires_at_zero: bool,
}

impl Alerts {
    pub(super) fn parse(rules: &str) -> anyhow::Result<Self> {
        let rule = Regex::new(r"alert: (\w+)\s+expr: (.*)")?;
        let simple = r#"^max by \((.*?)\) \((\w+)\{container="broker"\}\) (>|==) 0( unless .*)?$"#;
        let simple = Regex::new(simple)?;
        let mut conditions = Vec::new();
        for rule in rule.captures_iter(rules) {
            let expression = rule.get(2).context("find the expression")?.as_str();
            for part in expression
                .split(" or ")
                .filter_map(|it| simple.captures(it))
            {
                conditions.push(Condition {
                    alert: rule[1].to_owned(),
                    metric: part[2].to_owned(),
                    is_for_each_broker: part[1].contains("pod"),
                    fires_at_zero: &part[3] == "==",
                });
            }
        }
        ensure!(!conditions.is_empty(), "{FILE} has no alert that is known");
        Ok(Self(conditions))
    }

    /// The alerts whose conditions hold in a cluster. `pages` has the metrics of each broker.
    pub(super) fn firing(&self, pages: &[Option<String>]) -> BTreeSet<String> {
        let brokers: Vec<_> = pages.iter().flatten().map(|it| highest(it)).collect();
        let mut firing = BTreeSet::new();
        firing.extend(pages.contains(&None).then(|| NODE_DOWN.to_owned()));
        for condition in &self.0 {
            let values = brokers.iter().filter_map(|it| it.get(&*condition.metric));
            let mut values: Vec<_> = values.copied().collect();
            if !condition.is_for_each_broker {
                values = values.into_iter().reduce(f64::max).into_iter().collect();
            }
            if values
                .iter()
                .any(|it| (*it <= 0.0) == condition.fires_at_zero)
            {
                firing.insert(condition.alert.clone());
            }
        }
        firing
    }
}

/// The highest value of each metric of a page, whatever its labels.
pub(super) fn highest(page: &str) -> BTreeMap<&str, f64> {
    let mut values = BTreeMap::new();
    for line in page.lines().filter(|line| !line.starts_with('#')) {
        let name = line.split(['{', ' ']).next().unwrap_or_default();
        if let Some(Ok(value)) = line.rsplit(' ').next().map(str::parse::<f64>) {
            let highest = values.entry(name).or_insert(value);
            *highest = value.max(*highest);
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workspace;

    #[test]
    fn the_alerts_of_the_chart_fire_for_a_broker_or_for_the_cluster() -> anyhow::Result<()> {
        let alerts = Alerts::parse(&workspace::read(FILE)?)?;
        let page = |controllers, stalled| {
            Some(format!(
                "kafka_controller_kafkacontroller_activecontrollercount {controllers}\n\
                 odradek_requests_stalled{{api=\"a b\"}} {stalled}\n"
            ))
        };
        let firing = |pages: &[_]| Vec::from_iter(alerts.firing(pages));
        assert_eq!(firing(&[page(1, 0), page(0, 0)]), [""; 0]);
        assert_eq!(
            firing(&[page(1, 0), page(0, 2)]),
            ["OdradekRequestsStalled"]
        );
        let expected = ["OdradekNoActiveController", NODE_DOWN];
        assert_eq!(firing(&[None, page(0, 0)]), expected);
        Ok(())
    }
}
