//! Two clusters mirror each other's rules, while a client changes them in one.

use odradek_protocol::{
    acl::{ALLOW, DENY, PREFIXED, ResourceType},
    messages::{
        create_acls::AclCreation,
        describe_client_quotas::{EntityData, EntryData, ValueData},
    },
    primitives::Float64,
    quota::USER,
};

use super::{
    access::{copy_access, fence, has_acl, keep_closed},
    ownership,
    tests::{add, identify, name},
};
use crate::{
    decide::sample_cluster::{Cluster, RULES, TOPIC},
    mirror::{Change, Settings, Takeover},
    records::{AccessRuleRecord, ClientQuotaRecord, Record},
};

const RATE: &str = "producer_byte_rate";

/// A grant on a group, and a DENY on a topic that does not exist.
fn acls() -> [AclCreation; 2] {
    let grant = AclCreation {
        resource_type: ResourceType::Group.number(),
        permission_type: ALLOW,
        ..fence("g")
    };
    [grant, fence("future")]
}

fn acl_record(acl: AclCreation, is_removed: bool) -> Record {
    Record::from(AccessRuleRecord {
        resource_type: acl.resource_type,
        resource_name: acl.resource_name,
        pattern_type: acl.resource_pattern_type,
        principal: acl.principal,
        host: acl.host,
        operation: acl.operation,
        permission: acl.permission_type,
        is_removed,
    })
}

fn user() -> Vec<EntityData> {
    vec![EntityData {
        entity_type: USER.to_owned(),
        entity_name: Some("bob".to_owned()),
    }]
}

fn with_mirror() -> Cluster {
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    let settings = Settings {
        bootstrap_servers: "other:9092".to_owned(),
        copies_acls: true,
        copies_quotas: true,
        ..Settings::default()
    };
    cluster
        .change(Change::Create {
            mirror: name(),
            settings,
        })
        .unwrap();
    cluster.change(identify("other")).unwrap();
    cluster
}

/// Whether the cluster has each of the ACLs, and the quota.
fn rules(cluster: &Cluster) -> [bool; 3] {
    let [grant, deny] = acls().map(|it| has_acl(&cluster.image, &it));
    [grant, deny, !cluster.image.quotas.is_empty()]
}

fn set_rules(cluster: &mut Cluster, is_removed: bool) {
    let quota = ClientQuotaRecord {
        entity: user(),
        key: RATE.to_owned(),
        value: Float64(5.0),
        is_removed,
    };
    let [grant, deny] = acls().map(|it| acl_record(it, is_removed));
    cluster.commit(vec![grant, deny, quota.into()]);
}

/// One round of a mirror that has seen these [`rules`] in a source which mirrors it too.
fn merge(cluster: &mut Cluster, seen: [bool; 3]) {
    let quota = seen[2].then(|| EntryData {
        entity: user(),
        values: vec![ValueData {
            key: RATE.to_owned(),
            value: Float64(5.0),
        }],
    });
    let acls = acls().into_iter().zip(seen);
    let acls: Vec<_> = acls
        .filter_map(|(acl, is_seen)| is_seen.then_some(acl))
        .collect();
    let acls = Some(acls.as_slice());
    let quotas = Some(quota.as_slice());
    cluster.commit(copy_access(&cluster.image, &name(), acls, quotas).records);
}

fn name_owner(cluster: &mut Cluster, is_ours: bool) {
    let mirror = cluster.image.mirrors.get(&name()).unwrap();
    let fits =
        |term: &i64| ownership::pair_in_term(&cluster.image, mirror, *term).is_ours == is_ours;
    let term = [1, 2].into_iter().find(fits).unwrap();
    let mirror = name();
    cluster
        .change(Change::RaisePairTerm { mirror, term })
        .unwrap();
}

