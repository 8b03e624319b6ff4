//! Asks the kernel whether recently written records have left the page cache.
//!
//! The log only knows how much was written after them. Readers of old data, or a memory limit, may
//! have evicted them sooner.

use std::{io::IoSliceMut, os::fd::BorrowedFd};

use rustix::io::{Errno, ReadWriteFlags, preadv2};

/// A shorter range is not worth two system calls. Readers at the log end get such ranges.
const PROBED_BYTES_MIN: usize = 128 * 1024;

/// Whether a read of this range would wait for the disk. False if the file system does not tell.
pub(super) fn is_evicted(file: BorrowedFd<'_>, position: u64, bytes: usize) -> bool {
    let lacks = |position| {
        let mut byte = [0];
        let buffers = &mut [IoSliceMut::new(&mut byte)];
        preadv2(file, buffers, position, ReadWriteFlags::NOWAIT) == Err(Errno::AGAIN)
    };
    // The readahead of the previous range may have brought in the beginning.
    PROBED_BYTES_MIN <= bytes && (lacks(position) || lacks(position + bytes as u64 - 1))
}

#[cfg(test)]
mod tests {
    use std::{io::Write, os::fd::AsFd};

    use rustix::fs::{Advice, fadvise, fstatfs};

    use super::*;

    const EXT4: u32 = 0xef53;
    const XFS: u32 = 0x5846_5342;

    #[test]
    fn the_kernel_tells_cached_records_from_evicted_ones() {
        let bytes = 8 * PROBED_BYTES_MIN;
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&vec![7; bytes]).unwrap();
        assert!(!is_evicted(file.as_fd(), 0, bytes));

        if [EXT4, XFS].contains(&(fstatfs(&file).unwrap().f_type as u32)) {
            file.sync_all().unwrap();
            // A fast disk may answer before the probe returns.
            assert!((0..100).any(|_| {
                fadvise(&file, 0, None, Advice::DontNeed).unwrap();
                is_evicted(file.as_fd(), 0, bytes)
            }));
        }
    }
}
