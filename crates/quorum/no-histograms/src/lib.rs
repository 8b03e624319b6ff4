//! Discards openraft's internal statistics, which saves 27 MB of memory in each broker.
//!
//! openraft always fills some histograms. Only its feature `runtime-stats` can read them, and we do
//! not use this feature. Its histogram library builds 27 MB of tables at the first use. This crate
//! has the names that openraft calls, and stores nothing. With `runtime-stats`, openraft does not
//! compile against it. See docs/design/quorum.md#openraft.
#![forbid(unsafe_code)]

use std::{fmt, marker::PhantomData};

/// A histogram that is always empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Allocates nothing.
    pub fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards a value.
    pub fn record(&mut self, _value: u64) {}

    /// Discards several equal values.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Reports no samples.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The summary of an empty histogram. Every field is 0.
#[derive(Debug, Clone, Copy, Default)]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

/// A chart that is always empty.
#[derive(Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Allocates nothing.
    pub fn new() -> Self {
        Self
    }

    /// Discards a histogram.
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
