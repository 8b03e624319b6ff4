//! The binary formats of the objects in the bucket. No I/O.
//!
//! - [`segment`]: the batches of one partition, and their index
//! - [`manifest`]: the list of a partition's segment objects
//! - [`tail`]: the newest batches of many partitions
//! - [`checkpoint`]: a snapshot of the cluster metadata, from which a restore starts
//! - [`ending`]: the last records of a deleted topic
//!
//! Every structure is *sealed*, which means framed as: the magic `ODRK`, a format version byte, the
//! fields in Kafka's flexible encoding, and the CRC-32C of all this. Additions that older readers
//! may ignore become tagged fields.

pub mod checkpoint;
pub mod ending;
pub mod manifest;
pub mod segment;
pub mod tail;

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;

use bytes::Bytes;
use odradek_protocol::{Decoder, Encoder, Format, Wire};

use crate::store::StoreError;

const MAGIC: &[u8; 4] = b"ODRK";
const FORMAT: u8 = 1;
const FIELDS: Format = Format {
    version: 0,
    flexible: true,
};

/// The checksum of all formats.
pub fn checksum(bytes: &[u8]) -> i32 {
    crc_fast::crc32_iscsi(bytes).cast_signed()
}

/// Encodes a structure, with magic, version and checksum.
pub fn seal(value: &impl Wire) -> Bytes {
    let mut encoder = Encoder::new();
    encoder.write_slice(MAGIC);
    encoder.write_slice(&[FORMAT]);
    let encoded = value.encode(&mut encoder, FIELDS);
    encoded.expect("no field is too long for the flexible form");
    encoder.write_slice(&checksum(encoder.buffer()).to_be_bytes());
    encoder.into_parts().0.into()
}

/// Reads the result of [`seal`]. `key` names the object in an error.
pub fn unseal<T: Wire>(bytes: &Bytes, key: &str) -> Result<T, StoreError> {
    let damaged = || StoreError::Damaged(key.to_owned());
    let (covered, found) = bytes.split_last_chunk().ok_or_else(damaged)?;
    if checksum(covered).to_be_bytes() != *found {
        return Err(damaged());
    }
    match covered.strip_prefix(MAGIC).ok_or_else(damaged)? {
        [FORMAT, fields @ ..] => {
            let fields = bytes.slice_ref(fields);
            T::decode(&mut Decoder::new(&fields), FIELDS).map_err(|_| damaged())
        }
        _ => Err(StoreError::TooNew(key.to_owned())),
    }
}

/// Takes the sealed structure off the end of `bytes`. Returns it with its length.
pub(crate) fn unseal_last<T: Wire>(bytes: &mut Bytes) -> Option<(T, usize)> {
    // Each try checksums all later bytes, and records may contain the magic any number of times.
    const TRIES_MAX: usize = 16;
    let starts = (0..bytes.len())
        .rev()
        .filter(|it| bytes[*it..].starts_with(MAGIC));
    let read = |start| Some((unseal(&bytes.slice(start..), "").ok()?, start));
    let (value, start) = starts.take(TRIES_MAX).find_map(read)?;
    Some((value, bytes.split_off(start).len()))
}
