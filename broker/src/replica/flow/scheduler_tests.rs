//! The scheduler between writers and a disk, millisecond by millisecond.

use uuid::Uuid;

use super::*;
use crate::replica::flow::WriterKind::{self, CatchUp, Cleaner, Followers, Producers};

const MB: u64 = 1_000_000;
const FLUSH_BYTES: u64 = 1 << 30;

/// Writes `bytes` at a time, and at most once in `interval_ms`.
struct Load {
    writer: Writer,
    bytes: u64,
    interval_ms: u64,
    due_ms: u64,
    waiting: Option<(Turn, u64)>,
    written: u64,
    wait_ms_max: u64,
}

impl Load {
    fn new(topic: u128, kind: WriterKind, bytes: u64, interval_ms: u64) -> Self {
        let topic_id = Uuid::from_u128(topic);
        Self {
            writer: Writer { topic_id, kind },
            bytes,
            interval_ms,
            due_ms: 0,
            waiting: None,
            written: 0,
            wait_ms_max: 0,
        }
    }

    /// Up to 200 MB/s.
    fn heavy(topic: u128, kind: WriterKind) -> Self {
        Self::new(topic, kind, MB, 5)
    }

    /// 200 KB/s.
    fn light(topic: u128) -> Self {
        Self::new(topic, Producers, 1000, 5)
    }
}

struct Model {
    scheduler: Scheduler,
    began: Instant,
    now_ms: u64,
    loads: Vec<Load>,
    bytes_per_second: u64,
    /// Without writeback, only a flush writes.
    has_writeback: bool,
    /// Whether the answers wait until the disk has the bytes.
    is_synced: bool,
    in_flight: u64,
    /// The bytes of the running flush, its beginning, and the bytes that it has left to write.
    flush: Option<(u64, u64, u64)>,
    flush_ms_max: u64,
}

impl Model {
    fn new(bytes_per_second: u64, loads: impl IntoIterator<Item = Load>) -> Self {
        let began = Instant::now();
        Self {
            scheduler: Scheduler::new(FLUSH_BYTES, began),
            began,
            now_ms: 0,
            loads: loads.into_iter().collect(),
            bytes_per_second,
            has_writeback: true,
            is_synced: false,
            in_flight: 0,
            flush: None,
            flush_ms_max: 0,
        }
    }

    fn now(&self) -> Instant {
        self.began + Duration::from_millis(self.now_ms)
    }

    /// Returns the bytes a second of each load. The longest times count from the call.
    fn run(&mut self, seconds: u64) -> Vec<u64> {
        self.flush_ms_max = 0;
        for load in &mut self.loads {
            load.written = 0;
            load.wait_ms_max = 0;
        }
        for _ in 0..seconds * 1000 {
            self.now_ms += 1;
            self.append();
            self.write_back();
            self.flush();
        }
        self.loads.iter().map(|it| it.written / seconds).collect()
    }

    fn append(&mut self) {
        let now = self.now();
        for load in &mut self.loads {
            if load.waiting.is_none() && load.due_ms <= self.now_ms {
                let turn = self.scheduler.reserve(load.writer, load.bytes, now);
                load.waiting = Some((turn, self.now_ms));
                load.due_ms = self.now_ms + load.interval_ms;
            }
            let Some((turn, since_ms)) = load.waiting else {
                continue;
            };
            load.wait_ms_max = load.wait_ms_max.max(self.now_ms - since_ms);
            if self.scheduler.pause(turn, now).is_none() {
                load.waiting = None;
                load.written += load.bytes;
                self.scheduler.appended(load.bytes, now);
                if self.has_writeback {
                    self.scheduler.queued(load.bytes, now);
                }
                if self.is_synced {
                    self.scheduler.sync_began(load.bytes, now);
                }
            }
        }
    }

