//! The copy of a matching record. It does not keep the memory of its batch.

use odradek_protocol::records::Record;

use super::decode::{Readings, guessed};
use crate::show::record::Reading;

/// How much one step keeps.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) records: usize,
    /// The step ends with the record that passes this size.
    pub(crate) bytes: usize,
    /// Keys and values are cut at this size.
    pub(crate) field_bytes: usize,
    pub(crate) header_bytes: usize,
    pub(crate) headers: usize,
}

impl Limits {
    /// Larger values hang a browser.
    pub(crate) const PAGE: Self = Self {
        records: 50,
        bytes: 1 << 20,
        field_bytes: 64 << 10,
        header_bytes: 4 << 10,
        headers: 100,
    };
    pub(crate) const EXPORT: Self = Self {
        records: 20_000,
        bytes: 4 << 20,
        field_bytes: usize::MAX,
        header_bytes: usize::MAX,
        headers: 100_000,
    };
}

#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp: i64,
    /// The state of the record's transaction, unless it is known to be committed.
    pub(crate) transaction: Option<&'static str>,
    pub(crate) key: Option<Field>,
    pub(crate) value: Option<Field>,
    pub(crate) headers: Vec<(Field, Option<Field>)>,
    pub(crate) headers_left_out: usize,
}

/// The first bytes of a field, and its whole size.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) bytes: Vec<u8>,
    pub(crate) size: usize,
    pub(crate) reading: Reading,
}

impl Found {
    pub(crate) fn new(
        partition: i32,
        record: &Record<'_>,
        readings: Readings,
        transaction: Option<&'static str>,
        limits: &Limits,
    ) -> Self {
        let field = |bytes, reading| Field::new(bytes, reading, limits.field_bytes);
        let part = |bytes| Field::new(bytes, guessed(bytes, false), limits.header_bytes);
        let headers = record.headers.clone().take(limits.headers);
        Self {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            transaction,
            key: record.key.map(|it| field(it, readings.key)),
            value: record.value.map(|it| field(it, readings.value)),
            headers: headers
                .map(|(key, value)| (part(key), value.map(part)))
                .collect(),
            headers_left_out: record.headers.len().saturating_sub(limits.headers),
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let headers = self
            .headers
            .iter()
            .flat_map(|(key, value)| value.iter().chain([key]));
        let fields = headers.chain(&self.key).chain(&self.value);
        size_of::<Self>()
            + fields
                .map(|it| {
                    size_of::<Field>() + it.bytes.len() + it.reading.text().map_or(0, str::len)
                })
                .sum::<usize>()
    }
}

impl Field {
    fn new(bytes: &[u8], reading: Reading, bytes_max: usize) -> Self {
        Self {
            bytes: bytes[..bytes.len().min(bytes_max)].to_vec(),
            size: bytes.len(),
            reading: reading.cut(bytes_max),
        }
    }
}
