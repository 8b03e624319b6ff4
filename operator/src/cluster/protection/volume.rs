//! Reads and writes the PVs of a cluster. Their labels lead to them when their PVCs are gone.

use kube::{
    Client, ResourceExt,
    api::{DynamicObject, ListParams, Patch},
};
use serde_json::{Value, json};

use crate::{
    brokers::Quorum,
    cluster::{
        model::{id_range::ID_RANGE, names::Names},
        observe::objects::{Claim, Observed, QUORUM, persistent_volumes},
        resources::{
            apply::{WriteError, manager, refused},
            recreate::failed,
        },
    },
    crd::pool::IdRange,
    kubernetes::difference::thousandths,
};

/// The label with the cluster's name. The usual label would expose PVs to `kubectl delete -l`.
pub(crate) const VOLUME_OF: &str = "kafka.odradek.io/volume-of";
const NAMESPACE: &str = "kafka.odradek.io/volume-of-namespace";
const RETAINED_FOR: &str = "kafka.odradek.io/retained-for";
const RETAINED_IN_ADVANCE: &str = "kafka.odradek.io/retained-in-advance";

/// The value of [`RETAINED_FOR`] while no PVC is deleted, but PVCs lack the pods that hold them.
const OUTAGE: &str = "outage";

/// Its value while the PV is retained only because the specification asks for nothing else.
const DEFAULT: &str = "default";

/// A broker's PV.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Volume {
    pub(super) name: String,
    pub(super) uid: String,
    /// The pod whose PVC its `claimRef` names.
    pub(super) pod: String,
    /// The UID in its `claimRef`. A reserved PV has none.
    pub(super) claim_uid: Option<String>,
    /// The quorum of its cluster, while it has the labels.
    pub(super) quorum: Option<Quorum>,
    /// The range of its node's id, in a cluster whose ids do not follow from its specification.
    pub(super) range: Option<IdRange>,
    pub(super) is_retained: bool,
    /// The UID of the deleted PVC for which the operator has changed the reclaim policy.
    pub(super) retained_for: Option<String>,
    /// Whether its cluster has or had `retainPersistentVolumes`, perhaps by default.
    pub(super) is_retained_in_advance: bool,
    /// Whether Kubernetes confirms that the PVC of `claim_uid` is gone.
    pub(super) is_released: bool,
    pub(super) is_terminating: bool,
    /// Whether the operator may not read it.
    pub(super) is_hidden: bool,
    pub(super) spec: Value,
    /// Its `resourceVersion`. `None` if only its PVC could be read.
    pub(super) version: Option<String>,
}

impl Volume {
    fn parse(names: &Names, object: &DynamicObject) -> Option<Self> {
        let spec = &object.data["spec"];
        let annotations = object.annotations();
        let claim = &spec["claimRef"];
        let pod = claim["name"].as_str()?.strip_prefix("data-")?;
        let has_label =
            |key: &str, value: &str| object.labels().get(key).is_some_and(|it| it == value);
        let has_labels =
            has_label(VOLUME_OF, names.cluster()) && has_label(NAMESPACE, names.namespace());
        let quorum = annotations.get(QUORUM).filter(|_| has_labels);
        (claim["namespace"] == names.namespace()).then(|| Self {
            name: object.name_any(),
            uid: object.uid().unwrap_or_default(),
            pod: pod.to_owned(),
            claim_uid: claim["uid"].as_str().map(str::to_owned),
            quorum: quorum.and_then(|it| serde_json::from_str(it).ok()),
            range: annotations
                .get(ID_RANGE)
                .and_then(|it| serde_json::from_str(it).ok()),
            is_retained: spec["persistentVolumeReclaimPolicy"] == "Retain",
            retained_for: annotations.get(RETAINED_FOR).cloned(),
            is_retained_in_advance: annotations.contains_key(RETAINED_IN_ADVANCE),
            is_released: object.data["status"]["phase"] == "Released",
            is_terminating: object.metadata.deletion_timestamp.is_some(),
            is_hidden: false,
            spec: spec.clone(),
            version: object.resource_version(),
        })
    }

    pub(super) fn cluster_id(&self) -> Option<&str> {
        Some(&self.quorum.as_ref()?.cluster_id)
    }

    pub(super) fn is_of(&self, claim: &Claim) -> bool {
        claim.volume.as_ref() == Some(&self.name)
    }

    pub(super) fn is_bound_to(&self, claim: &Claim) -> bool {
        self.claim_uid.as_ref() == Some(&claim.uid)
    }

    pub(super) fn is_reserved(&self) -> bool {
        self.claim_uid.is_none()
    }

    /// Whether Kubernetes would bind it to a PVC from the same template.
    pub(super) fn fits(&self, claim: &Claim) -> bool {
        thousandths(&claim.size) <= thousandths(&self.spec["capacity"]["storage"])
            && self.spec["volumeAttributesClassName"].is_null()
    }

    pub(super) fn retain(&mut self, claim_uid: &str) {
        if !self.is_retained || self.is_retained_for_outage() || self.is_retained_by_default() {
            self.is_retained = true;
            self.retained_for = Some(claim_uid.to_owned());
        }
    }

    pub(super) fn retain_for_outage(&mut self) {
        if !self.is_retained {
            self.retain(OUTAGE);
        }
    }

