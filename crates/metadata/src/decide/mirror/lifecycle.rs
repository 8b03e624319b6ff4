//! Creates, alters, pauses and deletes a mirror. None of this changes who may write to a topic.

use odradek_protocol::ErrorCode;
use uuid::Uuid;

use super::{
    Decision,
    lookup::{self, edited, invalid},
};
use crate::{
    decide::{Refusal, producer_ids},
    image::MetadataImage,
    mirror::{MirrorRecord, Settings},
};

/// With `.properties`, the name must fit a file name and a key of a Secret.
const NAME_BYTES_MAX: usize = 200;

/// The most bytes of one text in the settings, and of all together.
const TEXT_BYTES_MAX: usize = i16::MAX as usize;
const SETTINGS_BYTES_MAX: usize = 512 * 1024;

pub(super) fn create(
    image: &MetadataImage,
    name: &str,
    settings: &Settings,
    random: Uuid,
) -> Decision {
    check_name(name)?;
    check_settings(settings)?;
    if let Some(present) = image.mirrors.get(name) {
        if present.settings == *settings {
            return Ok(Vec::new());
        }
        let message = format!(
            "The mirror '{name}' already exists with other settings. Change that mirror, or choose \
             another name."
        );
        return Err(Refusal::new(ErrorCode::DuplicateResource, message));
    }
    let mirror = MirrorRecord {
        name: name.to_owned(),
        settings: settings.clone(),
        ..MirrorRecord::default()
    };
    let mut records = vec![mirror.into()];
    records.extend(producer_ids::jump_to_unique(image, random));
    Ok(records)
}

pub(super) fn alter(image: &MetadataImage, name: &str, settings: &Settings) -> Decision {
    check_settings(settings)?;
    Ok(edited(lookup::mirror(image, name)?, |it| {
        // A wrong address can be corrected as long as no topic has come from there.
        if it.settings.bootstrap_servers != settings.bootstrap_servers
            && image.mirrors.topics_of(name).next().is_none()
        {
            it.source_cluster_id.clear();
        }
        it.settings = settings.clone();
    }))
}

pub(super) fn pause(image: &MetadataImage, name: &str) -> Decision {
    Ok(edited(lookup::mirror(image, name)?, |it| {
        it.is_paused = true;
    }))
}

pub(super) fn resume(image: &MetadataImage, name: &str) -> Decision {
    let mut records = edited(lookup::mirror(image, name)?, |it| it.is_paused = false);
    for topic in image
        .mirrors
        .topics_of(name)
        .filter(|it| it.state.is_mirrored())
    {
        for partition in image.mirrors.partitions(topic.topic_id) {
            records.extend(edited(&**partition, |it| it.failure = None));
        }
    }
    Ok(records)
}

/// The promoted topics keep their offsets of the promotion. Copied ACLs and quotas stay.
pub(super) fn delete(image: &MetadataImage, name: &str) -> Decision {
    let mut records = edited(lookup::mirror(image, name)?, |it| it.is_removed = true);
    let mut copies = image
        .mirrors
        .topics_of(name)
        .filter(|it| it.state.is_mirrored());
    if let Some(first) = copies.next() {
        return Err(invalid(format!(
            "The mirror '{name}' has {} topic(s) that are not promoted, such as '{}'. Promote \
             them, or pause the mirror and delete them.",
            1 + copies.count(),
            lookup::topic(image, first.topic_id)?.name,
        )));
    }
    for topic in image.mirrors.topics_of(name) {
        records.extend(edited(&**topic, |it| it.mirror.clear()));
    }
    records.extend(super::ledger::bequeath(image, lookup::mirror(image, name)?));
    Ok(records)
}

pub(super) fn identify(image: &MetadataImage, name: &str, cluster_id: &str) -> Decision {
    let mirror = lookup::mirror(image, name)?;
    let known = &mirror.source_cluster_id;
    let message = if cluster_id.is_empty() || NAME_BYTES_MAX < cluster_id.len() {
        "The source has no valid cluster id.".to_owned()
    } else if image.cluster_id.as_deref() == Some(cluster_id) {
        format!(
            "The source has the id of this cluster, {cluster_id}. Give the mirror the address of \
             another cluster."
        )
    } else if !known.is_empty() && known != cluster_id {
        format!(
            "The source is the cluster {cluster_id}, but the mirror has copied from {known}. \
             Correct the address, or create another mirror."
        )
    } else {
        let mut records = edited(mirror, |it| {
            cluster_id.clone_into(&mut it.source_cluster_id);
        });
        if known.is_empty() {
            records.extend(super::ledger::inherit(image, name, cluster_id));
        }
        return Ok(records);
    };
    Err(Refusal::new(ErrorCode::InconsistentClusterId, message))
}

/// The name becomes a file name, so it must not lead out of the folder.
fn check_name(name: &str) -> Result<(), Refusal> {
    let is_legal = |it: char| it.is_ascii_alphanumeric() || ".-_".contains(it);
    if name.starts_with(|it: char| it.is_ascii_alphanumeric())
        && name.chars().all(is_legal)
        && name.len() <= NAME_BYTES_MAX
    {
        return Ok(());
    }
    Err(invalid(format!(
        "The name of a mirror has at most {NAME_BYTES_MAX} ASCII letters, digits, '.', '-' and \
         '_', and begins with a letter or a digit."
    )))
}

fn check_settings(settings: &Settings) -> Result<(), Refusal> {
    let lists = [
        &settings.topics,
        &settings.excluded_topics,
        &settings.groups,
        &settings.excluded_principals,
    ];
    let texts = lists
        .into_iter()
        .flatten()
        .chain([&settings.bootstrap_servers, &settings.owner]);
    if settings.bootstrap_servers.trim().is_empty() {
        Err(invalid(
            "A mirror needs the address of its source, as host:port.",
        ))
    } else if settings.bytes_per_second < 0 {
        Err(invalid("The rate limit is negative. Use 0 for no limit."))
    } else if texts.clone().any(|it| TEXT_BYTES_MAX < it.len())
        || SETTINGS_BYTES_MAX < texts.map(|it| it.len() + 1).sum()
    {
        Err(invalid(format!(
            "A setting of a mirror may have {TEXT_BYTES_MAX} bytes, and all together \
             {SETTINGS_BYTES_MAX}. Use patterns instead of long lists."
        )))
    } else {
        Ok(())
    }
}
