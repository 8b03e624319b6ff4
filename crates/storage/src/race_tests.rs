//! Reads and flushes during which the writer changes the log. The simulation has none, because it
//! runs each job of the disk pool in one step.
#![allow(clippy::unwrap_used)]

use std::{fmt, io, path::Path, sync::Arc};

use odradek_protocol::Offset;
use parking_lot::Mutex;

use crate::{
    log::Log,
    read::{Located, LogView, ReadRequest},
    test_support::{HookedDisk, Hooks, LogFixture, NOW_MS, fill_to, slice_of, small_segments},
};

/// The log end when a read begins. The log has three segments.
const END: i64 = 120;
const VALUE_BYTES: usize = 100;

type Change = Box<dyn FnOnce() + Send>;

/// A change, and the number of writes and segment reads that come before it.
#[derive(Default)]
struct Interruption(Mutex<Option<(usize, Change)>>);

impl fmt::Debug for Interruption {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Interruption")
    }
}

impl Hooks for Interruption {
    fn before_read(&self, path: &Path) {
        if path.extension().is_some_and(|it| it == "log") {
            self.step();
        }
    }

    fn take_space(&self) -> io::Result<()> {
        self.step();
        Ok(())
    }
}

impl Interruption {
    fn of(place: &mut LogFixture) -> Arc<Self> {
        let interruption = Arc::new(Self::default());
        let disk = Arc::clone(&place.disk);
        let hooks = Arc::clone(&interruption);
        place.disk = Arc::new(HookedDisk { disk, hooks });
        interruption
    }

    fn step(&self) {
        let planned = self.0.lock().take();
        match planned {
            Some((0, change)) => change(),
            Some((steps, change)) => *self.0.lock() = Some((steps - 1, change)),
            None => {}
        }
    }
}

/// Runs `read` once for each of its accesses to a segment file, with `change` just before that one.
fn at_each_step(change: fn(&mut Log), read: impl Fn(&LogView)) {
    for step in 0.. {
        let mut place = LogFixture::new(small_segments());
        let mut log = place.open();
        fill_to(&mut log, END, VALUE_BYTES);
        // After a restart, no position is in memory.
        log.close_clean(0).unwrap();
        let interruption = Interruption::of(&mut place);
        let mut log = place.open();
        let view = log.view().clone();
        *interruption.0.lock() = Some((step, Box::new(move || change(&mut log))));
        read(&view);
        if interruption.0.lock().take().is_some() {
            assert!(0 < step, "the read needed no file");
            return;
        }
    }
}

/// A few batches, enough for index entries, and enough for a new segment.
const APPENDS: [fn(&mut Log); 3] = [
    |log| fill_to(log, END + 1, VALUE_BYTES),
    |log| fill_to(log, END + 20, VALUE_BYTES),
    |log| fill_to(log, END + 80, VALUE_BYTES),
];

#[test]
fn a_slice_ends_at_its_upper_offset_although_the_log_grows() {
    for append in APPENDS {
        for upper_offset in [END - 1, END, i64::MAX] {
            let request = ReadRequest {
                offset: END - 2,
                upper_offset,
                max_bytes: u32::MAX,
                at_least_one: true,
            };
            at_each_step(append, |view| match view.locate_on_disk(&request) {
                Ok(Located::Slice(slice)) => {
                    assert_eq!(slice.end_offset, Some(upper_offset.min(END)));
                }
                other => panic!("{other:?}"),
            });
        }
    }
}

#[test]
fn a_verified_read_ends_at_its_upper_offset_although_the_log_grows() {
    for append in APPENDS {
        at_each_step(append, |view| {
            let chunk = view.read_verified(&(END - 2..END), usize::MAX).unwrap();
            assert_eq!(
                (chunk.batches.len(), chunk.next_offset, chunk.damaged),
                (2, END, None)
            );
        });
    }
}

#[test]
fn an_append_does_not_look_like_damage() {
    for append in APPENDS {
        at_each_step(append, |view| {
            assert_eq!(view.find_damage(&(END - 2..i64::MAX)).unwrap(), None);
            view.verify(&(END - 2..i64::MAX)).unwrap();
        });
    }
}

#[test]
fn a_slice_shows_that_other_batches_have_replaced_its_own() {
    let place = LogFixture::new(small_segments());
    let mut log = place.open();
    fill_to(&mut log, 20, VALUE_BYTES);
    let slices = [10, 11].map(|end| slice_of(log.view(), 5..end));
    for offset in [10, 15] {
        log.truncate_to(Offset(offset), NOW_MS).unwrap();
        fill_to(&mut log, 20, VALUE_BYTES);
    }
    assert_eq!(slices.map(|it| log.view().holds(&it)), [true, false]);
    assert!(log.view().holds(&slice_of(log.view(), 5..20)));
}

#[test]
fn a_flush_saves_no_snapshot_beyond_the_batches_that_it_has_synced() {
    let mut place = LogFixture::new(small_segments());
    let interruption = Interruption::of(&mut place);
    let mut log = place.open();
    fill_to(&mut log, 5, VALUE_BYTES);
    let flusher = log.flusher();
    let roll = move || {
        fill_to(&mut log, 6, VALUE_BYTES);
        log.roll(NOW_MS).unwrap();
    };
    *interruption.0.lock() = Some((0, Box::new(roll)));
    let has_snapshot = || place.file("00000000000000000006.snapshot").exists();
    assert_eq!((flusher.flush(NOW_MS).unwrap(), has_snapshot()), (5, false));
    assert_eq!((flusher.flush(NOW_MS).unwrap(), has_snapshot()), (6, true));
}
