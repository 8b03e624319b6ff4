//! Maps the storage of a pool. A node has one volume, so several disks become one of their size.

use odradek_operator::kubernetes::difference::thousandths;
use serde_json::{Value, json};

use super::source::{Field, put};

/// The limit of an `emptyDir` that has none in Strimzi.
const EPHEMERAL_SIZE: &str = "10Gi";

/// The settings of each disk.
pub(super) fn volumes<'a>(storage: &Field<'a>) -> Vec<Field<'a>> {
    if storage.get("type").take() == "jbod" {
        storage.get("volumes").items()
    } else {
        vec![storage.clone()]
    }
}

pub(super) fn convert(storage: &Field<'_>) -> Value {
    let all: Vec<_> = volumes(storage).iter().map(of_volume).collect();
    let Some((first, others)) = all.split_first() else {
        storage.refuse("it needs a volume");
        return json!({});
    };
    let mut merged = first.clone();
    if others.is_empty() {
        return merged;
    }
    let differs = |key: &str| others.iter().any(|it| it[key] != first[key]);
    if differs("ephemeral") || differs("class") {
        storage.refuse("the disks become one volume: give them the same type and class");
    } else if let Some(size) = total_size(&all) {
        storage.note(&format!(
            "the {} disks become one volume of {size}",
            all.len()
        ));
        merged["size"] = size.into();
    } else {
        storage.refuse("the disks become one volume: give each a size such as 100Gi");
    }
    merged
}

/// The sum in the largest unit that keeps it exact.
fn total_size(volumes: &[Value]) -> Option<String> {
    const UNITS: [(&str, u64); 6] = [
        ("Ti", 1 << 40),
        ("T", 1_000_000_000_000),
        ("Gi", 1 << 30),
        ("G", 1_000_000_000),
        ("Mi", 1 << 20),
        ("M", 1_000_000),
    ];
    let bytes = volumes.iter().try_fold(0_u64, |sum, volume| {
        let size = u128::try_from(thousandths(&volume["size"])?).ok()?;
        sum.checked_add(size.div_ceil(1000).try_into().ok()?)
    })?;
    let exact = UNITS.into_iter().find(|(_, it)| bytes.is_multiple_of(*it));
    let (unit, factor) = exact.unwrap_or(("", 1));
    Some(format!("{}{unit}", bytes / factor))
}

fn of_volume(volume: &Field<'_>) -> Value {
    volume.get("id").settle();
    volume.get("kraftMetadata").settle();
    volume
        .get("volumeAttributesClass")
        .discard("set it on the PVCs");
    let types = [("ephemeral", true), ("persistent-claim", false)];
    if volume.get("type").required().choice(&types) == Some(true) {
        for field in ["size", "class"] {
            volume.get(field).discard("ephemeral storage has no PVC");
        }
        let size = volume.get("sizeLimit").text().unwrap_or_else(|| {
            volume.note(&format!("the emptyDir is limited to {EPHEMERAL_SIZE}"));
            EPHEMERAL_SIZE.to_owned()
        });
        return json!({ "ephemeral": true, "size": size });
    }
    let mut storage = json!({ "size": volume.get("size").required().text() });
    let class = volume.get("class").text();
    if class.as_deref() == Some("") {
        volume
            .get("class")
            .refuse("name a StorageClass, or remove the field for the default one");
    }
    put(&mut storage, "class", class);
    storage
}