    fn write_back(&mut self) {
        let now = self.now();
        let waiting = self.scheduler.backlog() - self.in_flight;
        let next = waiting.min(self.bytes_per_second / 1000);
        if 0 < next {
            self.scheduler.started(next, now);
        }
        if 0 < self.in_flight && 0 < self.bytes_per_second {
            self.scheduler.written(self.in_flight, now);
            if self.is_synced {
                self.scheduler.sync_ended(self.in_flight, now);
            }
            self.in_flight = 0;
        }
        self.in_flight += next;
    }

    fn flush(&mut self) {
        let now = self.now();
        if self.flush.is_none() && self.scheduler.needs_flush() {
            let bytes = self.scheduler.unflushed();
            let unwritten = if self.has_writeback { MB } else { bytes };
            self.flush = Some((bytes, self.now_ms, unwritten));
        }
        let Some((bytes, began_ms, left)) = &mut self.flush else {
            return;
        };
        *left = left.saturating_sub(self.bytes_per_second / 1000);
        let took_ms = self.now_ms - *began_ms;
        self.flush_ms_max = self.flush_ms_max.max(took_ms);
        if *left == 0 {
            self.scheduler.flushed(*bytes, now);
            self.scheduler
                .flushed_round(*bytes, 1, Duration::from_millis(took_ms));
            self.flush = None;
        }
    }

    fn is_slow(&mut self) -> bool {
        self.scheduler.slow_for(self.now()).is_some()
    }
}

#[track_caller]
fn assert_near(rate: u64, expected: u64) {
    assert!(
        rate.abs_diff(expected) <= expected / 10,
        "{rate} is not {expected}"
    );
}

#[test]
fn a_heavy_topic_gets_the_whole_disk_evenly_and_a_light_one_never_waits() {
    for disk in [3 * MB, 20 * MB, 125 * MB] {
        let mut model = Model::new(disk, [Load::heavy(1, Producers), Load::light(2)]);
        model.run(30);
        assert!(model.loads[0].wait_ms_max <= 3 * 1000 * MB / disk);
        assert_eq!(model.loads[1].wait_ms_max, 0);
        let rates = model.run(30);
        assert_near(rates[0] + rates[1], disk);
        assert_eq!(model.loads[1].wait_ms_max, 0);
        assert!(model.scheduler.backlog() <= disk / 2 + 4 * MB);
        assert_near(model.scheduler.writeback_rate.get().unwrap() as u64, disk);
    }
}

#[test]
fn a_burst_ends_in_the_page_cache_also_after_an_overload() {
    let mut model = Model::new(70 * MB, []);
    for _ in 0..2 {
        model.loads = vec![Load::heavy(1, Producers)];
        assert_near(model.run(1)[0], 200 * MB);
        assert_eq!(model.loads[0].wait_ms_max, 0);
        model.run(20);
        assert!(model.is_slow());
        model.loads.clear();
        model.run(6);
        assert!(!model.is_slow() && !model.scheduler.is_pacing());
    }
}

#[test]
fn writers_get_shares_by_their_weight_whatever_the_size_of_their_writes() {
    let loads = [
        Load::heavy(1, Producers),
        Load::new(2, Producers, 10_000, 1),
        Load::new(1, Cleaner, 5 * MB, 1),
        Load::heavy(1, Followers),
    ];
    let mut model = Model::new(22 * MB, loads);
    model.run(30);
    for (rate, share) in model.run(30).into_iter().zip([4, 4, 4, 10]) {
        assert_near(rate, share * MB);
    }
}

#[test]
fn a_light_topic_does_not_wait_behind_fifty_heavy_ones_or_its_own_reassignment() {
    let heavy = (1..=50).map(|topic| Load::heavy(topic, CatchUp));
    let mut model = Model::new(30 * MB, [Load::light(1)].into_iter().chain(heavy));
    model.run(40);
    assert_eq!(model.loads[0].wait_ms_max, 0);
    assert!(!model.is_slow(), "no producer waits");
}

