//! Adds up the traffic between zones, and projects its cost for a month. Pure.
//!
//! **Invariant:** traffic with an unknown rack is never shown as zero, and never has a price.

use odradek_admin_api::zones::{CauseRates, RackRates};

use crate::show::{
    table::Cell,
    units::{bytes, count},
};

const MONTH_SECONDS: f64 = 30.0 * 86_400.0;

/// The list prices of 2026 for traffic between zones. Requests cost about the same in all clouds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Prices {
    cloud: &'static str,
    /// Both sides together.
    usd_per_gb: f64,
}

impl Prices {
    /// The prices of the cloud that has the relay's bucket. Without one, those of AWS.
    pub(super) fn of(url: Option<&str>) -> Self {
        let scheme = url.and_then(|it| it.split_once(':'));
        let (cloud, usd_per_gb) = match scheme.map(|it| it.0.to_ascii_lowercase()).as_deref() {
            Some("gs") => ("Google Cloud", 0.01),
            Some("az") => ("Azure", 0.0),
            _ => ("AWS", 0.02),
        };
        Self { cloud, usd_per_gb }
    }

    /// The monthly cost of this rate between zones.
    pub(super) fn traffic_usd(self, bytes_per_second: f64) -> f64 {
        bytes_per_second * MONTH_SECONDS / 1e9 * self.usd_per_gb
    }

    pub(super) fn note(self) -> String {
        let Self { cloud, usd_per_gb } = self;
        format!(
            "Rates are averages of the last 30 to 60 s, and a month is 30 days at these rates. \
             Costs are estimates at {cloud}'s list prices of 2026: {usd_per_gb} USD per GB between \
             zones, 0.005 USD per 1,000 PUT or LIST requests, and 0.0004 USD per 1,000 GET \
             requests. Your prices may differ."
        )
    }
}

/// Bytes per second.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Flow {
    pub(super) crossing: f64,
    pub(super) unknown: f64,
}

impl Flow {
    fn month_gb(self) -> f64 {
        self.crossing * MONTH_SECONDS / 1e9
    }

    pub(super) fn rate(self) -> Cell {
        let note = || format!("{}/s with unknown rack", bytes(self.unknown));
        self.figure(&(bytes(self.crossing) + "/s"))
            .notes((0.0 < self.unknown).then(note))
    }

    pub(super) fn volume(self) -> Cell {
        self.figure(&amount(self.month_gb(), "GB"))
    }

    pub(super) fn cost(self, prices: Prices) -> Cell {
        self.figure(&amount(prices.traffic_usd(self.crossing), "USD"))
    }

    fn figure(self, text: &str) -> Cell {
        match (0.0 < self.crossing, 0.0 < self.unknown) {
            (_, false) => Cell::text(text),
            (true, true) => Cell::text(format!("≥ {text}")),
            (false, true) => Cell::text("unknown"),
        }
    }
}

/// The flows of replication, producers and consumers.
#[derive(Debug, Default)]
pub(super) struct Bill(pub(super) [Flow; 3]);

impl Bill {
    pub(super) fn include(&mut self, rates: &RackRates) {
        let each = |it: CauseRates| [it.replication, it.producer, it.consumer];
        for (index, flow) in self.0.iter_mut().enumerate() {
            flow.crossing += each(rates.cross_rack)[index];
            flow.unknown += each(rates.unknown_rack)[index];
        }
    }

    pub(super) fn total(&self) -> Flow {
        Flow {
            crossing: self.0.iter().map(|it| it.crossing).sum(),
            unknown: self.0.iter().map(|it| it.unknown).sum(),
        }
    }
}

/// The cost of a month of requests to the store. Deletions are free.
pub(super) fn requests_usd(operation: &str, per_second: f64) -> f64 {
    let usd_per_thousand = match operation {
        "put" | "list" => 0.005,
        "get" => 0.0004,
        _ => 0.0,
    };
    per_second * MONTH_SECONDS * usd_per_thousand / 1000.0
}

/// Only a small amount has decimals.
pub(super) fn amount(number: f64, unit: &str) -> String {
    if 0.0 < number && number < 10.0 {
        format!("{number:.2} {unit}")
    } else {
        format!("{} {unit}", count(number.round() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_add_up_and_an_unknown_rack_is_not_zero() {
        let mut bill = Bill::default();
        let mut rates = RackRates::default();
        rates.cross_rack.replication = 100e6;
        rates.unknown_rack.producer = 50e6;
        bill.include(&rates);
        bill.include(&rates);
        let costs = bill.0.map(|it| it.cost(Prices::of(None)).text);
        assert_eq!(costs, ["10,368 USD", "unknown", "0 USD"]);
        assert_eq!(bill.total().volume().text, "≥ 518,400 GB");
        assert_eq!(bill.total().rate().notes, ["100 MB/s with unknown rack"]);
    }

    #[test]
    fn traffic_has_the_price_of_the_buckets_cloud() {
        let cost = |url| amount(Prices::of(Some(url)).traffic_usd(200e6), "USD");
        let costs = ["s3://b", "gs://b", "az://b"].map(cost);
        assert_eq!(costs, ["10,368 USD", "5,184 USD", "0 USD"]);
    }

    #[test]
    fn each_operation_has_its_price() {
        let costs = ["put", "get", "delete"].map(|it| amount(requests_usd(it, 4.0), "USD"));
        assert_eq!(costs, ["52 USD", "4.15 USD", "0 USD"]);
    }
}
