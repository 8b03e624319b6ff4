//! The chart's roles, with all options on. The API server of the tests checks each request by them.

use http::Method;

pub(crate) const ROLES: &str =
    include_str!("../../../charts/odradek-operator/templates/access.yaml");

/// Panics if Kubernetes would refuse this request of the operator.
pub(crate) fn check(method: &Method, path: &str, is_watch: bool) {
    assert!(
        allow(method, path, is_watch),
        "the chart forbids {method} {path}"
    );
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
    let lists = |rule: &str, field: &str, word: &str| {
        let lists = rule.lines().filter_map(|it| it.trim().strip_prefix(field));
        lists
            .flat_map(|it| it.split(['[', ']', ',', ' ', '{']))
            .any(|it| it == word)
    };
    let mut rules = ROLES.split("- apiGroups:");
    rules.any(|rule| lists(rule, "resources:", &resource) && lists(rule, "verbs:", verb))
}

#[test]
fn the_operator_may_read_a_secret_but_not_list_all() {
    let secrets = "/api/v1/namespaces/default/secrets";
    assert!(allow(&Method::GET, &format!("{secrets}/one"), false));
    assert!(!allow(&Method::GET, secrets, false));
    assert!(!allow(&Method::GET, secrets, true));
}
