//! Shows whether the log has changed under a slice, which may wait long for its socket.

use std::sync::Arc;

use crate::{positions::SegmentPositions, segment::Segment, segments::Segments};

/// A segment as it was when the lookup of a slice began.
#[derive(Debug, Clone)]
pub struct Origin {
    /// Unlike the segment, they keep no file open.
    positions: Arc<SegmentPositions>,
    base_offset: i64,
    pub(crate) cuts: usize,
}

impl Origin {
    pub(crate) fn of(segment: &Segment) -> Self {
        Self {
            positions: Arc::clone(&segment.positions),
            base_offset: segment.base_offset(),
            cuts: segment.positions.cuts(),
        }
    }

    /// Whether a truncation has since removed bytes below `end`. Other batches may be in their
    /// place, so ask after reading them.
    pub fn was_cut_below(&self, end: u64) -> bool {
        self.positions
            .lowest_cut_since(self.cuts)
            .is_some_and(|it| u64::from(it) < end)
    }

    /// Calls `send`, unless [bytes below `end` were cut](Self::was_cut_below). A truncation waits
    /// for that call, because sent bytes cannot be taken back.
    pub fn send_unless_cut<T>(&self, end: u64, send: impl FnOnce() -> T) -> Option<T> {
        // This does not queue behind a truncation, which may wait for a send from a slow disk.
        let _sending = self.positions.sending.read();
        (!self.was_cut_below(end)).then(send)
    }

    pub(crate) fn is_in(&self, segments: &Segments) -> bool {
        let segment = segments
            .index_of(self.base_offset)
            .and_then(|it| segments.get(it));
        segment.is_some_and(|it| Arc::ptr_eq(&it.positions, &self.positions))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::{io::Read, os::unix::net::UnixStream, thread};

    use odradek_protocol::Offset;
    use rustix::fs::{FsWord, sendfile, statfs};

    use crate::{
        config::LogConfig,
        test_support::{LogFixture, NOW_MS, assert_filled, bytes_of, fill_to, slice_of},
    };

    /// Its pages are the only copy, so none can be detached.
    const TMPFS: FsWord = 0x0102_1994;

    #[test]
    fn a_truncation_does_not_change_the_bytes_that_wait_in_a_socket() {
        for cut in [1, 20, 39] {
            let place = LogFixture::new(LogConfig::default());
            let mut log = place.open();
            fill_to(&mut log, 40, 500);
            let slice = slice_of(log.view(), 0..40);
            let expected = bytes_of(&slice);
            let (socket, mut peer) = UnixStream::pair().unwrap();
            let file = slice.file.fd().unwrap();
            let sent = sendfile(socket, file, Some(&mut 0), expected.len());
            assert_eq!(sent, Ok(expected.len()));

            log.truncate_to(Offset(cut), NOW_MS).unwrap();
            fill_to(&mut log, 50, 10);
            assert_filled(log.view(), 0, 50);
            let mut received = Vec::new();
            peer.read_to_end(&mut received).unwrap();
            let is_in_memory = statfs(place.dir()).unwrap().f_type == TMPFS;
            assert!(received == expected || is_in_memory, "cut at {cut}");
        }
    }

    #[test]
    fn a_truncation_waits_for_a_send_that_has_begun_and_refuses_later_ones() {
        let place = LogFixture::new(LogConfig::default());
        let mut log = place.open();
        fill_to(&mut log, 4, 10);
        let slice = slice_of(log.view(), 0..4);
        let expected = bytes_of(&slice);
        let origin = slice.origin.as_ref().unwrap();
        let end = u64::from(slice.len);
        let sent = thread::scope(|scope| {
            origin.send_unless_cut(end, || {
                let cut = scope.spawn(|| log.truncate_to(Offset(1), NOW_MS).unwrap());
                while !origin.was_cut_below(end) && !cut.is_finished() {
                    thread::yield_now();
                }
                assert_eq!(origin.send_unless_cut(end, || ()), None);
                assert!(!cut.is_finished());
                bytes_of(&slice)
            })
        });
        assert_eq!(sent, Some(expected));
    }
}
