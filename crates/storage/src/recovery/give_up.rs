//! Ends a log at corruption that recovery cannot pass, when a person has accepted a loss of
//! records.
//!
//! **Invariant:** the bytes after the corruption are on the disk, in files that end with
//! `.corrupt`, before they leave the log.

use std::{io::IoSlice, path::Path};

use super::files::find_segments;
use crate::{
    disk::{Disk, DiskFile, OpenMode},
    error::IoError,
    segment::{LOG_SUFFIX, segment_path},
};

const COPIED_AT_ONCE: u64 = 256 << 10;

/// Ends the log in `dir` at `position` of the segment file `path`. Returns whether it was longer.
pub(crate) fn give_up_from(
    disk: &dyn Disk,
    dir: &Path,
    path: &Path,
    position: u64,
) -> Result<bool, IoError> {
    let found = find_segments(disk, dir)?;
    let file_of = |base_offset| segment_path(dir, base_offset, LOG_SUFFIX);
    let Some(at) = found.iter().position(|it| file_of(it.base_offset) == path) else {
        return Ok(false);
    };
    let later = &found[at + 1..];
    // The newest goes first, so that the remaining log has no holes.
    for segment in later.iter().rev() {
        let file = file_of(segment.base_offset);
        let kept = file.with_extension("0.corrupt");
        disk.rename(&file, &kept)
            .map_err(IoError::on("rename", &file))?;
    }
    let has_rest = position < found[at].size.into();
    let file = disk
        .open(path, OpenMode::Write)
        .map_err(IoError::on("open", path))?;
    if has_rest {
        let kept = path.with_extension(format!("{position}.corrupt"));
        copy_rest(disk, &*file, position, &kept).map_err(IoError::on("write", &kept))?;
    }
    disk.sync_dir(dir).map_err(IoError::on("sync", dir))?;
    if has_rest {
        file.set_len(position)
            .and_then(|()| file.sync_data())
            .map_err(IoError::on("cut", path))?;
    }
    let was_longer = has_rest || !later.is_empty();
    if was_longer {
        tracing::warn!(
            segment = %path.display(),
            position,
            "the log ends at the corruption now; the rest is kept in *.corrupt files"
        );
    }
    Ok(was_longer)
}

fn copy_rest(
    disk: &dyn Disk,
    from: &dyn DiskFile,
    position: u64,
    to: &Path,
) -> std::io::Result<()> {
    let to = disk.open(to, OpenMode::CreateEmpty)?;
    let len = from.len()?;
    for at in (position..len).step_by(COPIED_AT_ONCE as usize) {
        let mut piece = vec![0; (len - at).min(COPIED_AT_ONCE) as usize];
        from.read_exact_at(&mut piece, at)?;
        to.write_all_at(&mut [IoSlice::new(&piece)], at - position)?;
    }
    to.sync_data()
}
