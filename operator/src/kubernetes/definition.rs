//! Tells a resource that somebody deleted from one that went with its CRD. A watch reports both in
//! the same way.
//!
//! An operator without cluster-wide rights cannot read a CRD. It uses API discovery, where a
//! terminating CRD has no verb `create`. A CRD that is replaced at once still breaks the watch.

use std::time::Duration;

use k8s_openapi::{
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::{Api, Client, Resource};

/// A deletion takes effect this long after the last one. By then `kubectl delete -f` has reached
/// the KafkaCluster, and both discovery and the watch show a deleted CRD.
pub const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// The state of a CRD.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Definition {
    /// It is terminating or missing.
    Removed,
    /// It exists since this time; `None` if the operator may not read it.
    Installed(Option<Time>),
}

impl Definition {
    /// Asks the API server about the CRD of `K`.
    pub async fn read<K: Resource<DynamicType = ()>>(client: &Client) -> kube::Result<Self> {
        let api = Api::<CustomResourceDefinition>::all(client.clone());
        let name = format!("{}.{}", K::plural(&()), K::group(&()));
        let found = match api.get_metadata(&name).await.map(|it| it.metadata) {
            Ok(crd) if crd.deletion_timestamp.is_some() => Ok(Self::Removed),
            Ok(crd) => Ok(Self::Installed(crd.creation_timestamp)),
            Err(kube::Error::Api(status)) if status.code == 403 => {
                Self::discover(client, &K::api_version(&()), &K::plural(&())).await
            }
            Err(error) => Err(error),
        };
        match found {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(Self::Removed),
            found => found,
        }
    }

    async fn discover(client: &Client, version: &str, plural: &str) -> kube::Result<Self> {
        let kinds = client.list_api_group_resources(version).await?.resources;
        let kind = kinds.iter().find(|it| it.name == plural);
        Ok(match kind {
            Some(kind) if kind.verbs.iter().any(|it| it == "create") => Self::Installed(None),
            _ => Self::Removed,
        })
    }

    /// Whether this is still the CRD of a deleted resource. `is_interrupted` says that the watch
    /// broke after the deletion.
    pub fn has_outlived(&self, created: Option<&Time>, is_interrupted: bool) -> bool {
        match (self, created) {
            (Self::Removed, _) => false,
            (Self::Installed(Some(since)), Some(created)) => since <= created,
            (Self::Installed(_), _) => !is_interrupted,
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::Timestamp;

    use super::*;

    #[test]
    fn the_age_of_a_crd_decides_and_without_it_an_unbroken_watch() {
        let at = |second| Some(Time(Timestamp::constant(second, 0)));
        for (definition, expected) in [
            (Definition::Removed, [false, false]),
            (Definition::Installed(at(5)), [true, true]),
            (Definition::Installed(at(6)), [false, false]),
            (Definition::Installed(None), [true, false]),
        ] {
            let found = [false, true].map(|it| definition.has_outlived(at(5).as_ref(), it));
            assert_eq!(found, expected, "{definition:?}");
        }
    }
}
