//! Starts to write a part of a file to the disk, and waits for that, with `sync_file_range(2)`.
//!
//! Neither call makes anything durable. The safe `posix_fadvise` also starts writeback, but it
//! drops the pages that followers and consumers are about to read, and nothing waits for it.

use std::{
    ffi::{c_int, c_uint},
    io,
    ops::Range,
    os::fd::{AsRawFd, BorrowedFd},
};

const WAIT_BEFORE: c_uint = 1;
const WRITE: c_uint = 2;

// SAFETY: this is the signature of <fcntl.h>. The function takes only numbers, accepts any value,
// and changes neither a descriptor nor the content of a file.
unsafe extern "C" {
    safe fn sync_file_range(fd: c_int, offset: i64, bytes: i64, flags: c_uint) -> c_int;
}

/// Hands the dirty pages of this range to the disk. The next sync reports a failure.
pub fn start(file: BorrowedFd<'_>, positions: Range<u64>) {
    let _ = call(file, positions, WRITE);
}

/// Waits until the disk has the pages of this range that were handed to it.
///
/// # Errors
///
/// If the disk has failed to write any part of the file. No later sync reports that failure again.
pub fn wait(file: BorrowedFd<'_>, positions: Range<u64>) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, NotSeekable, PermissionDenied, Unsupported};
    call(file, positions, WAIT_BEFORE).or_else(|error| match error.kind() {
        // Some sandboxes and file systems do not offer the call.
        InvalidInput | NotSeekable | PermissionDenied | Unsupported => Ok(()),
        _ => Err(error),
    })
}

fn call(file: BorrowedFd<'_>, positions: Range<u64>, flags: c_uint) -> io::Result<()> {
    let [start, end] = [positions.start, positions.end].map(u64::cast_signed);
    // A length of zero would mean the whole file.
    if start < end && sync_file_range(file.as_raw_fd(), start, end - start, flags) != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
