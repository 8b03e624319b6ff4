//! The chart's roles, with all options on. The API server of the tests checks each request by them.

use std::{env, fmt, fs::File, io::Write, sync::LazyLock};

use http::{
    Method, Request,
    header::{ACCEPT, CONTENT_TYPE},
    request::Parts,
};

pub(crate) const ROLES: &str =
    include_str!("../../../charts/odradek-operator/templates/_rules.tpl");

/// The variable that names a file. It gets a line for each permission that a request uses.
pub(crate) const AUDIT_LOG: &str = "ODRADEK_TEST_AUDIT_LOG";

/// One verb for one resource in one role.
#[derive(Clone, Copy)]
pub(crate) struct Permission<'a> {
    role: &'a str,
    verb: &'a str,
    group: &'a str,
    resource: &'a str,
}

impl fmt::Display for Permission<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            role,
            verb,
            group,
            resource,
        } = self;
        let dot = if group.is_empty() { "" } else { "." };
        write!(f, "{role}: {verb} {resource}{dot}{group}")
    }
}

pub(crate) static GRANTED: LazyLock<Vec<Permission<'static>>> = LazyLock::new(|| {
    let mut granted = Vec::new();
    for definition in ROLES.split("define \"operator.rules.").skip(1) {
        let (role, rules) = definition.split_once('"').expect("a quoted name");
        for rule in rules.split("\n- ").skip(1) {
            for group in items(rule, "apiGroups: [") {
                for resource in items(rule, "resources: [") {
                    let permission = |verb| Permission {
                        role,
                        verb,
                        group,
                        resource,
                    };
                    granted.extend(items(rule, "verbs: [").map(permission));
                }
            }
        }
    }
    granted
});

/// The items of a list in a rule, without the template actions that follow them.
fn items(rule: &'static str, start: &'static str) -> impl Iterator<Item = &'static str> {
    let list = rule
        .split_once(start)
        .and_then(|(_, it)| it.split_once(']'));
    let items = list.expect("each rule has this list").0.split(',');
    items.filter_map(|it| Some(it.split('{').next()?.trim_matches([' ', '"'])))
}

/// Panics if no role allows this request of the operator, or if it reads too much.
pub(crate) fn check(request: &Parts, is_watch: bool, object_exists: bool) {
    assert!(!exposes_other_secrets(request), "{request:?}");
    let mut parts = request.uri.path().split('/').skip(1);
    let group = (parts.next() == Some("apis"))
        .then(|| parts.next())
        .flatten();
    let group = group.unwrap_or_default();
    let parts = parts.skip(1).collect::<Vec<_>>();
    let (namespace, parts) = match parts[..] {
        ["namespaces", namespace, _, ..] => (Some(namespace), &parts[2..]),
        _ => (None, &parts[..]),
    };
    let resource = &*match *parts {
        // Everybody may ask which kinds exist.
        [] => return,
        [resource, _, subresource] => format!("{resource}/{subresource}"),
        [resource, ..] => resource.to_owned(),
    };
    let content = request.headers.get(CONTENT_TYPE);
    let is_apply = content.is_some_and(|it| it == "application/apply-patch+yaml");
    let verbs: &[&str] = match request.method {
        Method::GET if is_watch => &["watch"],
        Method::GET if parts.len() == 1 => &["list"],
        Method::GET => &["get"],
        Method::POST => &["create"],
        Method::PUT => &["update"],
        Method::PATCH if is_apply && parts.len() == 2 && !object_exists => &["patch", "create"],
        Method::PATCH => &["patch"],
        _ if parts.len() == 1 => &["deletecollection"],
        _ => &["delete"],
    };
    let role = role(namespace, group, resource);
    for &verb in verbs {
        let needed = Permission {
            role,
            verb,
            group,
            resource,
        };
        let mut granted = GRANTED.iter().map(|it| (it.verb, it.group, it.resource));
        assert!(
            granted.any(|it| it == (verb, group, resource)),
            "the chart forbids {needed}"
        );
        audit(needed);
    }
}

/// The role for a request, by the namespaces that the scenarios of `least_privilege` use.
fn role(namespace: Option<&str>, group: &str, resource: &str) -> &'static str {
    let mut policies = GRANTED.iter().filter(|it| it.role == "policies");
    match (namespace, resource) {
        _ if policies.any(|it| it.group == group) => "policies",
        (_, "leases") => "election",
        (_, "nodes" | "persistentvolumes" | "storageclasses") => "nodes",
        (_, "customresourcedefinitions") => "definitions",
        (Some("odradek-system"), "configmaps") => "publicBackup",
        (Some("odradek-system"), _) => "backup",
        (Some("shop" | "bank"), _) => "applications",
        _ => "managed",
    }
}

fn audit(permission: Permission<'_>) {
    static LOG: LazyLock<Option<File>> = LazyLock::new(|| {
        let file = File::options().append(true).open(env::var_os(AUDIT_LOG)?);
        Some(file.expect("the parent has created it"))
    });
    if let Some(mut file) = LOG.as_ref() {
        // One write for each line, because tests run in parallel.
        let line = format!("{permission}\n");
        file.write_all(line.as_bytes()).expect("a writable file");
    }
}

/// RBAC cannot limit a list to labels or to metadata, so the operator must limit itself.
fn exposes_other_secrets(request: &Parts) -> bool {
    let query = request.uri.query().unwrap_or_default();
    let accept = request.headers.get(ACCEPT).and_then(|it| it.to_str().ok());
    let is_limited = query.contains("labelSelector=kafka.odradek.io%2Fcluster")
        && accept.is_some_and(|it| it.contains("as=PartialObjectMetadata"));
    request.method == Method::GET && request.uri.path().ends_with("/secrets") && !is_limited
}

#[test]
fn the_operator_may_list_only_the_metadata_of_its_own_secrets() {
    let exposes = |rest: &str, accept: &str| {
        let request = Request::get(format!("/api/v1/namespaces/default/secrets{rest}"));
        let request = request.header(ACCEPT, accept).body(()).expect("a request");
        exposes_other_secrets(&request.into_parts().0)
    };
    let own = "?labelSelector=kafka.odradek.io%2Fcluster";
    let metadata = "application/json;as=PartialObjectMetadataList";
    assert!(!exposes("/one", "application/json"));
    assert!(!exposes(own, metadata));
    assert!(exposes(own, "application/json"));
    assert!(exposes("", metadata));
}
