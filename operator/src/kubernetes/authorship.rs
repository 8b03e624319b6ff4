//! Tells a value that somebody wrote from a default that the API server has stored. Pure.
//!
//! After a server-side apply, no manager owns a defaulted field. Any other write owns the defaults
//! of the objects that it creates, just like the fields that it sent. Only the annotation of a
//! client-side apply tells those apart, so after `kubectl create` or Helm 3 nothing does.
//! `tests/api-server/run` checks these facts on a real API server.

use serde_json::{Value, json};

use super::stored::Stored;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Where the value of a field comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Author {
    /// A manifest or a patch had it.
    User,
    /// It is a default.
    ApiServer,
    /// The resource does not tell.
    Unknown,
}

/// One step of the way to a field.
#[derive(Debug, Clone, Copy)]
pub enum PathStep<'a> {
    /// The member of an object.
    Field(&'a str),
    /// The item with this `name`, in a list whose key is that field.
    Named(&'a str),
}

/// The author of the field at the end of `path`, which begins at the root of the resource.
pub fn author<K>(stored: &Stored<K>, path: &[PathStep<'_>]) -> Author {
    let annotations = stored.metadata.annotations.as_ref();
    let applied = annotations.and_then(|it| it.get(LAST_APPLIED)?.parse::<Value>().ok());
    if applied.as_ref().is_some_and(|it| has(it, path)) {
        return Author::User;
    }
    let managers = stored.managed_fields.as_array();
    let managers = managers.map_or_default(Vec::as_slice);
    let mut owners = managers
        .iter()
        .filter(|it| owned(it, path).is_some())
        .peekable();
    let has_owner = owners.peek().is_some();
    let parent = &path[..path.len().saturating_sub(1)];
    let has_created = |it| owned(it, parent).is_some_and(|it| it.get(".").is_some());
    let has_sent = |it: &'_ Value| it["operation"] == "Apply";
    let is_client_side = |it: &Value| it["manager"] == "kubectl-client-side-apply";
    if owners.any(|it| has_sent(it) || !has_created(it) && !is_client_side(it)) {
        return Author::User;
    }
    let has_manager = managers.iter().any(|it| owned(it, &path[..1]).is_some());
    if applied.is_some() || has_manager && !has_owner {
        return Author::ApiServer;
    }
    Author::Unknown
}

fn has(manifest: &Value, path: &[PathStep<'_>]) -> bool {
    let found = path.iter().try_fold(manifest, |value, step| match step {
        PathStep::Field(name) => value.get(name),
        PathStep::Named(name) => value.as_array()?.iter().find(|it| it["name"] == *name),
    });
    found.is_some_and(|it| !it.is_null())
}

/// The fields that an entry of `managedFields` owns below this path.
fn owned<'a>(manager: &'a Value, path: &[PathStep<'_>]) -> Option<&'a Value> {
    path.iter().try_fold(&manager["fieldsV1"], |fields, step| {
        fields.get(match step {
            PathStep::Field(name) => format!("f:{name}"),
            PathStep::Named(name) => format!("k:{}", json!({ "name": name })),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(manager: &str, operation: &str, spec: &Value) -> Value {
        json!({ "manager": manager, "operation": operation, "fieldsV1": { "f:spec": spec } })
    }

    fn author_of(managers: &[&Value], applied: Option<Value>, path: &[PathStep<'_>]) -> Author {
        let mut metadata = json!({ "managedFields": managers });
        if let Some(spec) = applied {
            metadata["annotations"][LAST_APPLIED] = json!({ "spec": spec }).to_string().into();
        }
        let stored: Stored<()> = serde_json::from_value(json!({ "metadata": metadata })).unwrap();
        author(&stored, path)
    }

    #[test]
    fn only_evidence_names_an_author() {
        let whole = json!({ ".": {}, "f:flag": {} });
        let single = json!({ "f:flag": {} });
        let client = entry("kubectl-client-side-apply", "Update", &whole);
        let removal = entry("kubectl-client-side-apply", "Update", &single);
        let helm = entry("helm", "Update", &whole);
        let patch = entry("kubectl-patch", "Update", &single);
        let with = entry("kubectl", "Apply", &single);
        let without = entry("kubectl", "Apply", &json!({ "f:other": {} }));
        let status = json!({ "operation": "Apply", "fieldsV1": { "f:status": {} } });
        for (managers, applied, expected) in [
            (vec![&client], Some(json!({})), Author::ApiServer),
            (vec![&client], Some(json!({ "flag": false })), Author::User),
            (vec![&removal], Some(json!({})), Author::ApiServer),
            (vec![&patch], Some(json!({})), Author::User),
            (vec![&without], None, Author::ApiServer),
            (vec![&with], None, Author::User),
            (vec![&helm], None, Author::Unknown),
            (vec![&helm, &with], None, Author::User),
            (vec![&status], None, Author::Unknown),
            (vec![], None, Author::Unknown),
        ] {
            let found = author_of(&managers, applied, &["spec", "flag"].map(PathStep::Field));
            assert_eq!(found, expected, "{managers:?}");
        }
    }

    #[test]
    fn the_items_of_a_list_have_their_own_authors() {
        let pools = json!({ "f:pools": { r#"k:{"name":"a"}"#: { ".": {}, "f:flag": {} } } });
        let manager = entry("kubectl", "Apply", &pools);
        for (name, expected) in [("a", Author::User), ("b", Author::ApiServer)] {
            let [spec, pools, flag] = ["spec", "pools", "flag"].map(PathStep::Field);
            let path = [spec, pools, PathStep::Named(name), flag];
            assert_eq!(author_of(&[&manager], None, &path), expected);
        }
    }
}
