//! The warning for the configs that brokers report as ineffective, and for their CRLs. Pure.

use odradek_security::tls::crl;

use super::stalls::Answer;
use crate::crd::{cluster::KafkaCluster, warnings::Warning};

/// Leaves out the keys that the operator sets itself, because a user cannot change them.
pub(super) fn warning(cluster: &KafkaCluster, answers: &[Answer<'_>]) -> Option<Warning> {
    let is_of_user = |key: &str| key == crl::KEY || cluster.spec.config.contains_key(key);
    answers.iter().find_map(|(pod, answer)| {
        let mut reported = answer.as_ref()?.config_warnings.iter();
        let first = reported.find(|it| is_of_user(&it.key))?;
        Some(Warning::new(
            "BrokerConfigWarning",
            format!("{pod}: {first}"),
        ))
    })
}
