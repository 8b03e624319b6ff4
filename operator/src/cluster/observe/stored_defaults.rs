//! Removes the defaults that earlier CRDs have stored in a KafkaCluster. Pure.
//!
//! Invariant: a value that a user is known to have written stays. A value of unknown origin stays
//! too, unless the cluster is older than the present defaults. The status then names it.

use crate::{
    crd::{
        cluster::{KafkaCluster, KafkaClusterSpec},
        topic_deletion::TopicDeletion,
        warnings::Warning,
    },
    kubernetes::{
        authorship::{Author, PathStep, author},
        stored::Stored,
    },
};

/// The default of `topicDeletion.gracePeriodSeconds` in earlier CRDs.
const STORED_GRACE_PERIOD: i32 = 60;

/// The fields that are `false` in a resource that does not tell who wrote that.
#[derive(Debug)]
pub struct Doubt {
    /// The specification without them.
    spec: KafkaClusterSpec,
    warning: Warning,
}

impl Doubt {
    /// The resource without these fields, and a warning that names them.
    pub fn resolve(self, resource: &KafkaCluster) -> (Box<KafkaCluster>, Warning) {
        let mut resource = Box::new(resource.clone());
        resource.spec = self.spec;
        (resource, self.warning)
    }
}

/// Unsets the values that are known to be defaults.
pub(super) fn remove(
    stored: &Stored<KafkaCluster>,
    spec: &mut KafkaClusterSpec,
) -> Option<Box<Doubt>> {
    unset(stored, spec, Author::ApiServer);
    let path = ["spec", "topicDeletion", "gracePeriodSeconds"].map(PathStep::Field);
    if let Some(deletion) = &mut spec.topic_deletion
        && deletion.grace_period_seconds == STORED_GRACE_PERIOD
        && author(stored, &path) == Author::ApiServer
    {
        deletion.grace_period_seconds = TopicDeletion::default().grace_period_seconds;
    }
    let mut spec = spec.clone();
    let fields = unset(stored, &mut spec, Author::Unknown);
    let message = format!(
        "the operator ignores the value false in {}, because it may be a default of an earlier \
         CRD. Set each field to null with kubectl patch. To keep false, set it again afterwards",
        fields.join(" and ")
    );
    let warning = Warning::new("StoredDefault", message);
    (!fields.is_empty()).then(|| Box::new(Doubt { spec, warning }))
}

/// Unsets each `false` of this author, and returns the names of these fields.
fn unset(stored: &Stored<KafkaCluster>, spec: &mut KafkaClusterSpec, by: Author) -> Vec<String> {
    let [root, policy, pools] = ["spec", "networkPolicy", "pools"].map(PathStep::Field);
    let [storage, retain] = ["storage", "retainPersistentVolumes"].map(PathStep::Field);
    let mut names = Vec::new();
    let mut check = |field: &mut Option<bool>, path: &[PathStep<'_>], name: &str| {
        let taken = field.take_if(|it| !*it && author(stored, path) == by);
        names.extend(taken.map(|_| format!("spec.{name}")));
    };
    check(&mut spec.network_policy, &[root, policy], "networkPolicy");
    let name = "storage.retainPersistentVolumes";
    let field = &mut spec.storage.retain_persistent_volumes;
    check(field, &[root, storage, retain], name);
    for pool in &mut spec.pools {
        if let Some(own) = &mut pool.storage {
            let path = [root, pools, PathStep::Named(&pool.name), storage, retain];
            let name = format!("pools[{}].{name}", pool.name);
            check(&mut own.retain_persistent_volumes, &path, &name);
        }
    }
    names
}
