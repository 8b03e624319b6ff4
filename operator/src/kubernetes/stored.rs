//! A resource as the API server stores it, whatever its content. A watch of typed resources stops
//! at the first one that cannot be parsed, and so hides all others. A watch of [`Stored`] does not.

use std::{borrow::Cow, fmt, marker::PhantomData};

use kube::{Resource, api::ObjectMeta};
use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor},
};
use serde_json::{Map, Value};

/// Lists and maps below this depth are read as `null`. The API server stores deeper documents than
/// `serde_json` reads.
const DEPTH_MAX: usize = 32;

/// A resource of the kind `K` that is not parsed yet.
#[derive(Debug, Clone)]
pub struct Stored<K> {
    /// Its metadata, without `managedFields`: they are large, and caches keep the metadata.
    pub metadata: ObjectMeta,
    /// Its `managedFields`, or `null`.
    pub managed_fields: Value,
    /// Its specification.
    pub spec: Value,
    /// Its status, or `null`.
    pub status: Value,
    kind: PhantomData<fn() -> K>,
}

impl<'de, K> Deserialize<'de> for Stored<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut document = Shallow(DEPTH_MAX).deserialize(deserializer)?;
        let mut take = |path| document.pointer_mut(path).map_or(Value::Null, Value::take);
        Ok(Self {
            managed_fields: take("/metadata/managedFields"),
            metadata: serde_json::from_value(take("/metadata")).map_err(de::Error::custom)?,
            spec: take("/spec"),
            status: take("/status"),
            kind: PhantomData,
        })
    }
}

impl<K: Resource> Resource for Stored<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::kind(dynamic)
    }

    fn group(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::group(dynamic)
    }

    fn version(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::version(dynamic)
    }

    fn plural(dynamic: &Self::DynamicType) -> Cow<'_, str> {
        K::plural(dynamic)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// Reads any JSON value down to this depth.
#[derive(Clone, Copy)]
struct Shallow(usize);

impl<'de> DeserializeSeed<'de> for Shallow {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        match self.0.checked_sub(1) {
            Some(depth) => deserializer.deserialize_any(Self(depth)),
            None => IgnoredAny::deserialize(deserializer).map(|_| Value::Null),
        }
    }
}

impl<'de> Visitor<'de> for Shallow {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element_seed(self)? {
            items.push(item);
        }
        Ok(items.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut members = Map::new();
        while let Some(name) = access.next_key()? {
            members.insert(name, access.next_value_seed(self)?);
        }
        Ok(members.into())
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use kube::api::WatchEvent;

    use super::*;

    #[test]
    fn an_event_with_a_very_deep_value_is_read() {
        let deep = format!("{}{}", "[".repeat(1_000), "]".repeat(1_000));
        let line = format!(
            r#"{{"type": "ADDED", "object": {{
                "metadata": {{"name": "a", "managedFields": [{{"fieldsV1": {deep}}}]}},
                "spec": {{"deep": {deep}, "flat": [0.5, -1, true, null, "text"]}}
            }}}}"#
        );
        assert!(serde_json::from_str::<Value>(&line).is_err());
        let event: WatchEvent<Stored<Pod>> = serde_json::from_str(&line).unwrap();
        let WatchEvent::Added(stored) = event else {
            panic!("another event");
        };
        assert_eq!(stored.metadata.name.as_deref(), Some("a"));
        assert_eq!(stored.metadata.managed_fields, None);
        let flat = stored.spec["flat"].to_string();
        assert_eq!(flat, r#"[0.5,-1,true,null,"text"]"#);
    }
}
