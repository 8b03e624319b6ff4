//! Reports a cluster CA that has taken the place of another one without a rotation. No I/O.
//!
//! Invariant: the CA in the Secret is always the one in use, and nothing trusts the replaced one,
//! whose key may be stolen. The warning stays until that CA is back, or a person accepts the new.

use kube::ResourceExt;
use serde_json::Value;

use super::{
    certificates::{mounted, noted, published, write},
    findings::Findings,
    input::TlsInput,
};
use crate::{
    cluster::{
        model::network::TlsStage,
        resources::{plan::belongs_elsewhere, write::Write},
    },
    crd::{cluster::KafkaCluster, security::Authentication, warnings::Warning},
    kubernetes::manifest::Kind,
    pki::{
        authority::{Authority, authority_ids},
        renewal::{Issued, stored_authority},
    },
};

/// The annotation of the CA's ConfigMap with the id of the CA that clients may still depend on.
pub(crate) const REPLACED: &str = "kafka.odradek.io/replaced-ca";

/// The annotation of a KafkaCluster with the id of a new CA that is meant to stay.
const ACCEPT: &str = "kafka.odradek.io/accept-ca";

/// Stands for a CA of which only the volumes are left.
const UNKNOWN: &str = "unknown";

/// The ids of a cluster's CAs.
#[derive(Debug, Clone, Copy)]
struct History<'a> {
    /// The CA in the Secret, and those that it was rotated from.
    trusted: &'a [String],
    /// Whether that CA was generated just now.
    is_generated: bool,
    /// The CA that was in use until now.
    last: Option<&'a str>,
    /// The value of [`REPLACED`].
    noted: Option<&'a str>,
    /// The value of [`ACCEPT`].
    accepted: Option<&'a str>,
}

impl<'a> History<'a> {
    fn trusts(&self, id: &str) -> bool {
        self.trusted.iter().any(|it| it == id)
    }

    fn has_changed(&self) -> bool {
        self.last.is_some_and(|it| !self.trusts(it))
    }

    /// The CA whose clients are locked out.
    fn replaced(&self) -> Option<&'a str> {
        let old = self.noted.or(self.last)?;
        let is_back =
            self.trusts(old) || old == UNKNOWN && self.has_changed() && !self.is_generated;
        (!is_back && !self.accepted.is_some_and(|it| self.trusts(it))).then_some(old)
    }
}

/// The value of [`REPLACED`], and the write that saves or deletes the key of the replaced CA.
pub(super) fn plan(
    input: &TlsInput<'_>,
    cluster: &KafkaCluster,
    authority: &Authority,
    findings: &mut Findings,
) -> (String, Option<Write>) {
    let is_generated = input
        .object(Kind::Secret, &input.names.authority())
        .is_none();
    let last = last_in_use(input, is_generated);
    let trusted = &authority_ids(&authority.0.bundle);
    let noted = noted_id(input, &[trusted, last.as_slice()].concat());
    let history = History {
        trusted,
        is_generated,
        last: last.as_deref(),
        noted: noted.as_deref(),
        accepted: cluster.annotations().get(ACCEPT).map(String::as_str),
    };
    let name = input.names.previous_authority();
    let saved = input.object(Kind::Secret, &name);
    let is_ours = saved.is_none_or(|it| belongs_elsewhere(input.origin, it).is_none());
    let Some(old) = history.replaced() else {
        if history.has_changed() {
            let note = format!(
                "the cluster CA {} is back. Clients that have loaded ca.crt or a certificate in \
                 the meantime must load them again",
                authority.id()
            );
            findings.events.push(Warning::new("CaRestored", note));
        }
        let uid = saved
            .filter(|_| is_ours)
            .and_then(|it| it["metadata"]["uid"].as_str());
        let delete = |uid: &str| Write::Delete {
            kind: Kind::Secret,
            name,
            uid: uid.to_owned(),
        };
        return (String::new(), uid.map(delete));
    };
    let is_old = |it: &Value| stored_authority(it).is_some_and(|it| it.id() == old);
    let remembered = input.remembered.and_then(|it| it.stored_authority.as_ref());
    let backups = input.observed.authority_backups.iter().cloned();
    let mut copies = remembered.map(Issued::document).into_iter().chain(backups);
    let copy = copies.find(is_old).filter(|_| is_ours);
    let save = copy.and_then(|it| write(input, Kind::Secret, &name, it));
    let is_saved = save.is_some() || saved.is_some_and(is_old);
    let warning = warning(input, old, &authority.id(), is_saved);
    findings
        .events
        .extend(history.has_changed().then(|| warning.clone()));
    findings.warnings.push(warning);
    (old.to_owned(), save)
}

