//! Reads the documents of files, folders and standard input.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
};

use anyhow::{Context, ensure};
use serde_json::Value;

use super::{
    limits::{BYTES_MAX, TOO_LARGE, Usage},
    yaml,
};

/// Takes one document, or fails with its mistake.
type Sink<'a> = dyn FnMut(Value) -> anyhow::Result<()> + 'a;

/// Keeps all paths of one command within the limits.
#[derive(Debug, Default)]
pub(super) struct Reader {
    usage: Usage,
    /// Each folder is read once, because links may form a cycle.
    folders: BTreeSet<PathBuf>,
}

impl Reader {
    pub(super) fn read(&mut self, path: &Path, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        if path.is_dir() {
            return self.read_folder(path, sink);
        }
        let text = if path == Path::new("-") {
            let mut bytes = Vec::new();
            io::stdin()
                .take(BYTES_MAX as u64 + 1)
                .read_to_end(&mut bytes)?;
            ensure!(bytes.len() <= BYTES_MAX, TOO_LARGE);
            odradek_text::decode(&bytes)?
        } else {
            odradek_text::read(path, BYTES_MAX as u64)?
        };
        self.usage.add(&text)?;
        yaml::read(&text)
            .and_then(|documents| documents.into_iter().try_for_each(sink))
            .map_err(|error| yaml::explain(error, &text))
    }

    /// Includes subfolders, so that `users/` is not missed.
    fn read_folder(&mut self, folder: &Path, sink: &mut Sink<'_>) -> anyhow::Result<()> {
        if !self.folders.insert(folder.canonicalize()?) {
            return Ok(());
        }
        let mut entries = fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let path = entry.path();
            let name = entry.file_name();
            let extension = path.extension().unwrap_or_default();
            let is_manifest = ["yaml", "yml", "json"]
                .iter()
                .any(|it| extension.eq_ignore_ascii_case(it));
            if !name.as_encoded_bytes().starts_with(b".") && (is_manifest || path.is_dir()) {
                self.read(&path, sink)
                    .with_context(|| name.display().to_string())?;
            }
        }
        Ok(())
    }
}
