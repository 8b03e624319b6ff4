//! Finds mistakes in sizes, CPU and memory. Pure. Kubernetes would find most of them only when it
//! creates a pod, and so after a broker has stopped.

use serde_json::json;

use crate::{
    crd::{cluster::Resources, scalar::Scalar, warnings::Warning},
    kubernetes::difference::thousandths,
};

/// Fewer bytes than this, in thousandths, are a forgotten or mistaken unit.
const BYTES_MIN: i128 = 1000 << 20;

/// This many cores, in thousandths, are a forgotten or mistaken unit.
const CORES_MAX: i128 = 250_000;

const SUSPICIOUS: &str = "SuspiciousQuantity";

/// Checks the resources of a container. `path` is their place in the specification.
pub(super) fn resources(path: &str, resources: &Resources) -> Result<Vec<Warning>, String> {
    let mut warnings = Vec::new();
    for (part, amounts) in [
        ("requests", &resources.requests),
        ("limits", &resources.limits),
    ] {
        for (name, amount) in amounts {
            let field = format!("{path}.{part}.{name}");
            let text = amount.to_string();
            warnings.extend(match name.as_str() {
                "cpu" => cores(&field, &text)?,
                "memory" | "ephemeral-storage" => bytes(&field, &text)?,
                _ if is_exclusive(name) => parse(&field, &text, "a number").map(|_| None)?,
                _ => {
                    return Err(format!(
                        "{field} is not a resource that Kubernetes knows: use cpu, memory, \
                         ephemeral-storage, hugepages-SIZE or a name with a domain"
                    ));
                }
            });
        }
    }
    for (name, request) in &resources.requests {
        let value = |amount: &Scalar| thousandths(&json!(amount));
        let limit = resources.limits.get(name);
        if is_exclusive(name) && limit.and_then(value) != value(request) {
            return Err(format!(
                "{path}.limits.{name} must be {request}, as its request is: Kubernetes does not \
                 overcommit this resource"
            ));
        }
        if let Some(limit) = limit.filter(|limit| value(limit) < value(request)) {
            return Err(format!(
                "{path}.requests.{name} is {request}, which is above {path}.limits.{name}, \
                 {limit}: lower the request, or raise the limit"
            ));
        }
    }
    Ok(warnings)
}

/// Huge pages and the resources of device plugins.
fn is_exclusive(name: &str) -> bool {
    let page_size = name.strip_prefix("hugepages-");
    page_size.is_some_and(|size| thousandths(&json!(size)).is_some()) || name.contains('/')
}

/// Checks a number of bytes.
pub(super) fn bytes(field: &str, text: &str) -> Result<Option<Warning>, String> {
    let meant = meant_bytes(text);
    let example = "a quantity such as 2Gi or 512Mi";
    let amount = parse(field, text, meant.as_deref().unwrap_or(example))?;
    let meant = meant.filter(|meant| meant != text);
    Ok((1..BYTES_MIN).contains(&amount).then(|| {
        let bytes = amount / 1000;
        let meant = meant.as_deref().unwrap_or(example);
        let message = format!("{field} is {text}, which is {bytes} bytes: you may mean {meant}");
        Warning::new(SUSPICIOUS, message)
    }))
}

/// The spelling that a person probably means with `2GB`, `2 gi` or `512m`.
fn meant_bytes(text: &str) -> Option<String> {
    let unit = text.trim_start_matches(|it: char| it.is_ascii_digit() || it == '.');
    let number = text.strip_suffix(unit)?;
    let unit = unit.trim().to_ascii_uppercase();
    let prefix = unit.trim_end_matches('B').trim_end_matches('I');
    let meant = format!("{number}{prefix}i");
    thousandths(&json!(meant)).map(|_| meant)
}

fn cores(field: &str, text: &str) -> Result<Option<Warning>, String> {
    let amount = parse(field, text, "cores as 2, 0.5 or 500m")?;
    Ok((CORES_MAX <= amount).then(|| {
        let cores = amount / 1000;
        let message = format!("{field} is {text}, which is {cores} cores: half a core is 500m");
        Warning::new(SUSPICIOUS, message)
    }))
}

fn parse(field: &str, text: &str, remedy: &str) -> Result<i128, String> {
    thousandths(&json!(text))
        .ok_or_else(|| format!("{field} is \"{text}\", which is not a quantity: write {remedy}"))
}
