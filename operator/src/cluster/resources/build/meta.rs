//! Labels and selectors, which objects of all kinds have.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    LabelSelector, LabelSelectorRequirement, ObjectMeta,
};
use serde_json::Value;

pub(super) use crate::cluster::model::metadata::Texts;
use crate::cluster::model::{
    metadata::UserMetadata,
    names::{Names, POD_NAME, SET},
};

/// A user's metadata with the operator's, which takes precedence.
pub(super) fn merged(mut user: UserMetadata, labels: Texts, annotations: Texts) -> ObjectMeta {
    user.labels.extend(labels);
    user.annotations.extend(annotations);
    ObjectMeta {
        labels: unless_empty(user.labels),
        annotations: unless_empty(user.annotations),
        ..ObjectMeta::default()
    }
}

/// The labels of every object of a cluster.
pub(super) fn labels(names: &Names) -> Texts {
    names.label_texts()
}

/// Selects the brokers' pods, and no pod that only has the labels of their cluster.
pub(super) fn brokers(names: &Names) -> LabelSelector {
    let exists = |key: &str| LabelSelectorRequirement {
        key: key.to_owned(),
        operator: "Exists".to_owned(),
        values: None,
    };
    LabelSelector {
        match_labels: Some(selector(names)),
        match_expressions: Some(vec![exists(SET), exists(POD_NAME)]),
    }
}

/// The cluster's label. Applications may have it, too.
pub(super) fn selector(names: &Names) -> Texts {
    texts(&names.selector())
}

fn texts(object: &Value) -> Texts {
    let members = object.as_object().into_iter().flatten();
    let members = members.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.into())));
    members.collect()
}

/// One label or annotation.
pub(super) fn one(key: &str, value: impl Into<String>) -> Texts {
    Texts::from([(key.to_owned(), value.into())])
}

/// Selects the objects that have all these labels.
pub(super) fn matching(labels: Texts) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels),
        ..LabelSelector::default()
    }
}

/// A list or a map, unless it is empty.
pub(super) fn unless_empty<T: Default + PartialEq>(items: T) -> Option<T> {
    (items != T::default()).then_some(items)
}
