//! No step of an operator takes a partition below `min.insync.replicas`: not the beginning, the end
//! or the cancellation of a reassignment, not a drain, and not a removal.

use odradek_broker::simulation::MetadataImage;

use super::unclean_elections;
use crate::cluster::MIN_IN_SYNC;

/// `now` is the metadata after the entry that follows `before`.
pub(crate) fn check(before: &MetadataImage, now: &MetadataImage) -> Result<(), String> {
    // Drains and removals are changes of the configuration.
    let is_configured = !now.configs.changed_since(&before.configs).is_empty();
    for topic in now.topics.iter() {
        let Some(earlier) = before.topic_by_id(topic.id) else {
            continue;
        };
        let minimum = match &*topic.name {
            unclean_elections::TOPIC => unclean_elections::MIN_IN_SYNC,
            _ => MIN_IN_SYNC,
        };
        let partitions = earlier.partitions.iter().zip(&topic.partitions);
        for (index, (was, is)) in partitions.enumerate() {
            let has_moved = was.replicas != is.replicas || was.moving != is.moving;
            // A partition that lacked replicas before may lack them still.
            let enough = minimum.min(is.replicas.len()).min(was.isr.len());
            if (has_moved || is_configured) && is.isr.len() < enough {
                let name = &topic.name;
                let at = now.applied_index;
                return Err(format!(
                    "an operator action left {name}-{index} with too few in-sync replicas at entry \
                     {at}: {is:?}, before: {was:?}"
                ));
            }
        }
    }
    Ok(())
}
