//! The unread bytes of a payload.

use crate::error::DecodeError::{self, Mismatch};

const ENDS_EARLY: DecodeError = Mismatch("they end early");

pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn take(&mut self, size: impl TryInto<usize>) -> Result<&'a [u8], DecodeError> {
        let size = size
            .try_into()
            .map_err(|_| Mismatch("a length is negative"))?;
        self.0.split_off(..size).ok_or(ENDS_EARLY)
    }

    pub(crate) fn array<const SIZE: usize>(&mut self) -> Result<[u8; SIZE], DecodeError> {
        self.take(SIZE)?.try_into().map_err(|_| ENDS_EARLY)
    }

    pub(crate) fn varint(&mut self) -> Result<u64, DecodeError> {
        prost::encoding::decode_varint(&mut self.0).map_err(|_| Mismatch("a varint is invalid"))
    }

    pub(crate) fn zigzag(&mut self) -> Result<i64, DecodeError> {
        self.varint().map(unzigzag)
    }

    /// Reads an index into `items`.
    pub(crate) fn choose<'t, T>(&mut self, items: &'t [T]) -> Result<&'t T, DecodeError> {
        let item = usize::try_from(self.zigzag()?)
            .ok()
            .and_then(|it| items.get(it));
        item.ok_or(Mismatch("an index is out of range"))
    }
}

pub(crate) const fn unzigzag(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}
