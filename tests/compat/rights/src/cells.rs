//! The cells of the matrix: request × resource × operation × situation, each with its ACLs.

use std::collections::BTreeSet;

use odradek_client::admin::acls::{AclBinding, AclResource};
use odradek_protocol::acl::{
    ALLOW, DENY, EVERY_NAME, EVERY_OPERATION, LITERAL, PREFIXED, ResourceType,
};

use crate::probes::{self, Probe, Resource};

/// One request under one set of ACLs.
pub(crate) struct Cell {
    pub(crate) name: String,
    pub(crate) probe: &'static Probe,
    pub(crate) acls: BTreeSet<AclBinding>,
}

pub(crate) fn all() -> Vec<Cell> {
    let mut cells = Vec::new();
    for probe in probes::all() {
        let mut add = |name: &str, acls: Vec<AclBinding>| {
            let granted = probe.granted.iter().map(|it| allow(*it, EVERY_OPERATION));
            cells.push(Cell {
                name: format!("{}, {name}", probe.name),
                probe,
                acls: granted.chain(acls).collect(),
            });
        };
        add("no ACL", Vec::new());
        for &resource in probe.resources {
            let operations = resource.0.operations().iter();
            let operations = operations.map(|it| (it.name(), it.number()));
            for (name, operation) in operations.chain([("ALL", EVERY_OPERATION)]) {
                for (situation, acls) in situations(resource, operation) {
                    add(&format!("{} {name} {situation}", resource.0.name()), acls);
                }
            }
        }
    }
    cells
}

fn situations(resource: Resource, operation: i8) -> Vec<(&'static str, Vec<AclBinding>)> {
    let but = |change: fn(&mut AclBinding)| {
        let mut acl = allow(resource, operation);
        change(&mut acl);
        acl
    };
    let all_else = allow(resource, EVERY_OPERATION);
    let mut situations = vec![
        ("allowed", vec![allow(resource, operation)]),
        ("denied", vec![but(|it| it.permission = DENY), all_else]),
        (
            "for another user",
            vec![but(|it| it.principal = "User:bob".into())],
        ),
        (
            "for every user",
            vec![but(|it| it.principal = "User:*".into())],
        ),
        (
            "for another host",
            vec![but(|it| it.host = "10.0.0.1".into())],
        ),
    ];
    // The cluster has one name and no patterns.
    if resource.0 != ResourceType::Cluster {
        let by_prefix = but(|it| {
            it.resource.pattern_type = PREFIXED;
            it.resource.name.truncate(2);
        });
        let by_wildcard = but(|it| it.resource.name = EVERY_NAME.into());
        situations.extend([
            ("by prefix", vec![by_prefix]),
            ("by wildcard", vec![by_wildcard]),
        ]);
    }
    situations
}

fn allow((resource_type, name): Resource, operation: i8) -> AclBinding {
    AclBinding {
        resource: AclResource {
            resource_type: resource_type.number(),
            name: name.to_owned(),
            pattern_type: LITERAL,
        },
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation,
        permission: ALLOW,
    }
}
