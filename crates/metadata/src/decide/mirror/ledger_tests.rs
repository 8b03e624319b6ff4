//! Two clusters mirror each other's rules, while a client changes them in one.

use odradek_protocol::{
    acl::{ALLOW, DENY, ResourceType},
    messages::{
        create_acls::AclCreation,
        describe_client_quotas::{EntityData, EntryData, ValueData},
    },
    primitives::Float64,
    quota::USER,
};

use super::{
    access::{copy_access, fence, has_acl},
    ledger::{has_own_rules, with_ledgers},
    tests::{add, identify, name},
};
use crate::{
    decide::sample_cluster::{Cluster, RULES},
    mirror::{Change, Settings, Takeover},
    records::{AccessRuleRecord, ClientQuotaRecord, Record},
};

const RATE: &str = "producer_byte_rate";

fn acl() -> AclCreation {
    AclCreation {
        resource_type: ResourceType::Group.number(),
        permission_type: ALLOW,
        ..fence("g")
    }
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

/// Whether the cluster has the ACL, and the quota.
fn rules(cluster: &Cluster) -> [bool; 2] {
    [
        has_acl(&cluster.image, &acl()),
        !cluster.image.quotas.is_empty(),
    ]
}

fn set_rules(cluster: &mut Cluster, is_removed: bool) {
    let quota = ClientQuotaRecord {
        entity: user(),
        key: RATE.to_owned(),
        value: Float64(5.0),
        is_removed,
    };
    let records = vec![acl_record(acl(), is_removed), quota.into()];
    cluster.commit(with_ledgers(&cluster.image, records));
}

fn merge(cluster: &mut Cluster, source: &Cluster) {
    let [has_acl, has_quota] = rules(source);
    let quota = has_quota.then(|| EntryData {
        entity: user(),
        values: vec![ValueData {
            key: RATE.to_owned(),
            value: Float64(5.0),
        }],
    });
    let acl = has_acl.then(acl);
    let merged = copy_access(
        &cluster.image,
        &name(),
        Some(acl.as_slice()),
        Some(quota.as_slice()),
    );
    cluster.commit(merged.records);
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
                    1 => merge(&mut active, &standby),
                    _ => merge(&mut standby, &active),
                }
                assert_eq!(rules(&active), [is_set; 2], "{steps:?}, {switch_at}");
            }
            assert_eq!(rules(&standby), [is_set; 2], "{steps:?}, {switch_at}");
        }
    }
}

#[test]
fn a_mirror_without_copies_takes_no_rule_and_forgets_a_deletion_that_the_source_has() {
    let (mut active, mut standby) = (with_mirror(), with_mirror());
    set_rules(&mut standby, false);
    merge(&mut active, &standby);
    assert_eq!(rules(&active), [false; 2]);
    set_rules(&mut active, false);
    set_rules(&mut active, true);
    merge(&mut active, &standby);
    assert!(has_own_rules(&active.image, &name()));
    set_rules(&mut standby, true);
    merge(&mut active, &standby);
    assert!(!has_own_rules(&active.image, &name()));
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
        standby.commit(with_ledgers(&standby.image, records));
    }
    standby.commit(copy_access(&standby.image, &name(), Some(&deny), None).records);
    assert!(has_acl(&standby.image, &deny[0]));
}