    /// Notes the cause only if the operator has changed the reclaim policy, so that
    /// [`Self::end_default`] never undoes the choice of a StorageClass or a person. `is_rebound`
    /// says that an earlier cause has passed.
    pub(super) fn retain_by_default(&mut self, is_rebound: bool) {
        if !self.is_retained || self.is_retained_for_outage() || is_rebound {
            self.is_retained = true;
            self.retained_for = Some(DEFAULT.to_owned());
        }
        self.is_retained_in_advance = true;
    }

    pub(super) fn is_retained_by_default(&self) -> bool {
        self.retained_for.as_deref() == Some(DEFAULT)
    }

    /// Gives the PV its reclaim policy back, unless there is another cause to retain it.
    pub(super) fn end_default(&mut self) {
        if self.is_retained_by_default() {
            self.is_retained = false;
            self.retained_for = None;
        }
    }

    pub(super) fn is_retained_for_outage(&self) -> bool {
        self.retained_for.as_deref() == Some(OUTAGE)
    }

    /// Leaves a terminating PV bound, because only that keeps it from vanishing.
    pub(super) fn reserve(&mut self) {
        if !self.is_terminating {
            self.claim_uid = None;
        }
    }

    /// Writes the differences. Returns `false` if there are none, or if the operator may not.
    pub(super) async fn update(
        &mut self,
        client: &Client,
        names: &Names,
        wanted: Self,
    ) -> Result<bool, WriteError> {
        if *self == wanted || self.version.is_none() {
            return Ok(false);
        }
        let patch = Patch::Merge(self.patch(names, &wanted));
        let written = persistent_volumes(client)
            .patch(&self.name, &manager(), &patch)
            .await;
        match written.map_err(failed(format!("write PersistentVolume {}", self.name))) {
            Ok(object) => {
                *self = Self::parse(names, &object).unwrap_or(wanted);
                Ok(true)
            }
            Err(error) if refused(&error).is_some() => {
                tracing::debug!("{error}");
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Labels and `Retain` are always safe, so no concurrent write may make them fail.
    fn patch(&self, names: &Names, wanted: &Self) -> Value {
        let mut patch = json!({});
        if self.quorum != wanted.quorum {
            let quorum = wanted.quorum.as_ref();
            patch["metadata"] = json!({
                "labels": {
                    VOLUME_OF: quorum.map(|_| names.cluster()),
                    NAMESPACE: quorum.map(|_| names.namespace()),
                },
                "annotations": { QUORUM: quorum.map(|it| json!(it).to_string()) },
            });
        }
        if self.range != wanted.range {
            patch["metadata"]["annotations"][ID_RANGE] = json!(wanted.range).to_string().into();
        }
        if (self.is_retained, &self.retained_for) != (wanted.is_retained, &wanted.retained_for) {
            let policy = if wanted.is_retained {
                "Retain"
            } else {
                "Delete"
            };
            patch["spec"]["persistentVolumeReclaimPolicy"] = policy.into();
            patch["metadata"]["annotations"][RETAINED_FOR] = json!(wanted.retained_for);
        }
        if wanted.is_retained_in_advance {
            patch["metadata"]["annotations"][RETAINED_IN_ADVANCE] = "true".into();
        }
        let rebinds = self.claim_uid != wanted.claim_uid;
        if rebinds {
            patch["spec"]["claimRef"] = json!({ "uid": wanted.claim_uid, "resourceVersion": null });
        }
        if rebinds || self.is_retained && !wanted.is_retained {
            patch["metadata"]["resourceVersion"] = json!(self.version);
        }
        patch
    }
}

/// The labelled PVs and those of the PVCs, in the order of their pods.
pub(super) async fn read(
    client: &Client,
    names: &Names,
    observed: &Observed,
) -> kube::Result<Vec<Volume>> {
    let api = persistent_volumes(client);
    let labels = format!(
        "{VOLUME_OF}={},{NAMESPACE}={}",
        names.cluster(),
        names.namespace()
    );
    let (listed, mut may_read) = match api.list(&ListParams::default().labels(&labels)).await {
        Ok(list) => (list.items, true),
        Err(kube::Error::Api(status)) if status.code == 403 => (Vec::new(), false),
        Err(error) => return Err(error),
    };
    let mut volumes: Vec<_> = listed
        .iter()
        .filter_map(|it| Volume::parse(names, it))
        .collect();
    for claim in observed.claims.iter().chain(&observed.deleted_claims) {
        let is_listed = volumes.iter().any(|it| it.is_of(claim));
        let Some(name) = claim.volume.as_ref().filter(|_| !is_listed) else {
            continue;
        };
        let object = if may_read {
            let read = api.get_opt(name).await;
            may_read = !matches!(&read, Err(kube::Error::Api(status)) if status.code == 403);
            if may_read { read? } else { None }
        } else {
            None
        };
        match object.and_then(|it| Volume::parse(names, &it)) {
            Some(volume) => volumes.push(volume),
            None if may_read && claim.is_lost => {}
            None => volumes.push(Volume {
                name: name.clone(),
                pod: claim.pod.clone(),
                claim_uid: Some(claim.uid.clone()),
                is_hidden: !may_read,
                ..Volume::default()
            }),
        }
    }
    volumes.sort_by(|one, other| one.pod.cmp(&other.pod));
    Ok(volumes)
}
