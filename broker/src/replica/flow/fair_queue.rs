//! Shares bytes among writers by weight (start-time fair queuing). Pure.
//!
//! Each write gets a place on one scale: behind the last write of its writer, and never behind the
//! *level* up to which all writers are served. Served bytes raise the level. So a writer that wants
//! less than its share is always at the level, and the others divide the rest.

use std::collections::{BTreeMap, BTreeSet};

use super::writer::Writer;

/// See the module's documentation. Places count the bytes of a writer, divided by its weight.
#[derive(Debug, Default)]
pub(super) struct FairQueue {
    level: f64,
    /// Where the last write ends, for each writer that is ahead of the level.
    ends: BTreeMap<Writer, u64>,
    /// The same, in the order of the ends.
    by_end: BTreeSet<(u64, Writer)>,
    /// The sum of their weights.
    weights: u64,
}

impl FairQueue {
    /// Adds a write, and returns its place.
    pub(super) fn push(&mut self, writer: Writer, bytes: u64) -> u64 {
        let place = if let Some(&end) = self.ends.get(&writer) {
            self.by_end.remove(&(end, writer));
            end
        } else {
            self.weights += writer.weight();
            self.level as u64
        };
        let end = place + bytes.div_ceil(writer.weight());
        self.ends.insert(writer, end);
        self.by_end.insert((end, writer));
        place
    }

    /// Shares out `bytes`. Bytes that nobody wants are not saved.
    pub(super) fn serve(&mut self, mut bytes: f64) {
        while let Some(&(end, writer)) = self.by_end.first() {
            let needed = self.bytes_until(end);
            if bytes < needed {
                self.level += bytes / self.weights as f64;
                return;
            }
            bytes -= needed;
            self.level = self.level.max(end as f64);
            self.by_end.pop_first();
            self.ends.remove(&writer);
            self.weights -= writer.weight();
        }
    }

    /// The bytes to serve until the level is at `place`, if the same writers keep writing.
    pub(super) fn bytes_until(&self, place: u64) -> f64 {
        (place as f64 - self.level).max(0.0) * self.weights as f64
    }
}
