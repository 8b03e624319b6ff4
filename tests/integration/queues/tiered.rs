//! A share partition whose records are only in the bucket.

use super::{
    Jobs,
    dead_letters::letters,
    member::{ACCEPT, REJECT},
};
use crate::bucket::{
    Bucket, QUICK, TIERED, append, cluster_id, wait_for_backup, wait_until_tiered,
};

#[tokio::test(flavor = "multi_thread")]
async fn tiered_records_are_delivered_and_copied_into_dead_letters() {
    let bucket = Bucket::new();
    let url = bucket.url();
    let own = [
        ("tier.url", &*url),
        ("errors.deadletterqueue.auto.create.topics.enable", "true"),
    ];
    let of_group = [
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    let jobs = Jobs::start_with(&[QUICK, &own].concat(), TIERED, &of_group).await;
    for number in 0..2 {
        append(&jobs.broker, "jobs", number..number + 1);
        wait_until_tiered(&jobs.broker, "jobs", number + 1);
    }
    let mut ann = jobs.member("ann");
    let mut offsets = Vec::new();
    odradek_harness::wait::until("both records are delivered", || {
        offsets.extend(ann.take().into_iter().flat_map(|(offsets, _)| offsets));
        (2 <= offsets.len()).then_some(())
    });
    assert_eq!(offsets, [0, 1]);
    ann.tell(0..1, ACCEPT);
    ann.tell(1..2, REJECT);
    jobs.wait_for_metric("dead_letters_total", 1);
    assert_eq!(letters(&jobs)[0][..2], ["null", "1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_beyond_the_backup_of_its_partition_skips_no_new_record() {
    let bucket = Bucket::new();
    let url = bucket.url();
    let of_broker = [QUICK, &[("tier.url", &*url)]].concat();
    let jobs = Jobs::start_with(&of_broker, &[("remote.log.copy.disable", "true")], &[]).await;
    append(&jobs.broker, "jobs", 0..10);
    super::initialize(&jobs.broker, super::GROUP, jobs.id, 10);
    wait_for_backup(&jobs.broker);
    let id = jobs.id;
    let old = cluster_id(&jobs.broker);
    drop(jobs);

    let jobs = Jobs {
        broker: bucket.restoring(&old).start(),
        id,
    };
    append(&jobs.broker, "jobs", 0..12);
    let mut ann = jobs.member("ann");
    let first = odradek_harness::wait::until("a delivery", || ann.take().into_iter().next());
    assert_eq!(first.0.start, 0);
}
