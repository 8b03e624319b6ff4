//! Lets the brokers compare their clocks, through the heartbeats.
//!
//! Each heartbeat has the time of its sender. The response has the times of all brokers that the
//! controller knows. Each broker then judges its own [`Clock`]; the controller's time is one vote
//! among them. Brokers of an older version ignore both fields.

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId,
    messages::broker_heartbeat::{BrokerHeartbeatRequest, BrokerTime},
};

use crate::{diagnostics::gauge::Gauge, machine::clock::Clock};

/// Tells the clock of broker `me` which brokers are registered, and the `times` that have arrived.
pub(crate) fn note(clock: &Clock, me: BrokerId, image: &MetadataImage, times: &[BrokerTime]) {
    let brokers: Vec<_> = image.brokers.keys().copied().collect();
    let times = times.iter().filter(|it| 0 <= it.time_ms);
    let times: Vec<_> = times
        .map(|it| (BrokerId(it.broker_id), it.time_ms))
        .collect();
    clock.compare(me, &brokers, &times);
}

/// On the controller `me`: notes the time in a heartbeat, and returns the times for the response.
pub(crate) fn exchange(
    clock: &Clock,
    me: BrokerId,
    image: &MetadataImage,
    heartbeat: &BrokerHeartbeatRequest,
) -> Vec<BrokerTime> {
    let time = |(id, time_ms): (BrokerId, i64)| BrokerTime {
        broker_id: id.0,
        time_ms,
    };
    let sender = time((BrokerId(heartbeat.broker_id), heartbeat.time_ms));
    note(clock, me, image, &[sender]);
    let times = clock.times_of_others().into_iter();
    times.chain([(me, clock.reported_ms())]).map(time).collect()
}

/// The values of `clock` for `/metrics`.
pub(crate) fn gauges(clock: &Clock) -> [Gauge; 1] {
    [Gauge {
        name: "odradek_deletion_by_age_suspended",
        help: "1 while this broker does not trust its clock, and deletes nothing by age",
        value: u64::from(clock.doubt().is_some()),
    }]
}
