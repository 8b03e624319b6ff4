//! The topics, configs, ACLs and quotas that a mirror copies, and those that it leaves alone.

use odradek_client::{
    Admin,
    admin::{
        acls::{AclBinding, AclFilter, AclResource},
        configs::{ConfigChange, ConfigDetail, ConfigResource},
        mirrors::{MirrorSpec, MirrorState},
        quotas::{QuotaEntity, QuotaFilter, QuotaKind},
        topics::NewPartitions,
    },
};
use odradek_protocol::acl::{ALLOW, ANY, EVERY_OPERATION, LITERAL, ResourceType};

use super::{NAME, Pair, admin, promotion::wait_for_reason, setup};
use crate::{
    bucket::{append, numbers},
    librdkafka::client::{create_topic, delete_topic, read_to_end},
};

pub(super) async fn config(admin: &Admin, key: &str) -> String {
    let topic = [ConfigResource::Topic("t".into())];
    let mut found = Box::pin(admin.describe_configs(&topic, ConfigDetail::default())).await;
    let configs = found.remove(&topic[0]).unwrap().unwrap();
    configs
        .into_iter()
        .find(|it| it.name == key)
        .unwrap()
        .value
        .unwrap()
}

fn acl(user: &str, topic: &str) -> AclBinding {
    AclBinding {
        resource: AclResource {
            resource_type: ResourceType::Topic.number(),
            name: topic.to_owned(),
            pattern_type: LITERAL,
        },
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: EVERY_OPERATION,
        permission: ALLOW,
    }
}

fn acls_of(user: &str) -> AclFilter {
    AclFilter {
        resource_type: ANY,
        name: None,
        pattern_type: ANY,
        principal: Some(format!("User:{user}")),
        host: None,
        operation: ANY,
        permission: ANY,
    }
}

pub(super) async fn grant(admin: &Admin, user: &str, topic: &str, quota: f64) {
    Box::pin(admin.create_acls(&[acl(user, topic)]))
        .await
        .unwrap();
    set_quota(admin, user, Some(quota)).await;
}

pub(super) async fn revoke(admin: &Admin, user: &str) {
    Box::pin(admin.delete_acls(&[acls_of(user)])).await.unwrap();
    set_quota(admin, user, None).await;
}

async fn set_quota(admin: &Admin, user: &str, limit: Option<f64>) {
    let entity = QuotaEntity::user(user);
    let change = [(QuotaKind::Produce, limit)];
    Box::pin(admin.alter_client_quotas(&entity, &change))
        .await
        .unwrap();
}

/// Whether the user has an ACL, and its quota.
pub(super) async fn access_of(admin: &Admin, user: &str) -> (bool, Option<f64>) {
    let acls = Box::pin(admin.describe_acls(&acls_of(user))).await.unwrap();
    let filter = QuotaFilter::exactly(QuotaEntity::user(user));
    let quotas = Box::pin(admin.describe_client_quotas(&filter))
        .await
        .unwrap();
    (
        !acls.is_empty(),
        quotas.values().next().map(|it| it[&QuotaKind::Produce]),
    )
}

#[tokio::test]
async fn partitions_and_configs_follow_the_source_and_no_topic_is_overwritten_or_deleted() {
    let pair = Pair::start_with(setup().set("log.retention.ms", "-1"), setup());
    let there = admin(&pair.source);
    let here = admin(&pair.target);
    create_topic(&pair.source, "t", 1, &[("segment.ms", "70000")]).await;
    for name in ["taken", "temporary", "other"] {
        create_topic(&pair.source, name, 1, &[]).await;
        append(&pair.source, name, 0..2);
    }
    create_topic(&pair.target, "taken", 1, &[]).await;
    append(&pair.target, "taken", 6..7);
    pair.mirror(&["t.*"]).await;
    let status = pair
        .wait_for_state(&["t", "temporary"], MirrorState::InSync)
        .await;
    assert_eq!(
        (status.state, status.topics.len()),
        (MirrorState::Skipped, 3)
    );
    wait_for_reason(&pair, "taken", "TopicExists").await;
    append(&pair.target, "taken", 7..8);
    assert_eq!(read_to_end(&pair.target, "taken", 0, &[]), numbers(6..8));
    assert_eq!(config(&here, "retention.ms").await, "-1");
    assert_eq!(config(&here, "segment.ms").await, "70000");

    delete_topic(&pair.source, "temporary").await;
    wait_for_reason(&pair, "temporary", "SourceTopicMissing").await;
    assert_eq!(
        read_to_end(&pair.target, "temporary", 0, &[]),
        numbers(0..2)
    );

    let change = [("segment.ms".to_owned(), ConfigChange::Delete)].into();
    Box::pin(there.alter_configs(&[(ConfigResource::Topic("t".into()), change)].into())).await;
    let more = NewPartitions {
        topic: "t".into(),
        total: 3,
        assignments: Vec::new(),
    };
    Box::pin(there.create_partitions(vec![more])).await.unwrap();
    assert_eq!(pair.promote(&["t"]).await.topics[0].partitions.len(), 3);
    assert_eq!(config(&here, "segment.ms").await, "604800000");
}

#[tokio::test]
async fn changes_made_here_stay_and_a_revocation_in_the_source_reaches_the_copy() {
    let secure = || {
        setup()
            .set(
                "authorizer.class.name",
                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            )
            .set("super.users", "User:ANONYMOUS")
    };
    let pair = Pair::start_with(secure(), secure());
    let there = admin(&pair.source);
    let here = admin(&pair.target);
    for topic in ["t", "u"] {
        create_topic(&pair.source, topic, 1, &[]).await;
    }
    for user in [
        "both", "changed", "excluded", "leaves", "moves", "raised", "revoked",
    ] {
        grant(&there, user, "t", 1.0).await;
    }
    grant(&there, "elsewhere", "not-copied", 1.0).await;
    grant(&here, "both", "t", 5.0).await;
    let mut spec = MirrorSpec::new(pair.source.bootstrap(), ["t", "u"]);
    spec.acls = true;
    spec.quotas = true;
    spec.excluded_principals.push("User:excluded".to_owned());
    Box::pin(here.create_mirror(NAME, &spec)).await.unwrap();
    pair.status_when("the copies", |it| (it.acls, it.quotas) == (5, 6))
        .await;

    revoke(&here, "revoked").await;
    set_quota(&here, "changed", Some(5.0)).await;
    set_quota(&there, "changed", Some(2.0)).await;
    set_quota(&there, "raised", Some(2.0)).await;
    revoke(&there, "both").await;
    revoke(&there, "leaves").await;
    pair.promote(&["t"]).await;
    revoke(&there, "moves").await;
    grant(&there, "new", "u", 1.0).await;
    pair.status_when("a later round", |it| (it.acls, it.quotas) == (5, 6))
        .await;
    for (user, has_acl, quota) in [
        ("both", false, Some(5.0)),
        ("changed", true, Some(5.0)),
        ("elsewhere", false, Some(1.0)),
        ("excluded", false, None),
        ("leaves", false, None),
        ("moves", true, Some(1.0)),
        ("new", true, Some(1.0)),
        ("raised", true, Some(2.0)),
        ("revoked", false, None),
    ] {
        assert_eq!(access_of(&here, user).await, (has_acl, quota), "{user}");
    }
}
