//! Asks the API server whether it would create a pod, in a dry run.
//!
//! The dry run counts the old pod against the ResourceQuotas, too. Quotas are the last step of
//! admission, so after such a refusal only they are left to check, without the old pod.

use serde_json::Value;

use super::{Pods, PreflightFailure, amounts::amount, text};
use crate::kubernetes::{difference::thousandths, refusals};

/// Returns the pod, with the defaults of admission if they are known.
pub(super) async fn check(pods: &Pods<'_>) -> Result<Value, PreflightFailure> {
    let status = match pods.create(&pods.new, true).await {
        Err(kube::Error::Api(status)) => status,
        answer => return Ok(answer?),
    };
    let said = status.message.as_str();
    if let Some((_, excess)) = said.split_once("exceeded quota: ") {
        let quotas = pods.list(&pods.path("resourcequotas"), "").await?;
        for quota in &quotas {
            check_quota(quota, excess, &pods.old, &pods.new)?;
        }
        return Ok(pods.new.clone());
    }
    let limits = ["cannot create resource", "does not support dry run"];
    Err(if limits.iter().any(|it| said.contains(it)) {
        PreflightFailure::Skipped(said.to_owned())
    } else if refusals::is_final(&status) {
        PreflightFailure::Refused(format!(
            "{said}. {}. If the rule refuses only the operator, set spec.rollout.skipPreflight",
            refusals::remedy(said)
        ))
    } else {
        PreflightFailure::Pending(said.to_owned())
    })
}

/// `excess` is `NAME, requested: cpu=1,pods=1, used: ...`, for the first quota that was exceeded.
/// Its amounts include the defaults of a LimitRange, and injected sidecars.
fn check_quota(
    quota: &Value,
    excess: &str,
    old: &Value,
    new: &Value,
) -> Result<(), PreflightFailure> {
    let (exceeded, requested) = excess.split_once(", requested: ").unwrap_or_default();
    let requested = requested.split(", ").next().unwrap_or_default();
    let name = text(&quota["metadata"]["name"]);
    let spec = &quota["spec"];
    let is_scoped = spec["scopes"].is_array() || spec["scopeSelector"].is_object();
    if is_scoped && name != exceeded {
        return Ok(());
    }
    let class = &new["spec"]["priorityClassName"];
    let changes_scope =
        is_scoped && class.is_string() && *class != old["spec"]["priorityClassName"];
    for (key, hard) in quota["status"]["hard"].as_object().into_iter().flatten() {
        let mut amounts = requested.split(',').filter_map(|it| it.split_once('='));
        let reported = amounts
            .find(|it| it.0 == key)
            .and_then(|it| thousandths(&it.1.into()));
        let needed = reported.unwrap_or_else(|| usage(new, key));
        let freed = if changes_scope { 0 } else { usage(old, key) };
        let used = &quota["status"]["used"][key];
        let others = (thousandths(used).unwrap_or(0) - freed).max(0);
        if 0 < needed && thousandths(hard).is_some_and(|hard| hard - others < needed) {
            return Err(PreflightFailure::Refused(format!(
                "it exceeds {key} of the ResourceQuota {name} ({} of {} used), even without the \
                 old pod. Raise the quota, or ask for less in spec.resources",
                text(used),
                text(hard)
            )));
        }
    }
    Ok(())
}

fn usage(pod: &Value, key: &str) -> i128 {
    match (key, key.split_once('.')) {
        ("pods" | "count/pods", _) if pod.is_object() => 1000,
        (_, Some((part @ ("requests" | "limits"), resource))) => amount(pod, part, resource),
        _ => amount(pod, "requests", key),
    }
}
