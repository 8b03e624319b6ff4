//! A producer that writes numbered records at a steady rate, beside the steps of a test.

use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, JoinHandle},
    time::Duration,
};

use futures_util::FutureExt;
use odradek_harness::wait;
use rdkafka::producer::FutureRecord;

use super::zones::{Setting, Zones};
use crate::{
    bucket::numbers,
    librdkafka::client::{producer, read_to_end},
};

pub(super) const IDEMPOTENT: Setting = ("enable.idempotence", "true");

/// This producer has no limit of requests in flight, so the leader's log stays ahead of the ISR.
pub(super) const LEADER_ONLY: Setting = ("acks", "1");

const PERIOD: Duration = Duration::from_millis(10);

pub(super) struct Load {
    topic: &'static str,
    /// The thread ends when this is dropped.
    running: mpsc::Sender<()>,
    thread: JoinHandle<usize>,
}

impl Load {
    pub(super) fn start(zones: &Zones, topic: &'static str, setting: Setting) -> Self {
        Self::with(zones, topic, &[setting])
    }

    pub(super) fn with(zones: &Zones, topic: &'static str, settings: &[Setting]) -> Self {
        let settings = [
            settings,
            &[("linger.ms", "0"), ("socket.nagle.disable", "true")],
        ]
        .concat();
        let producer = producer(zones.broker(1), &settings);
        let (running, stopped) = mpsc::channel::<()>();
        let thread = thread::spawn(move || {
            let mut deliveries = Vec::new();
            while stopped.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
                let value = deliveries.len().to_string();
                let record = FutureRecord::<String, String>::to(topic).payload(&value);
                deliveries.push(producer.send_result(record).map_err(|it| it.0).unwrap());
            }
            let count = deliveries.len();
            for mut delivery in deliveries {
                let result = wait::until("a delivery", || (&mut delivery).now_or_never());
                result.unwrap().map_err(|it| it.0).unwrap();
            }
            count
        });
        Self {
            topic,
            running,
            thread,
        }
    }

    /// Checks that no produce has failed, and that each replica has each record once and in order.
    pub(super) fn finish(self, zones: &Zones) {
        drop(self.running);
        let count = self.thread.join().unwrap();
        // The commit of this record includes all earlier ones.
        zones.write(self.topic, "probe");
        assert_eq!(committed(zones, self.topic), numbers(0..count as i64));
        zones.assert_replicated(self.topic);
    }
}

/// The committed values of partition 0, without the probes.
pub(super) fn committed(zones: &Zones, topic: &str) -> Vec<String> {
    let settings = [
        ("isolation.level", "read_committed"),
        ("check.crcs", "true"),
    ];
    let mut values = read_to_end(zones.broker(2), topic, 0, &settings);
    values.retain(|it| it != "probe");
    values
}
