//! Reads and plans the objects of kinds that only some listeners need.
//!
//! Invariant: a cluster without such listeners sends no request for these kinds, so it needs
//! neither their definitions nor permissions. To find what it must delete, the operator notes each
//! kind in an annotation before it writes the first object, and until it has deleted the last one.

use std::collections::{BTreeMap, BTreeSet};

use kube::{Client, ResourceExt, api::ListParams};
use serde_json::Value;

use super::{entrances, ownership::has_only_labels, plan::belongs_elsewhere, write::Write};
use crate::{
    cluster::{
        model::{names::Names, obstacle::Obstacle},
        observe::objects::{api, document},
    },
    kubernetes::{
        difference::differs,
        manifest::{Kind, Manifest, Origin},
    },
};

/// The annotation with the kinds of which objects may exist.
pub(crate) const KINDS: &str = "kafka.odradek.io/optional-kinds";

/// An API that a cluster may need.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OptionalApi {
    Certificate,
    Ingress,
    TlsRoute,
    Route,
}

impl OptionalApi {
    const ALL: [Self; 4] = [
        Self::Certificate,
        Self::Ingress,
        Self::TlsRoute,
        Self::Route,
    ];

    /// The versions of its kind, the preferred one first.
    fn kinds(self) -> &'static [Kind] {
        match self {
            Self::Certificate => &[Kind::Certificate],
            Self::Ingress => &[Kind::Ingress],
            Self::TlsRoute => &[Kind::TlsRoute, Kind::TlsRouteAlpha],
            Self::Route => &[Kind::Route],
        }
    }

    fn text(self) -> &'static str {
        self.kinds()[0].text()
    }

    fn not_installed(self) -> Obstacle {
        let remedy = match self {
            Self::Certificate => "install cert-manager, or remove certificateIssuer",
            Self::Ingress => "enable networking.k8s.io/v1, or give the listener another type",
            Self::Route => "only OpenShift has it, so give the listener another type",
            Self::TlsRoute => {
                "install the Gateway API 1.5 or newer, or the experimental channel of an older \
                 one, or give the listener another type"
            }
        };
        let message = format!(
            "Kubernetes does not know the kind {}: {remedy}",
            self.text()
        );
        Obstacle::permanent("KindNotInstalled", message)
    }

    fn not_permitted(self) -> Obstacle {
        let value = match self {
            Self::Certificate => "certManager",
            Self::Ingress => "ingress",
            Self::TlsRoute => "tlsRoute",
            Self::Route => "route",
        };
        let message = format!(
            "the operator has no permission for the kind {}: set listeners.{value} to true in the \
             values of its chart",
            self.text()
        );
        Obstacle::permanent("KindNotPermitted", message)
    }
}

/// The existing objects of these APIs.
#[derive(Debug, Default)]
pub(crate) struct OptionalObjects {
    /// The version in which Kubernetes serves each API that was read.
    served: BTreeMap<OptionalApi, Kind>,
    /// The cluster's objects, and those of others with a name that the cluster needs.
    objects: BTreeMap<(Kind, String), Value>,
    /// The APIs of which the cluster has objects, or gets some.
    in_use: BTreeSet<OptionalApi>,
}

impl OptionalObjects {
    /// Reads the `needed` objects, and all objects of the cluster whose kind is needed or `noted`.
    /// Also returns why a needed API cannot be used.
    pub(crate) async fn observe(
        client: &Client,
        names: &Names,
        needed: &[(OptionalApi, String)],
        noted: &str,
    ) -> kube::Result<(Self, Vec<Obstacle>)> {
        let mut found = Self::default();
        let mut obstacles = Vec::new();
        for optional in OptionalApi::ALL {
            let is_needed = needed.iter().any(|(it, _)| *it == optional);
            let is_noted = noted.split(',').any(|it| it == optional.text());
            if !is_needed && !is_noted {
                continue;
            }
            let obstacle = match found.list(client, names, optional).await {
                Ok(true) => {
                    found.in_use.extend(is_needed.then_some(optional));
                    continue;
                }
                Ok(false) => optional.not_installed(),
                Err(kube::Error::Api(status)) if status.code == 403 => {
                    found.in_use.extend(is_noted.then_some(optional));
                    optional.not_permitted()
                }
                Err(error) => return Err(error),
            };
            obstacles.extend(is_needed.then_some(obstacle));
        }
        for (optional, name) in needed {
            if let Some(kind) = found.kind(*optional)
                && found.get(kind, name).is_none()
                && let Some(object) = api(client, names, kind).get_opt(name).await?
            {
                let key = (kind, name.clone());
                found.objects.insert(key, document(kind, object));
            }
        }
        Ok((found, obstacles))
    }

    /// Reads the cluster's objects of one API. Returns whether Kubernetes serves the API.
    async fn list(
        &mut self,
        client: &Client,
        names: &Names,
        optional: OptionalApi,
    ) -> kube::Result<bool> {
        let ours = ListParams::default().labels(&names.selector_text());
        for &kind in optional.kinds() {
            let listed = match api(client, names, kind).list(&ours).await {
                Err(kube::Error::Api(status)) if status.code == 404 => continue,
                listed => listed?,
            };
            self.served.insert(optional, kind);
            for object in listed {
                self.in_use.insert(optional);
                let key = (kind, object.name_any());
                self.objects.insert(key, document(kind, object));
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// The version of an API; `None` if it was not needed, or cannot be used.
    pub(crate) fn kind(&self, optional: OptionalApi) -> Option<Kind> {
        self.served.get(&optional).copied()
    }

    pub(crate) fn get(&self, kind: Kind, name: &str) -> Option<&Value> {
        self.objects.get(&(kind, name.to_owned()))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&(Kind, String), &Value)> {
        self.objects.iter()
    }

    /// The value of [`KINDS`].
    pub(crate) fn note(&self) -> String {
        let kinds: Vec<_> = self.in_use.iter().map(|it| it.text()).collect();
        kinds.join(",")
    }

    /// The write of an object, unless it is up to date. A route that `is_held` keeps its settings.
    pub(crate) fn apply(
        &self,
        origin: &Origin,
        manifest: Manifest,
        is_held: bool,
    ) -> Result<Option<Write>, Obstacle> {
        let Some(existing) = self.get(manifest.kind, &manifest.name) else {
            return Ok(Some(Write::Apply(manifest)));
        };
        if let Some(obstacle) = belongs_elsewhere(origin, existing) {
            return Err(obstacle);
        }
        if is_held {
            return Ok(entrances::held_route(&manifest, existing));
        }
        Ok(differs(&manifest.document, existing).then_some(Write::Apply(manifest)))
    }

    /// The deletions of the cluster's objects that are not wanted.
    pub(crate) fn deletions(
        &self,
        origin: &Origin,
        is_wanted: impl Fn(Kind, &str) -> bool,
    ) -> Vec<Write> {
        let unwanted = self.objects.iter().filter(|((kind, name), object)| {
            !is_wanted(*kind, name)
                && !has_only_labels(object)
                && belongs_elsewhere(origin, object).is_none()
        });
        let deletions = unwanted.filter_map(|((kind, name), object)| {
            Some(Write::Delete {
                kind: *kind,
                name: name.clone(),
                uid: object["metadata"]["uid"].as_str()?.to_owned(),
            })
        });
        deletions.collect()
    }
}
