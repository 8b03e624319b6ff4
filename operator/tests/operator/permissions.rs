//! The chart's roles, with all options on. The API server of the tests checks each request by them.

use std::{collections::BTreeSet, sync::LazyLock};

use http::{Method, Request, header::ACCEPT, request::Parts};

pub(crate) const ROLES: &str =
    include_str!("../../../charts/odradek-operator/templates/access.yaml");

/// Each resource with each verb that a rule names for it.
static ALLOWED: LazyLock<BTreeSet<(&str, &str)>> = LazyLock::new(|| {
    let words = |rule: &'static str, field: &'static str| {
        let lists = rule
            .lines()
            .filter_map(move |it| it.trim().strip_prefix(field));
        lists.flat_map(|it| it.split(['[', ']', ',', ' ', '{']))
    };
    let mut allowed = BTreeSet::new();
    for rule in ROLES.split("- apiGroups:") {
        for resource in words(rule, "resources:") {
            allowed.extend(words(rule, "verbs:").map(|verb| (resource, verb)));
        }
    }
    allowed
});

/// Panics if Kubernetes would refuse this request of the operator, or if it reads too much.
pub(crate) fn check(request: &Parts, is_watch: bool) {
    let (method, path) = (&request.method, request.uri.path());
    assert!(!exposes_other_secrets(request), "{request:?}");
    assert!(
        allow(method, path, is_watch),
        "the chart forbids {method} {path}"
    );
}

/// RBAC cannot limit a list to labels or to metadata, so the operator must limit itself.
fn exposes_other_secrets(request: &Parts) -> bool {
    let query = request.uri.query().unwrap_or_default();
    let accept = request.headers.get(ACCEPT).and_then(|it| it.to_str().ok());
    let is_limited = query.contains("labelSelector=kafka.odradek.io%2Fcluster")
        && accept.is_some_and(|it| it.contains("as=PartialObjectMetadata"));
    request.method == Method::GET && request.uri.path().ends_with("/secrets") && !is_limited
}

/// Whether a rule of the chart names the resource and the verb of this request.
fn allow(method: &Method, path: &str, is_watch: bool) -> bool {
    let group_parts = if path.starts_with("/apis/") { 4 } else { 3 };
    let mut parts: Vec<_> = path.split('/').skip(group_parts).collect();
    if let ["namespaces", _, _, ..] = parts[..] {
        parts.drain(..2);
    }
    let resource = match parts[..] {
        // Everybody may ask which kinds exist.
        [] => return true,
        [resource, _, subresource] => format!("{resource}/{subresource}"),
        [resource, ..] => resource.to_owned(),
    };
    let verb = match *method {
        Method::GET if is_watch => "watch",
        Method::GET if parts.len() == 1 => "list",
        Method::POST => "create",
        Method::PUT => "update",
        _ => &method.as_str().to_lowercase(),
    };
    ALLOWED.contains(&(&*resource, verb))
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
