//! Decides which generated Secrets to back up, and which to restore. Pure.

use serde_json::{Map, Value, json};

use super::volume::Volume;
use crate::{
    cluster::{
        model::names::{MIRROR_FILE_SUFFIX, Names},
        observe::objects::annotation,
        resources::{build::retained, ownership::owners, plan::belongs_elsewhere, write::Write},
        tls::REPLACED,
    },
    crd::{cluster::DeletionPolicy, warnings::Warning},
    kubernetes::{
        difference::differs,
        manifest::{Kind, Manifest, Origin},
    },
    pki::renewal::stored_authority,
};

/// The label with the cluster's name. The usual label would expose backups to `kubectl delete -l`.
const BACKUP_OF: &str = "kafka.odradek.io/backup-of";

/// The annotation of a backup with `KIND/UID` of the object whose deletion takes the original.
const DELETED_WITH: &str = "kafka.odradek.io/deleted-with";

/// One of the [originals](Backups::originals) and its backup, as they were read.
pub(super) struct Pair {
    pub(super) kind: Kind,
    pub(super) name: String,
    pub(super) original: Option<Value>,
    pub(super) backup: Option<Value>,
}

pub(super) enum BackupStep {
    /// A write in the operator's namespace.
    BackUp(Write),
    Restore {
        /// Deletes the original, if the garbage collector has yet to do so.
        leftover: Option<Write>,
        manifest: Manifest,
    },
}

/// The backups of one cluster.
pub(super) struct Backups<'a> {
    pub(super) names: &'a Names,
    /// The same names in the operator's namespace.
    pub(super) location: Names,
    pub(super) origin: Origin,
    pub(super) policy: DeletionPolicy,
    pub(super) namespace_uid: Option<String>,
    pub(super) cluster_id: &'a str,
    /// The PVs that the cluster has or gets.
    pub(super) volumes: &'a [&'a Volume],
    /// Whether keys and passwords may be copied.
    pub(super) has_secrets: bool,
}