/// The standby has taken over one topic.
fn switch_one_topic(active: &mut Cluster, standby: &mut Cluster) {
    active.change(add("pilot")).unwrap();
    for cluster in [active, standby] {
        let takeover = Takeover {
            acls: true,
            quotas: true,
            ..Takeover::default()
        };
        cluster
            .change(Change::ShareAccess {
                mirror: name(),
                takeover,
            })
            .unwrap();
    }
}

#[test]
fn the_last_change_of_a_rule_holds_in_both_clusters_in_any_order_of_merges() {
    const STEPS: u32 = 6;
    let mut first = [with_mirror(), with_mirror()];
    first[1].change(add("a")).unwrap();
    name_owner(&mut first[0], true);
    name_owner(&mut first[1], false);
    for order in 0..3_u32.pow(STEPS) {
        for switch_at in [0, 2, 4] {
            let [mut active, mut standby] = first.each_ref().map(|it| Cluster {
                image: it.image.clone(),
                rules: RULES,
            });
            let mut is_set = false;
            let steps = (0..STEPS).map(|it| order / 3_u32.pow(it) % 3);
            let steps: Vec<_> = steps.chain([1, 2, 1]).collect();
            for (index, step) in steps.iter().enumerate() {
                if index == switch_at {
                    switch_one_topic(&mut active, &mut standby);
                }
                match step {
                    0 => {
                        set_rules(&mut active, is_set);
                        is_set = !is_set;
                    }
                    1 => merge(&mut active, rules(&standby)),
                    _ => merge(&mut standby, rules(&active)),
                }
                assert_eq!(rules(&active), [is_set; 3], "{steps:?}, {switch_at}");
            }
            assert_eq!(rules(&standby), [is_set; 3], "{steps:?}, {switch_at}");
        }
    }
}

#[test]
fn the_deny_of_a_copied_topic_comes_back_whoever_made_it() {
    let mut standby = with_mirror();
    standby.change(add("a")).unwrap();
    let deny = [AclCreation {
        principal: "User:mal".to_owned(),
        permission_type: DENY,
        ..fence("a")
    }];
    for is_removed in [false, true] {
        let records = vec![acl_record(deny[0].clone(), is_removed)];
        standby.commit(records);
    }
    standby.commit(copy_access(&standby.image, &name(), Some(&deny), None).records);
    assert!(has_acl(&standby.image, &deny[0]));
}

#[test]
fn an_acl_that_both_clusters_had_ends_with_the_sources_unless_a_writable_topic_may_need_it() {
    let mut standby = with_mirror();
    standby.change(add("hr.pay")).unwrap();
    let writable = standby.image.topic_by_id(TOPIC).unwrap().name.to_string();
    let grants = ["hr.", &writable].map(|prefix| AclCreation {
        resource_pattern_type: PREFIXED,
        permission_type: ALLOW,
        ..fence(prefix)
    });
    let records = grants.iter().map(|it| acl_record(it.clone(), false));
    standby.commit(records.collect());
    standby.commit(copy_access(&standby.image, &name(), Some(&grants), None).records);
    for _ in 0..2 {
        let merged = copy_access(&standby.image, &name(), Some(&[]), None);
        assert_eq!(merged.outliving, 1);
        standby.commit(merged.records);
        let present = grants.each_ref().map(|it| has_acl(&standby.image, it));
        assert_eq!(present, [false, true]);
    }
}

#[test]
fn a_revoked_grant_of_a_deleted_topic_stays_only_if_its_end_would_open_the_copy() {
    let mut standby = with_mirror();
    standby.change(add("a")).unwrap();
    let grant = [AclCreation {
        permission_type: ALLOW,
        ..fence("a")
    }];
    standby.commit(copy_access(&standby.image, &name(), Some(&grant), None).records);
    for is_open in [false, true] {
        let mut acls = Vec::new();
        keep_closed(&standby.image, &name(), "a", is_open, &mut acls);
        assert_eq!(acls == grant, is_open);
    }
}
