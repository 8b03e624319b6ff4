//! The format of a *checkpoint*: a snapshot of the cluster metadata in the bucket, from which a
//! restore starts. Through each partition's manifest and tails, it names all objects of a backup.

use bytes::Bytes;
use odradek_metadata::{
    EntryId, MetadataImage,
    completeness::{Completeness, Lagging},
    decide::tier::restore::checkpoint_records,
    records::{self, RecordError},
};
use odradek_protocol::message;
use uuid::Uuid;

use crate::store::StoreError;

/// Metadata is compressed at each checkpoint, so the level is the fastest usual one.
const COMPRESSION_LEVEL: i32 = 1;

message! {
    /// See the module's documentation.
    pub struct Checkpoint {
        /// The id that the controller committed before it wrote the object.
        pub id: Uuid;
        /// The cluster that wrote it.
        pub cluster_id: String;
        /// The revision of the metadata.
        pub revision: i64;
        /// When it was written, in milliseconds since 1970.
        pub created_ms: i64;
        /// `tier.backup.enable`.
        pub is_complete: bool;
        /// The defaults from the controller's own configuration that decide about deletion.
        pub defaults: Vec<TopicDefault>;
        /// One batch of metadata records, compressed with zstd.
        pub metadata: Bytes;
        /// The cluster clock at `created_ms`; 0 below `metadata.version` 30.
        pub clock_ms: i64, tag 5 in 0..;
        /// The backup is complete up to this time on that clock; 0 if no such time is known.
        pub complete_ms: i64, tag 6 in 0..;
    }

    /// The broker's default for a topic config.
    pub struct TopicDefault {
        /// The name of the topic config.
        pub key: String;
        /// The value.
        pub value: String;
    }
}

impl Checkpoint {
    /// A checkpoint of `image`, with defaults in the other fields.
    pub fn of(image: &MetadataImage) -> Self {
        let batch = records::encode_batch(&checkpoint_records(image));
        let metadata = zstd::bulk::compress(&batch, COMPRESSION_LEVEL);
        Self {
            cluster_id: image.cluster_id.as_deref().unwrap_or_default().to_owned(),
            revision: image.tier.revision(),
            complete_ms: Completeness::of(image, 0).complete_ms.unwrap_or(0),
            metadata: metadata.expect("compression in memory cannot fail").into(),
            ..Self::default()
        }
    }

    /// Its time, on the clock of the brokers' reports.
    pub const fn now_ms(&self) -> i64 {
        if 0 < self.clock_ms {
            self.clock_ms
        } else {
            self.created_ms
        }
    }

    /// The wall time up to which the backup is complete, if one is known, and the partitions that
    /// held it up. `image` is its metadata.
    pub fn completeness(&self, image: &MetadataImage) -> (Option<i64>, Vec<Lagging>) {
        if !self.is_complete {
            return (None, Vec::new());
        }
        let found = Completeness::of(image, self.now_ms());
        let age_ms = found.complete_ms.map(|it| self.now_ms().saturating_sub(it));
        (
            age_ms.map(|it| self.created_ms.saturating_sub(it)),
            found.lagging,
        )
    }

    /// The metadata, without brokers. `key` names the object in an error.
    pub fn image(&self, key: &str) -> Result<MetadataImage, StoreError> {
        let damaged = || StoreError::Damaged(key.to_owned());
        let batch = zstd::decode_all(&self.metadata[..]).map_err(|_| damaged())?;
        let records = records::decode_batch(&batch.into()).map_err(|error| match error {
            RecordError::Malformed(_) => damaged(),
            _ => StoreError::TooNew(key.to_owned()),
        })?;
        let image = MetadataImage::default().after_entry(EntryId::default(), records);
        image.map_err(|_| damaged())
    }
}