impl Backups<'_> {
    /// The Secrets that cannot be generated again, and the ConfigMaps that describe them. A
    /// replaced CA is backed up before its successor overwrites it.
    ///
    /// The ledger of the users has nothing secret, and is always among them. Without it, no
    /// KafkaUser could revoke the account that the brokers have kept.
    pub(super) fn originals(&self) -> Vec<(Kind, String)> {
        let names = self.names;
        let secrets = [
            (Kind::Secret, names.previous_authority()),
            (Kind::ConfigMap, names.authority()),
            (Kind::Secret, names.authority()),
            (Kind::Secret, names.listeners_certificate()),
            (Kind::Secret, names.brokers()),
            (Kind::Secret, names.passwords()),
        ];
        let secrets = secrets.into_iter().filter(|_| self.has_secrets);
        secrets.chain([(Kind::ConfigMap, names.ledger())]).collect()
    }

    /// The name of a backup. With the cluster id, a new cluster overwrites none of an earlier one.
    pub(super) fn name(&self, original: &str) -> String {
        let id = self.cluster_id.bytes().take(8);
        let id = id.fold(0, |all, byte| all << 8 | u64::from(byte));
        format!("{}.{id:x}.{original}", self.names.namespace())
    }

    /// The backups of the CA and of the one that it has replaced.
    pub(super) fn authorities(&self, pairs: &[Pair]) -> Vec<Value> {
        let pairs = pairs.iter().filter(|it| self.is_authority(it));
        pairs
            .filter_map(|it| self.usable(it).map(content))
            .collect()
    }

    pub(super) fn plan(&self, pairs: &[Pair]) -> Vec<BackupStep> {
        let public = pairs.iter().find(|it| self.is_bundle(it));
        let is_resolved = public
            .and_then(|it| it.original.as_ref())
            .is_some_and(|it| annotation(it, REPLACED).is_none_or(str::is_empty));
        let mut steps = Vec::new();
        for pair in pairs {
            let write = if let Some(manifest) = self.restored(pair) {
                let write = self.back_up(pair, &manifest.document);
                let leftover = pair.original.as_ref().and_then(|it| delete(pair.kind, it));
                steps.push(BackupStep::Restore { leftover, manifest });
                write
            } else if let Some(original) = &pair.original {
                self.back_up(pair, original)
            } else if is_resolved && pair.name == self.names.previous_authority() {
                self.usable(pair).and_then(|it| delete(pair.kind, it))
            } else {
                None
            };
            steps.extend(write.map(BackupStep::BackUp));
        }
        steps
    }

    pub(super) fn warning(&self, cause: &str) -> Warning {
        let (what, kinds) = if self.has_secrets {
            ("the CA and the passwords", "Secrets and ConfigMaps")
        } else {
            ("the list of the operator's users", "ConfigMaps")
        };
        let message = format!(
            "{what} would not survive a deleted namespace or CRD. Let the operator write {kinds} \
             in the namespace {}: {cause}",
            self.location.namespace()
        );
        Warning::new("SecretsNotBackedUp", message)
    }

    /// The object to put back. The CA's ConfigMap has no key, so it returns after any deletion.
    fn restored(&self, pair: &Pair) -> Option<Manifest> {
        let backup = self.usable(pair)?;
        let (kind, uid) = annotation(backup, DELETED_WITH)?.split_once('/')?;
        let is_parent_gone = match kind {
            "Namespace" => {
                !uid.is_empty() && self.namespace_uid.as_ref().is_some_and(|it| it != uid)
            }
            _ => self.origin.owner["uid"] != uid,
        };
        let is_leftover = |it: &Value| {
            matches!(owners(it), [only] if only["uid"] == uid)
                && it["metadata"]["deletionTimestamp"].is_null()
        };
        let body = match &pair.original {
            None if is_parent_gone || self.is_bundle(pair) => content(backup),
            Some(it) if is_parent_gone && is_leftover(it) => content(it),
            _ => return None,
        };
        let manifest = Manifest::new(pair.kind, &pair.name, &self.origin, body);
        Some(retained(manifest, &self.origin))
    }

    /// The write of an outdated backup, unless the original is corrupt or not the cluster's.
    fn back_up(&self, pair: &Pair, original: &Value) -> Option<Write> {
        let mut body = content(original);
        let (kind, uid) = match self.policy {
            DeletionPolicy::Retain if owners(original).is_empty() => {
                ("Namespace", self.namespace_uid.as_deref())
            }
            _ => ("KafkaCluster", self.origin.owner["uid"].as_str()),
        };
        body["metadata"]["annotations"][DELETED_WITH] =
            format!("{kind}/{}", uid.unwrap_or_default()).into();
        let origin = Origin {
            namespace: self.location.namespace().to_owned(),
            labels: json!({ BACKUP_OF: self.names.cluster() }),
            owner: Value::Null,
        };
        let mut manifest = Manifest::new(pair.kind, &self.name(&pair.name), &origin, body);
        let reference = |it: &&Volume| {
            json!({
                "apiVersion": "v1", "kind": "PersistentVolume", "name": it.name, "uid": it.uid,
            })
        };
        manifest.document["metadata"]["ownerReferences"] =
            self.volumes.iter().map(reference).collect();
        let is_due = pair
            .backup
            .as_ref()
            .is_none_or(|it| differs(&manifest.document, it))
            && belongs_elsewhere(&self.origin, original).is_none()
            && original["data"].is_object()
            && (!self.is_authority(pair) || stored_authority(original).is_some());
        is_due.then_some(Write::Apply(manifest))
    }

    /// The backup, if a PV of this cluster owns it. Anybody can choose names and a cluster id.
    fn usable<'a>(&self, pair: &'a Pair) -> Option<&'a Value> {
        let is_ours = |owner: &Value| self.volumes.iter().any(|it| owner["uid"] == it.uid);
        pair.backup
            .as_ref()
            .filter(|it| owners(it).iter().any(is_ours))
    }

    fn is_authority(&self, pair: &Pair) -> bool {
        pair.kind == Kind::Secret && pair.name.starts_with(&self.names.authority())
    }

    fn is_bundle(&self, pair: &Pair) -> bool {
        pair.kind == Kind::ConfigMap && pair.name == self.names.authority()
    }
}

/// The entries of an object, and the operator's annotations that describe them.
fn content(object: &Value) -> Value {
    let annotations = object["metadata"]["annotations"].as_object();
    let mut annotations: Map<_, _> = annotations.cloned().unwrap_or_default();
    annotations.retain(|key, _| key.starts_with("kafka.odradek.io/") && key != DELETED_WITH);
    let mut data = object["data"].clone();
    // The credentials of a mirror come from the user's Secrets, and must go with its KafkaMirror.
    if let Some(entries) = data.as_object_mut() {
        entries.retain(|key, _| !key.ends_with(MIRROR_FILE_SUFFIX));
    }
    json!({ "metadata": { "annotations": annotations }, "data": data })
}

fn delete(kind: Kind, object: &Value) -> Option<Write> {
    let field = |name| object["metadata"][name].as_str().map(str::to_owned);
    Some(Write::Delete {
        kind,
        name: field("name")?,
        uid: field("uid")?,
    })
}
