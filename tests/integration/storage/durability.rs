//! Syncs before the acknowledgement. Producers that wait together share one sync.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    thread,
};

use odradek_harness::{broker::Broker, http};
use odradek_protocol::{ErrorCode, Uuid, messages::produce::ProduceResponse};

use super::trace::Trace;
use crate::{
    broker::admin_port::{metric, status},
    librdkafka::client::{create_topic, read, topic_id, try_create_topic, watermarks},
    raw::{
        self,
        produce::{batch_of, produce},
        wire::Wire,
    },
};

/// `fdatasync` calls on segments and on the journal while `work` runs; `None` if tracing is not
/// permitted.
fn syncs_during(broker: &Broker, work: impl FnOnce()) -> Option<usize> {
    let trace = Trace::begin(broker, "fdatasync,fsync")?;
    work();
    let lines = trace.end();
    Some(
        lines
            .iter()
            .filter(|line| line.contains("sync("))
            .filter(|line| line.contains(".log>") || line.contains("/journal>"))
            .count(),
    )
}

async fn topic(broker: &Broker, name: &str, entries: &[(&str, &str)]) -> Uuid {
    create_topic(broker, name, 1, entries).await;
    topic_id(&mut Wire::connect(broker), name)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_syncs_before_each_acknowledgement_and_write_caching_only_on_request() {
    let broker = Broker::start();
    let caching = ("write.caching", "true");
    let cached = topic(&broker, "cached", &[caching]).await;
    let careful = topic(&broker, "careful", &[]).await;
    let third = topic(&broker, "third", &[caching, ("flush.messages", "3")]).await;
    let mut wire = Wire::connect(&broker);
    let mut send = |id| {
        for _ in 0..30 {
            produce(&mut wire, id, 0, batch_of(1, 100)).unwrap();
        }
    };
    let Some(syncs) = syncs_during(&broker, || send(cached)) else {
        return;
    };
    assert_eq!(syncs, 0);
    assert_eq!(syncs_during(&broker, || send(third)), Some(10));
    // The journal also syncs when it grows.
    let syncs = syncs_during(&broker, || send(careful)).unwrap();
    assert!((30..60).contains(&syncs), "{syncs}");
}

/// Requests that arrive during a sync wait for the next sync, which serves all of them. So if all
/// requests are sent before the first response is read, one sync serves many. The number depends on
/// how fast the requests arrive. The unit tests of the partition pause the disk, and count exactly
/// one sync for all waiting requests.
#[tokio::test(flavor = "multi_thread")]
async fn producers_that_wait_together_share_syncs() {
    const PRODUCERS: u32 = 8;
    const EACH: u32 = 100;
    let broker = Broker::start();
    let id = topic(&broker, "together", &[]).await;
    let request = raw::produce::request(id, 0, batch_of(1, 100));
    let acknowledged = AtomicU32::new(0);
    let syncs = syncs_during(&broker, || {
        thread::scope(|scope| {
            for _ in 0..PRODUCERS {
                scope.spawn(|| {
                    let mut wire = Wire::connect(&broker);
                    for _ in 0..EACH {
                        wire.send(raw::produce::VERSION, &request);
                    }
                    for _ in 0..EACH {
                        let answer: ProduceResponse = wire.receive(raw::produce::VERSION);
                        let code = answer.responses[0].partition_responses[0].error_code;
                        assert_eq!(code, ErrorCode::None);
                        acknowledged.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
        });
    });
    let Some(syncs) = syncs else {
        return;
    };
    let acknowledged = acknowledged.into_inner();
    println!(
        "{acknowledged} batches of {PRODUCERS} producers were acknowledged after {syncs} syncs"
    );
    assert_eq!(acknowledged, PRODUCERS * EACH);
    assert!(syncs <= acknowledged as usize / 2, "{syncs}");
    assert_eq!(
        watermarks(&broker, "together", 0),
        (0, i64::from(acknowledged))
    );
}

/// Asks for readiness, and checks that the broker is live in any case.
fn readiness(broker: &Broker) -> (u16, String) {
    assert_eq!(http::get(broker.admin_port(), "/livez").unwrap().0, 200);
    http::get(broker.admin_port(), "/readyz").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_failed_sync_reads_go_on_and_the_next_start_does_not_trust_the_page_cache() {
    let mut broker = Broker::start();
    // This syncs the partition's own file, and not the journal.
    let id = topic(
        &broker,
        "careful",
        &[("write.caching", "true"), ("flush.ms", "0")],
    )
    .await;
    let mut wire = Wire::connect(&broker);
    produce(&mut wire, id, 0, batch_of(1, 100)).unwrap();
    let Some(failing) = Trace::fail(&broker, "fdatasync") else {
        return;
    };
    // The deadline of flush.ms passes too, and only the first of the two syncs logs the failure.
    broker.expect_error("partition=careful-0");
    let refusal = produce(&mut wire, id, 0, batch_of(1, 100)).unwrap_err();
    failing.end();
    assert_eq!(refusal.error_code, ErrorCode::KafkaStorageError);
    // The disk works again, but the broker still does not trust it.
    let refusal = produce(&mut wire, id, 0, batch_of(1, 100)).unwrap_err();
    assert_eq!(refusal.error_code, ErrorCode::KafkaStorageError);
    let (code, reason) = readiness(&broker);
    assert_eq!(code, 503);
    assert!(
        reason.contains("the log directory has failed: sync"),
        "{reason}"
    );
    let failure = status(&broker)["storage"]["failure"].clone();
    assert!(failure.as_str().unwrap().contains("careful-0"), "{failure}");
    assert_eq!(
        metric(&broker, "kafka_log_logmanager_offlinelogdirectorycount") as u64,
        1
    );
    assert_eq!(read(&broker, "careful", 0, 0, 1).len(), 1);

    assert!(broker.stop().success());
    broker.start_again();
    assert_eq!(readiness(&broker).0, 200);
    assert_eq!(status(&broker)["recovery"]["previous_stop"], "sync-failed");
    let mut wire = Wire::connect(&broker);
    produce(&mut wire, id, 0, batch_of(1, 100)).unwrap();
    assert_eq!(read(&broker, "careful", 0, 0, 1).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn when_the_metadata_log_fails_topics_are_served_on_until_the_broker_restarts_itself() {
    let mut broker = Broker::start();
    let id = topic(&broker, "before", &[]).await;
    let Some(failing) = Trace::fail(&broker, "fdatasync") else {
        return;
    };
    broker.expect_error("could not change the metadata");
    broker.expect_error("this voter of the metadata quorum has stopped");
    let refused = try_create_topic(&broker, "refused").await;
    failing.end();
    assert!(refused.is_err(), "{refused:?}");
    let (code, reason) = readiness(&broker);
    assert_eq!(code, 503);
    assert!(
        reason.contains("the metadata log has failed: sync"),
        "{reason}"
    );
    assert!(status(&broker)["metadata_log_failure"].is_string());
    assert_eq!(metric(&broker, "odradek_metadata_log_failed") as u64, 1);
    produce(&mut Wire::connect(&broker), id, 0, batch_of(1, 100)).unwrap();
    assert_eq!(read(&broker, "before", 0, 0, 1).len(), 1);

    broker.wait_for_line("restarting because the log directory has failed");
    broker.wait_until_ready();
    create_topic(&broker, "after", 1, &[]).await;
}
