//! A leader dies or stops while its records are on their way through the bucket.

use std::time::Duration;

use super::{
    load::committed,
    store::{
        Fault,
        Operation::{Get, Put},
    },
    zones::{Zones, eventually},
};
use crate::bucket::numbers;

#[test]
fn the_upload_of_a_dead_leader_does_not_replace_the_records_of_its_successor() {
    let mut zones = Zones::relaying(&[]);
    zones.store.inject(&[Get], Fault::Hang);
    let offset = zones.write_with_acks("t", "lost", 1);
    eventually("both downloads hang", || 2 <= zones.store.count(Get).faults);
    zones.broker_mut(1).kill();
    eventually("broker 2 leads", || zones.leader("t") == 2);
    assert_eq!(zones.write_with_acks("t", "kept", 1), offset);
    zones.store.repair();
    zones.write_until_relayed("t", &[3]);
    zones.broker_mut(1).start_again();
    zones.assert_replicated("t");
    assert_eq!(committed(&zones, "t"), ["kept"]);
}

#[test]
fn a_clean_stop_loses_no_record_that_only_the_leader_has_acknowledged() {
    let mut zones = Zones::relaying(&[]);
    zones
        .store
        .inject(&[Put, Get], Fault::Delay(Duration::from_millis(400)));
    // At the stop, some records are in a download, some in an upload, and the last in neither.
    let mut count = 0_i64;
    eventually("the downloads have begun", || {
        zones.write_with_acks("t", &count.to_string(), 1);
        count += 1;
        2 <= zones.store.count(Get).faults
    });
    assert!(zones.broker_mut(1).stop().success());
    zones.store.repair();
    zones.broker_mut(1).start_again();
    zones.assert_replicated("t");
    zones.write_until_relayed("t", &[1]);
    assert_eq!(committed(&zones, "t"), numbers(0..count));
}