#[test]
fn a_disk_that_loses_its_speed_slows_the_writer_without_a_stall() {
    let loads = [Load::heavy(1, Followers), Load::light(2)];
    let mut model = Model::new(250 * MB, loads);
    model.run(10);
    assert_eq!(model.loads[0].wait_ms_max, 0);
    model.bytes_per_second = 20 * MB;
    model.run(60);
    assert!(model.loads[0].wait_ms_max < 200 && model.is_slow());
    assert_eq!(model.loads[1].wait_ms_max, 0);
    assert_near(model.run(10)[0], 20 * MB);
}

#[test]
fn without_writeback_the_flushes_set_the_pace_and_stay_short() {
    let mut model = Model::new(20 * MB, [Load::heavy(1, Producers), Load::light(2)]);
    model.has_writeback = false;
    model.run(150);
    assert!(model.loads[0].wait_ms_max < 200);
    assert_eq!(model.loads[1].wait_ms_max, 0);
    assert_near(model.run(100)[0], 20 * MB);
    assert!(model.flush_ms_max < 15_000, "{}", model.flush_ms_max);
    assert!(model.is_slow());
}

#[test]
fn a_disk_that_hangs_stops_heavy_topics_first_and_all_at_the_bound() {
    let loads = [Load::heavy(1, Producers), Load::light(2)];
    let mut model = Model::new(0, loads);
    model.run(11);
    assert_eq!(model.run(2)[0], 0);
    assert_eq!(model.loads[1].wait_ms_max, 0);
    assert!(model.scheduler.unflushed() < 2 * FLUSH_BYTES);

    let now = model.now();
    model.scheduler.appended(FLUSH_BYTES / 8, now);
    let turn = model.scheduler.reserve(Load::light(3).writer, 1, now);
    assert!(model.scheduler.pause(turn, now).is_some());
    model.bytes_per_second = 500 * MB;
    model.run(10);
    assert_near(model.run(1)[0], 200 * MB);
}

#[test]
fn synced_writers_get_the_whole_disk_and_keep_its_queue_short() {
    let latencies = [(1, 20), (8, 32), (100, 50)];
    let cases = latencies.map(|it| [(20 * MB, it), (125 * MB, it)]);
    for (disk, (sync_ms, queue_ms)) in cases.concat() {
        let heavy = [Producers, Followers].map(|kind| Load::new(1, kind, MB / 4, 1));
        let mut model = Model::new(disk, [Load::light(2)].into_iter().chain(heavy));
        model.is_synced = true;
        let took = Duration::from_millis(sync_ms);
        model.scheduler.sync_took(took, model.now());
        model.run(2);
        for _ in 0..10 {
            assert_near(model.run(1).iter().sum(), disk);
            assert_eq!(model.loads[0].wait_ms_max, 0);
            let syncing = model.scheduler.syncing;
            assert!(syncing < disk * queue_ms / 1000 + MB, "{syncing}");
        }
        model.loads.clear();
        model.run(11);
        assert!(!model.is_slow() && !model.scheduler.is_pacing());
    }
}

#[test]
fn a_first_step_that_does_not_end_sets_a_pace() {
    let mut model = Model::new(0, [Load::heavy(1, Producers), Load::light(2)]);
    let now = model.now();
    model.scheduler.queued(STEP_BYTES_MIN, now);
    model.scheduler.started(STEP_BYTES_MIN, now);
    model.run(5);
    let backlog = model.scheduler.backlog();
    assert!(backlog < 30 * MB, "{backlog}");
    assert_eq!(model.loads[1].wait_ms_max, 0);
}

#[test]
fn many_slow_syncs_do_not_make_the_flushes_smaller() {
    let mut scheduler = Scheduler::new(FLUSH_BYTES, Instant::now());
    assert_eq!(scheduler.flush_bytes(), FLUSH_BYTES_MIN);
    scheduler.flushed_round(FLUSH_BYTES_MIN, 5000, Duration::from_secs(20));
    assert_eq!(scheduler.flush_bytes(), FLUSH_BYTES);
    scheduler.flushed_round(1000, 1, Duration::from_secs(20));
    assert_eq!(scheduler.flush_bytes(), FLUSH_BYTES);
}
