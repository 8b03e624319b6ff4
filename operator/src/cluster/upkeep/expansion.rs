//! Chooses the next size for the volumes of one pool. Pure.
//!
//! All volumes of a pool get the same size, so a replaced volume can hold the replicas of the old
//! one. Invariant: a step is counted from a volume's capacity, not from its request. A slow storage
//! driver or a killed operator therefore causes no second step.

use serde_json::json;

use crate::{
    brokers::loads::FileSystem,
    cluster::{
        observe::{claim_size::Resize, objects::Claim},
        resources::write::Write,
    },
    crd::{upkeep::AutoGrow, warnings::Warning},
    kubernetes::difference::thousandths,
};

const GIB: u128 = 1 << 30;

fn bytes(quantity: &str) -> Option<u128> {
    (thousandths(&json!(quantity))? / 1000).try_into().ok()
}

/// A bound PVC.
#[derive(Debug, Clone, Copy)]
pub(super) struct Volume<'a> {
    claim: &'a Claim,
    request: u128,
    capacity: u128,
    file_system: Option<FileSystem>,
}

impl<'a> Volume<'a> {
    pub(super) fn new(claim: &'a Claim, file_system: Option<FileSystem>) -> Option<Self> {
        let request = bytes(claim.size.as_str()?)?;
        let capacity = claim.capacity.size.as_deref().and_then(bytes);
        Some(Self {
            claim,
            request,
            capacity: capacity.unwrap_or(request),
            file_system,
        })
    }

    /// Why a larger request would not give the broker more space now.
    fn hindrance(&self, limit: u128) -> Option<String> {
        let total = u128::from(self.file_system?.total_bytes);
        let state = &self.claim.capacity;
        Some(if limit <= self.capacity {
            "has reached storage.autoGrow.limit: raise the limit, add brokers, or keep less data"
                .to_owned()
        } else if state.has_failed() {
            let error = state.error.as_deref().unwrap_or("the size is refused");
            format!("cannot grow ({error}): give the storage more room")
        } else if state.resize == Resize::FileSystem {
            "waits for its file system to grow: if that lasts, restart its broker".to_owned()
        } else if self.capacity < self.request {
            "waits for the storage driver: if that lasts, read the Events of the PVC".to_owned()
        } else if !(self.capacity / 5 * 4..=self.capacity * 2).contains(&total) {
            "its file system does not have the size of the PVC, so growth would not help: free \
             space on the storage behind it"
                .to_owned()
        } else {
            return None;
        })
    }
}

/// The new requests, and a warning for each filled volume that gets none. Requests up to `size`
/// are left to `resources::sizes`.
pub(super) fn plan(
    settings: &AutoGrow,
    size: &str,
    volumes: &[Volume<'_>],
) -> (Vec<Write>, Vec<Warning>) {
    let limit = bytes(&settings.limit).unwrap_or(0);
    let percent = settings.threshold_percent;
    let sound = || volumes.iter().filter(|it| !it.claim.capacity.has_failed());
    let mut target = sound().map(|it| it.request).max().unwrap_or(0);
    let mut warnings = Vec::new();
    for volume in volumes {
        if !volume
            .file_system
            .is_some_and(|it| it.is_filled_to(percent))
        {
            continue;
        }
        if let Some(hindrance) = volume.hindrance(limit) {
            let message = format!(
                "{} is over {percent} % full, and {hindrance}",
                volume.claim.name
            );
            warnings.push(Warning::new("VolumeFilling", message));
        } else {
            let step = volume.capacity * u128::from(settings.step_percent.unsigned_abs()) / 100;
            target = target.max((volume.capacity + step).next_multiple_of(GIB));
        }
    }
    let target = target.min(limit);
    let text = match (target / GIB, target % GIB) {
        (whole, 0) => format!("{whole}Gi"),
        _ => target.to_string(),
    };
    let size = bytes(size).unwrap_or(0);
    let small = sound().filter(|it| it.request.max(it.capacity).max(size) < target);
    let writes = small.map(|it| Write::Resize {
        claim: it.claim.name.clone(),
        size: text.clone(),
    });
    (writes.collect(), warnings)
}
