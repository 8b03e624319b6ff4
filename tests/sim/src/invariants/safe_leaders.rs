//! A partition has a leader as soon as a replica with every committed record is alive. Only a
//! comparison of the logs may delay that: an eligible replica may have an old volume.

use odradek_broker::simulation::MetadataImage;

pub(crate) fn check(image: &MetadataImage) -> Result<(), String> {
    for topic in image.topics.iter() {
        for (index, partition) in topic.partitions.iter().enumerate() {
            let safe = partition.isr.iter().chain(&partition.elr);
            let mut alive = safe.filter(|id| image.is_active(**id));
            let problem = match (partition.leader, alive.next()) {
                (None, Some(_)) if !partition.recovery().logs.is_empty() => continue,
                (None, Some(id)) => format!("has no leader, and broker {id} could lead"),
                (Some(id), _) if !image.is_active(id) => format!("is led by {id}, which is gone"),
                (Some(id), _) if !partition.isr.contains(&id) => {
                    format!("is led by {id}, which is not in sync")
                }
                _ => continue,
            };
            let name = &topic.name;
            let at = image.applied_index;
            return Err(format!("{name}-{index} {problem}, as of entry {at}"));
        }
    }
    Ok(())
}
