//! The CPU, memory and other resources of a pod, in thousandths. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{PreflightFailure, items};
use crate::kubernetes::difference::thousandths;

/// The smallest memory budget for which a broker sizes its buffers.
const MEMORY_MIB_MIN: i128 = 64;

pub(super) fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    items(&pod["spec"]["containers"]).chain(items(&pod["spec"]["initContainers"]))
}

/// The names of the resources that a pod asks for.
pub(super) fn resources(pod: &Value) -> BTreeSet<&str> {
    let lists =
        containers(pod).flat_map(|it| ["requests", "limits"].map(|of| &it["resources"][of]));
    lists
        .filter_map(Value::as_object)
        .flatten()
        .map(|it| it.0.as_str())
        .collect()
}

/// The `requests` or `limits` of a whole pod, as the scheduler and quotas count them.
pub(super) fn amount(pod: &Value, part: &str, resource: &str) -> i128 {
    let of = |container: &Value| {
        let read = |part| thousandths(&container["resources"][part][resource]);
        read(part).or_else(|| read("limits")).unwrap_or(0)
    };
    let mut lasting = 0_i128;
    let mut peak = 0;
    for container in items(&pod["spec"]["initContainers"]) {
        let together = lasting.saturating_add(of(container));
        peak = peak.max(together);
        if container["restartPolicy"] == "Always" {
            lasting = together;
        }
    }
    let running = items(&pod["spec"]["containers"])
        .map(of)
        .fold(lasting, i128::saturating_add);
    let overhead = thousandths(&pod["spec"]["overhead"][resource]).unwrap_or(0);
    running.max(peak).saturating_add(overhead)
}

/// Refuses a limit below the minimum, unless the broker already runs with no more.
pub(super) fn check_memory(old: &Value, new: &Value) -> Result<(), PreflightFailure> {
    let limit = |pod| {
        let broker = containers(pod).find(|it| it["name"] == "broker")?;
        thousandths(&broker["resources"]["limits"]["memory"]).filter(|it| 0 < *it)
    };
    let least = limit(old)
        .unwrap_or(i128::MAX)
        .min((MEMORY_MIB_MIN << 20) * 1000);
    if limit(new).is_some_and(|it| it < least) {
        return Err(PreflightFailure::Refused(format!(
            "its buffers need at least {MEMORY_MIB_MIN}Mi. Raise spec.resources.limits.memory"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sidecars_add_up_and_init_containers_take_turns() {
        let cpu = |cores| json!({ "limits": { "cpu": cores } });
        for (init, expected) in [(1, 3000), (5, 6000)] {
            let sidecar = json!({ "resources": cpu(1), "restartPolicy": "Always" });
            let pod = json!({ "spec": {
                "initContainers": [sidecar, { "resources": cpu(init) }],
                "containers": [{ "resources": cpu(2) }],
            }});
            assert_eq!(amount(&pod, "requests", "cpu"), expected);
        }
    }
}