/// The value of [`REPLACED`]. An unknown CA turns up in a backup if the cluster gets its PVs late.
fn noted_id(input: &TlsInput<'_>, known: &[String]) -> Option<String> {
    let noted = Some(noted(input, REPLACED)).filter(|it| !it.is_empty())?;
    let backups = input.observed.authority_backups.iter();
    let mut ids = backups.filter_map(stored_authority).map(|it| it.id());
    let found = ids.find(|id| noted == UNKNOWN && !known.contains(id));
    Some(found.unwrap_or_else(|| noted.to_owned()))
}

/// The id of the CA that brokers and clients have used until now.
fn last_in_use(input: &TlsInput<'_>, is_generated: bool) -> Option<String> {
    let newest = |bundle: &str| authority_ids(bundle).into_iter().next();
    let had_one = (input.observed.quorum().is_some() || input.observed.has_only_volumes)
        && input.running.iter().all(|it| it.stage != TlsStage::Off);
    input
        .remembered
        .and_then(|it| newest(&it.authority.0.chain))
        .or_else(|| newest(published(input)?))
        .or_else(|| newest(&mounted(input)?.bundle))
        .or_else(|| (is_generated && had_one).then(|| UNKNOWN.to_owned()))
}

fn warning(input: &TlsInput<'_>, old: &str, new: &str, is_saved: bool) -> Warning {
    let secret = input.names.authority();
    let cluster = input.names.cluster();
    let kubectl = format!("kubectl -n {}", input.names.namespace());
    let source = if is_saved {
        format!("{kubectl} get secret {}", input.names.previous_authority())
    } else {
        "kubectl create --dry-run=client -f BACKUP_OF_THE_SECRET.yaml".to_owned()
    };
    let message = format!(
        "the Secret {secret} was deleted or overwritten, and the cluster CA {new} has replaced the \
         old one ({old}). Locked out until they load the new ca.crt and certificates: {}. To put \
         the old CA back: {kubectl} patch secret {secret} -p \"data: $({source} -o \
         jsonpath='{{.data}}')\". To keep the new one: {kubectl} annotate --overwrite kafkacluster \
         {cluster} {ACCEPT}={new}",
        locked_out(input)
    );
    Warning::new("CaReplaced", message)
}

fn locked_out(input: &TlsInput<'_>) -> String {
    let listeners = input.wanted.listeners.iter().filter(|it| {
        let has_users = it.authentication == Authentication::Tls && it.trusts_cluster_authority();
        it.is_issued_here() || has_users
    });
    let names: Vec<_> = listeners.map(|it| it.name.as_str()).collect();
    if names.is_empty() {
        return "only HTTPS clients of the admin port, as no listener uses this CA".to_owned();
    }
    format!("all clients of the listeners {}", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ca_counts_as_replaced_until_it_is_back_or_its_replacement_is_accepted() {
        let trusted = &["b".to_owned(), "a".to_owned()];
        for (case, is_generated, ids, expected) in [
            ("new cluster", true, ["", "", ""], None),
            ("rotated", false, ["a", "", ""], None),
            ("deleted", true, ["x", "", ""], Some("x")),
            ("deleted twice", true, ["y", "x", ""], Some("x")),
            ("old backup", false, ["x", "", "x"], Some("x")),
            ("unresolved", false, ["b", "x", ""], Some("x")),
            ("accepted", false, ["b", "x", "b"], None),
            ("put back", false, ["x", "b", ""], None),
            ("only volumes", true, [UNKNOWN, "", ""], Some(UNKNOWN)),
            ("still unknown", false, ["b", UNKNOWN, ""], Some(UNKNOWN)),
            ("unknown put back", false, ["x", UNKNOWN, ""], None),
        ] {
            let [last, noted, accepted] = ids.map(|it| (!it.is_empty()).then_some(it));
            let history = History {
                trusted,
                is_generated,
                last,
                noted,
                accepted,
            };
            assert_eq!(history.replaced(), expected, "{case}");
        }
    }
}
