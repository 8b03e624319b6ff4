//! Share sessions: their end, their limits, and wrong requests.

use std::time::Instant;

use odradek_protocol::{ErrorCode, messages::share_fetch::ForgottenTopic};
use uuid::Uuid;

use super::{
    Jobs, configure_group,
    member::{ACCEPT, Member},
};
use crate::{cli::said, raw::produce::now_ms};

#[tokio::test(flavor = "multi_thread")]
async fn a_close_or_a_lost_connection_releases_records_after_the_current_back_off() {
    let jobs = Jobs::start(&[("share.retry.backoff.ms", "600000")]).await;
    jobs.fill(1);
    let mut ann = jobs.member("ann");
    let mut bob = jobs.member("bob");
    ann.take();
    ann.request.share_session_epoch = -1;
    ann.tell(0..4, ACCEPT);
    jobs.fill(1);
    assert_eq!(bob.take(), [(10..20, 1)]);
    bob.tell(10..20, ACCEPT);
    configure_group(&jobs.broker, &[("share.retry.backoff.ms", "100")]);
    assert_eq!(bob.take(), [(4..10, 2)]);
    bob.begin_fetch();
    let lost_ms = now_ms();
    drop(bob);
    assert_eq!(ann.take(), [(4..10, 3)]);
    assert!(lost_ms + 200 <= now_ms());
    assert_eq!(jobs.metric("sessions"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_records_of_a_forgotten_partition_can_still_be_acknowledged() {
    let jobs = Jobs::start(&[]).await;
    jobs.fill(1);
    let mut ann = jobs.member("ann");
    ann.take();
    jobs.fill(1);
    ann.request.forgotten_topics_data = vec![ForgottenTopic {
        topic_id: jobs.id,
        partitions: vec![0],
    }];
    for _ in 0..2 {
        assert_eq!(ann.take(), []);
    }
    ann.tell(0..10, ACCEPT);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_requests_get_kafkas_error_codes() {
    let jobs = Jobs::start_with(&[("group.share.max.share.sessions", "1")], &[], &[]).await;
    let mistakes: [fn(&mut Member); 5] = [
        |it| it.request.group_id = None,
        |it| it.request.member_id = Some(String::new()),
        |it| it.request.share_acquire_mode = 2,
        |it| it.request.is_renew_ack = true,
        |it| it.note(0..1, ACCEPT),
    ];
    for mistake in mistakes {
        let mut member = jobs.member("ann");
        mistake(&mut member);
        assert_eq!(member.call().error_code, ErrorCode::InvalidRequest);
    }
    let mut ann = jobs.member("ann");
    ann.request.group_id = Some("unknown".to_owned());
    assert_eq!(
        ann.try_tell(0..1, ACCEPT),
        ErrorCode::InvalidShareSessionEpoch
    );
    assert_eq!(ann.call().error_code, ErrorCode::ShareSessionNotFound);
    ann.request.share_session_epoch = 0;
    assert_eq!(ann.fetch().error_code, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(ann.try_tell(0..1, 9), ErrorCode::InvalidRequest);
    ann.request.topics[0].topic_id = Uuid::max();
    assert_eq!(ann.fetch().error_code, ErrorCode::UnknownTopicId);
    ann.request.share_session_epoch += 1;
    assert_eq!(ann.call().error_code, ErrorCode::InvalidShareSessionEpoch);
    assert_eq!(
        jobs.member("bob").call().error_code,
        ErrorCode::ShareSessionLimitReached
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_topic_does_not_make_a_consumer_spin() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let of_broker = [
        ("authorizer.class.name", authorizer),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let jobs = Jobs::start_with(&of_broker, &[], &[]).await;
    let deny = "acls --add --deny-principal User:ANONYMOUS --operation Read --topic jobs";
    assert_eq!(said(&jobs.broker, deny, "").0, 0);
    let mut ann = jobs.member("ann");
    let began = Instant::now();
    assert_eq!(ann.fetch().error_code, ErrorCode::TopicAuthorizationFailed);
    assert!(500 <= began.elapsed().as_millis());
}
