//! The user and group ids that OpenShift assigns to a namespace.
//!
//! The pods name these ids, and do not leave them to OpenShift's admission: it does not act in
//! every namespace or for every account, and a pod without `fsGroup` cannot write its volume.

use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject},
};

use crate::cluster::model::{metadata::Texts, pod_revision::Ids};

const USERS: &str = "openshift.io/sa.scc.uid-range";
const GROUPS: &str = "openshift.io/sa.scc.supplemental-groups";

/// The ids of a namespace. `None` if it has none, or if the operator may not read it.
pub(crate) async fn assigned_ids(client: &Client, name: &str) -> kube::Result<Option<Ids>> {
    let kind = ApiResource::erase::<Namespace>(&());
    let namespaces: Api<DynamicObject> = Api::all_with(client.clone(), &kind);
    match namespaces.get_opt(name).await {
        Ok(namespace) => Ok(namespace.and_then(|it| ids(it.annotations()))),
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(None),
        Err(error) => Err(error),
    }
}

/// The first id of each range, as OpenShift chooses. It accepts no other `fsGroup`.
fn ids(annotations: &Texts) -> Option<Ids> {
    let first = |key| {
        annotations
            .get(key)?
            .split(['/', '-'])
            .next()?
            .trim()
            .parse()
            .ok()
    };
    let user = first(USERS).filter(|user| *user != 0)?;
    let group = first(GROUPS).unwrap_or(user);
    Some(Ids { user, group })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_have_a_size_or_an_end() {
        let read = |users: &str, groups: &str| {
            let annotations = [(USERS.into(), users.into()), (GROUPS.into(), groups.into())];
            ids(&annotations.into()).map(|it| (it.user, it.group))
        };
        assert_eq!(read("5000/100", "7000-7100,9000/5"), Some((5000, 7000)));
        assert_eq!(read("5000-5100", ""), Some((5000, 5000)));
        assert_eq!(read("0/100", "7000/100"), None);
        assert_eq!(read("any", ""), None);
    }
}
