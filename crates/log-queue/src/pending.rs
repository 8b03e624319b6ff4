//! The lines that wait for the writer, and the count of those that found no room. Pure.

use std::{collections::VecDeque, mem};

const BYTES_MAX: usize = 2 << 20;

/// Errors are kept in preference to other lines, up to this number.
const KEPT_ERRORS_MAX: usize = 100;

#[derive(Debug)]
struct Line {
    text: Vec<u8>,
    is_error: bool,
}

#[derive(Debug)]
pub(crate) struct PendingLines {
    lines: VecDeque<Line>,
    bytes: usize,
    is_writing: bool,
    dropped: u64,
    /// The dropped lines that the log has not mentioned yet.
    gap: u64,
}

impl PendingLines {
    pub(crate) const fn new() -> Self {
        Self {
            lines: VecDeque::new(),
            bytes: 0,
            is_writing: false,
            dropped: 0,
            gap: 0,
        }
    }

    pub(crate) fn push(&mut self, text: Vec<u8>, is_error: bool) {
        self.bytes += text.len();
        while BYTES_MAX < self.bytes {
            let mut oldest = self.lines.iter().take(KEPT_ERRORS_MAX);
            let place = oldest.position(|it| !it.is_error).unwrap_or(0);
            let Some(line) = self.lines.remove(place) else {
                break;
            };
            self.bytes -= line.text.len();
            self.count_dropped();
        }
        self.lines.push_back(Line { text, is_error });
    }

    /// Takes the next line. Call [`finish`](Self::finish) after its write.
    pub(crate) fn begin(&mut self) -> Option<Vec<u8>> {
        let line = self.lines.pop_front()?;
        self.bytes -= line.text.len();
        self.is_writing = true;
        Some(line.text)
    }

    pub(crate) const fn finish(&mut self, is_written: bool) {
        self.is_writing = false;
        if !is_written {
            self.count_dropped();
        }
    }

    /// The lines that were dropped since the last report. It is 0 until a report would find room.
    pub(crate) fn take_gap(&mut self) -> u64 {
        if BYTES_MAX / 2 < self.bytes {
            return 0;
        }
        mem::take(&mut self.gap)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.lines.is_empty() && !self.is_writing
    }

    pub(crate) const fn dropped(&self) -> u64 {
        self.dropped
    }

    const fn count_dropped(&mut self) {
        self.dropped += 1;
        self.gap += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_keeps_a_panic_and_the_last_lines_and_is_counted_once() {
        let mut pending = PendingLines::new();
        pending.push(b"panic".to_vec(), true);
        for _ in 0..10_000 {
            pending.push(vec![b'x'; 1000], false);
        }
        pending.push(b"stopped".to_vec(), false);
        let mut lines = Vec::new();
        let mut gaps = Vec::new();
        while let Some(line) = pending.begin() {
            lines.push(line);
            gaps.push(pending.take_gap());
            assert!(!pending.is_idle());
            pending.finish(true);
        }
        assert_eq!(lines[0], b"panic");
        assert_eq!(lines[lines.len() - 1], b"stopped");
        assert!(lines.concat().len() <= BYTES_MAX && pending.is_idle());
        gaps.retain(|it| 0 < *it);
        assert_eq!(gaps, [10_002 - lines.len() as u64]);
        assert_eq!(gaps, [pending.dropped()]);
    }
}
