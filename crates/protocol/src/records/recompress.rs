//! Gives a producer's batch the codec that its topic asks for (`compression.type`).
//!
//! Only the codec, the length and the checksum of the header change. The records are not parsed:
//! they flow from the decoder into the encoder, so memory is bounded by the size limit of the
//! result, and not by the decompressed size.

use std::io::{self, Write};

use super::{
    batch::{HEADER_LEN, LENGTH_PREFIX_LEN, RecordBatch},
    compression::{
        Compression,
        decompress::{DECOMPRESSED_BYTES_MAX, DecompressError, with_stream},
    },
};

/// A codec, and how hard it works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TargetCompression {
    /// The codec.
    pub codec: Compression,
    /// The level of gzip (1 to 9) or zstd (up to 22); `None` for the codec's default. The other
    /// codecs have one level.
    pub level: Option<i32>,
}

/// Why a batch cannot get another codec.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecompressError {
    /// The records of the batch cannot be decompressed.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// The result is above the limit.
    #[error("the batch would have {size} bytes")]
    TooLarge {
        /// Size of the whole result, in bytes.
        size: usize,
    },
}

/// The same records in the codec of `target`, as a batch of at most `bytes_max` bytes.
pub fn recompress(
    batch: &RecordBatch,
    target: TargetCompression,
    bytes_max: u32,
) -> Result<RecordBatch, RecompressError> {
    let mut records_len = 0;
    for_each_chunk(batch, |chunk| records_len += chunk.len() as u64)?;
    let bytes_max = bytes_max.min(i32::MAX as u32) as usize;
    let mut body = Body {
        bytes: Vec::new(),
        len: 0,
        len_max: bytes_max.saturating_sub(HEADER_LEN),
    };
    let write_records = |encoder: &mut dyn Write| {
        let mut written = Ok(());
        for_each_chunk(batch, |chunk| {
            if written.is_ok() {
                written = encoder.write_all(chunk);
            }
        })
        .map_err(io::Error::other)?;
        written
    };
    let TargetCompression { codec, level } = target;
    codec
        .encode(level, records_len, &mut body, write_records)
        .expect("the records were decompressed once, and writing to memory does not fail");
    let size = HEADER_LEN + body.len;
    if bytes_max < size {
        return Err(RecompressError::TooLarge { size });
    }
    let mut header = *batch.header();
    header.attributes = header.attributes.with_compression(codec);
    header.length = (size - LENGTH_PREFIX_LEN) as i32;
    Ok(RecordBatch::seal(header, body.bytes.into()))
}

/// Shows the decompressed records to `visit`, a piece at a time.
fn for_each_chunk(
    batch: &RecordBatch,
    mut visit: impl FnMut(&[u8]),
) -> Result<(), DecompressError> {
    let codec = batch.header().attributes.compression();
    if codec == Compression::None {
        visit(batch.body());
        return Ok(());
    }
    with_stream(codec, batch.body(), DECOMPRESSED_BYTES_MAX, |stream| {
        while stream.refill()? {
            let len = stream.unread().len();
            visit(stream.unread());
            stream.consume(len);
        }
        Ok(())
    })
}

/// The body of the result. Bytes above the limit are only counted.
struct Body {
    bytes: Vec<u8>,
    len: usize,
    len_max: usize,
}

impl Write for Body {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.len += bytes.len();
        if self.len <= self.len_max {
            self.bytes.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::records::{BatchBuilder, compression::decompress::decompress};

    /// About 150 KB of text: several blocks of each codec.
    fn batch(codec: Compression) -> RecordBatch {
        let mut builder = BatchBuilder::new().producer(7, 2, 40).transactional();
        for number in 0..3000_i64 {
            let value = format!(
                "flight {} has left from gate {}",
                number * number,
                number % 17
            );
            builder = builder.record(1000 + number, Some(b"key"), Some(value.as_bytes()));
        }
        builder.compression(codec).build()
    }

    fn to(codec: Compression, level: Option<i32>) -> TargetCompression {
        TargetCompression { codec, level }
    }

    #[test]
    fn records_and_producer_survive_every_change_of_codec() {
        let plain = batch(Compression::None);
        for source in Compression::ALL.map(batch) {
            for codec in Compression::ALL {
                let result = recompress(&source, to(codec, None), u32::MAX).unwrap();
                result.verify_crc().unwrap();
                assert_eq!(result.header().attributes.compression(), codec);
                let records = decompress(codec, result.body(), DECOMPRESSED_BYTES_MAX).unwrap();
                assert_eq!(records, *plain.body(), "{codec}");
                let back = recompress(&result, to(Compression::None, None), u32::MAX).unwrap();
                assert_eq!(back.header(), plain.header(), "{codec}");
            }
        }
    }

    #[test]
    fn a_higher_level_gives_a_smaller_batch() {
        let plain = batch(Compression::None);
        let size = |codec, level| {
            let result = recompress(&plain, to(codec, Some(level)), u32::MAX).unwrap();
            result.header().total_len()
        };
        assert!(size(Compression::Gzip, 9) < size(Compression::Gzip, 1));
        assert!(size(Compression::Zstd, 22) < size(Compression::Zstd, -131_072));
    }

    #[test]
    fn a_result_above_the_limit_is_refused_with_its_size() {
        let size = batch(Compression::None).header().total_len();
        let source = batch(Compression::Zstd);
        let target = to(Compression::None, None);
        assert!(recompress(&source, target, size as u32).is_ok());
        let refused = recompress(&source, target, size as u32 - 1);
        assert_eq!(refused, Err(RecompressError::TooLarge { size }));
    }
}
