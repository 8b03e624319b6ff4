//! The last keys of an identity provider on disk, for a start while the provider is down.
//!
//! The file has the provider's URL in its first line, and then the provider's document. Keys are
//! public, and the next fetch replaces the file, so it is neither secret nor synced.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use odradek_security::oauth::keys::KeySet;

/// Older keys are not used, because the provider may have withdrawn them long ago.
const AGE_MAX: Duration = Duration::from_hours(24);

/// The file of one listener.
#[derive(Debug, Clone)]
pub(super) struct SavedKeys {
    path: PathBuf,
    first_line: String,
}

impl SavedKeys {
    pub(super) fn new(directory: &Path, listener: &str, url: &str) -> Self {
        let listener = listener.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        Self {
            path: directory.join(format!("oauth-keys-{listener}")),
            first_line: format!("{url}\n"),
        }
    }

    /// A failure removes the old file, which may have a key that the provider has withdrawn.
    /// Blocks.
    pub(super) fn write(&self, document: &[u8]) -> io::Result<()> {
        let next = self.path.with_extension("tmp");
        let content = [self.first_line.as_bytes(), document].concat();
        let written = fs::write(&next, &content).and_then(|()| fs::rename(next, &self.path));
        if written.is_err() && fs::read(&self.path).is_ok_and(|old| old != content) {
            fs::remove_file(&self.path)?;
        }
        written
    }

    /// `None` without recent keys from this URL. Blocks.
    pub(super) fn read(&self) -> Option<KeySet> {
        let written = fs::metadata(&self.path).ok()?.modified().ok()?;
        if written.elapsed().is_ok_and(|age| AGE_MAX < age) {
            return None;
        }
        let content = fs::read(&self.path).ok()?;
        KeySet::parse(content.strip_prefix(self.first_line.as_bytes())?).ok()
    }
}
