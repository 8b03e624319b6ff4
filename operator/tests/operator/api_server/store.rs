//! Writes objects, and records each change for the watches.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Change, State};

impl State {
    /// An object after a merge patch, which may name the version that it is for.
    pub(super) fn patched(&self, path: &str, patch: Value) -> Result<Value, StatusCode> {
        let object = self.objects.get(path);
        let mut object = object.cloned().ok_or(StatusCode::NOT_FOUND)?;
        for precondition in ["resourceVersion", "uid"] {
            let expected = &patch["metadata"][precondition];
            if !expected.is_null() && *expected != object["metadata"][precondition] {
                return Err(StatusCode::CONFLICT);
            }
        }
        merge(&mut object, patch);
        Ok(object)
    }

    pub(super) fn write(&mut self, path: &str, method: &Method, document: Value) -> Value {
        if let Some(path) = path.strip_suffix("/status") {
            let mut object = self.objects.get(path).cloned().unwrap_or_default();
            let applied = &document["status"];
            let members = applied.as_object().map_or(0, serde_json::Map::len);
            match applied["conditions"].as_array() {
                // This field manager owns only conditions.
                Some(conditions) if members == 1 => {
                    apply_conditions(&mut object["status"]["conditions"], conditions);
                }
                None if members == 1 && applied["budgets"].is_array() => {
                    object["status"]["budgets"] = applied["budgets"].clone();
                }
                _ => {
                    let budgets = object["status"].get("budgets").cloned();
                    object["status"] = applied.clone();
                    if let Some(budgets) = budgets {
                        object["status"]["budgets"] = budgets;
                    }
                }
            }
            return self.store(path, object);
        }
        if *method == Method::POST {
            let name = document["metadata"]["name"].as_str().unwrap_or_default();
            return self.store(&format!("{path}/{name}"), document);
        }
        self.store(path, document)
    }

    /// Stores an object, and adds the fields that only the server sets.
    pub(super) fn store(&mut self, path: &str, mut object: Value) -> Value {
        let earlier = self.objects.get(path).unwrap_or(&Value::Null);
        if object.get("status").is_none() && earlier.get("status").is_some() {
            object["status"] = earlier["status"].clone();
        }
        self.version += 1;
        let metadata = &mut object["metadata"];
        metadata["resourceVersion"] = self.version.to_string().into();
        // An object has the same uid in every run of a test, and its successor has another one.
        let deletions = self.deletions.get(path).copied().unwrap_or(0);
        metadata["uid"] = format!("uid {deletions} of {path}").into();
        let changed = earlier["spec"] != object["spec"];
        let generation = earlier["metadata"]["generation"].as_u64().unwrap_or(0);
        object["metadata"]["generation"] = (generation + u64::from(changed)).into();
        let is_new = self
            .objects
            .insert(path.to_owned(), object.clone())
            .is_none();
        self.tell(if is_new { "ADDED" } else { "MODIFIED" }, path, &object);
        object
    }

    pub(super) fn delete(&mut self, path: &str) -> Option<Value> {
        let mut object = self.objects.remove(path)?;
        *self.deletions.entry(path.to_owned()).or_default() += 1;
        self.version += 1;
        object["metadata"]["resourceVersion"] = self.version.to_string().into();
        self.tell("DELETED", path, &object);
        Some(object)
    }

    fn tell(&mut self, type_: &'static str, path: &str, object: &Value) {
        self.changes.push(Change {
            version: self.version,
            path: path.to_owned(),
            type_,
            object: object.clone(),
        });
        self.news.send_replace(self.version);
    }
}

/// Server-side apply of a list whose items are identified by their `type`.
fn apply_conditions(present: &mut Value, applied: &[Value]) {
    let mut conditions = present.as_array().cloned().unwrap_or_default();
    conditions.retain(|old| applied.iter().all(|new| new["type"] != old["type"]));
    conditions.extend_from_slice(applied);
    *present = conditions.into();
}

/// Applies a merge patch (RFC 7396).
pub(crate) fn merge(object: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *object = patch;
        return;
    };
    if !object.is_object() {
        *object = json!({});
    }
    for (name, value) in patch {
        match value {
            Value::Null => {
                object.as_object_mut().expect("an object").remove(&name);
            }
            value => merge(&mut object[&name], value),
        }
    }
}
