//! The standard output, or a file that rotates by size. Every call may block without a limit.
//!
//! A file that somebody moves or deletes is created again, so logrotate needs no signal.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::{
        fd::AsFd,
        unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
};

use odradek_config::audit::AuditConfig;

#[derive(Debug)]
pub(super) struct Sink {
    config: AuditConfig,
    file: Option<File>,
}

impl Sink {
    pub(super) const fn new(config: AuditConfig) -> Self {
        Self { config, file: None }
    }

    /// Writes a line from the byte `done` on, and moves `done`. After an error, call it again.
    pub(super) fn write(&mut self, line: &[u8], done: &mut usize) -> io::Result<()> {
        if let (Some(path), Some(file)) = (&self.config.file, &self.file) {
            let id = |it: fs::Metadata| (it.dev(), it.ino());
            let ids = file
                .metadata()
                .and_then(|open| Ok((id(open), id(fs::metadata(path)?))));
            if !ids.is_ok_and(|(open, named)| open == named) {
                self.file = None;
                *done = 0;
            }
        }
        if *done == 0 {
            self.make_room(line.len() as u64)?;
        }
        let mut file = self.open()?;
        while let Some(rest @ [_, ..]) = line.get(*done..) {
            match file.write(rest)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => *done += written,
            }
        }
        Ok(())
    }

    /// Makes the lines durable, if they go to a regular file.
    pub(super) fn sync(&self) -> io::Result<()> {
        match &self.file {
            Some(file) if file.metadata()?.is_file() => file.sync_data(),
            _ => Ok(()),
        }
    }

    fn open(&mut self) -> io::Result<&File> {
        let file = match (self.file.take(), &self.config.file) {
            (Some(file), _) => file,
            (None, Some(path)) => open(path)?,
            // A blocked write must not hold the lock of `Stdout`.
            (None, None) => io::stdout().as_fd().try_clone_to_owned()?.into(),
        };
        Ok(self.file.insert(file))
    }

    fn make_room(&mut self, bytes: u64) -> io::Result<()> {
        let found = self.open()?.metadata()?;
        if let Some(path) = &self.config.file
            && found.is_file()
            && 0 < found.len()
            && self.config.file_bytes < found.len() + bytes
        {
            self.sync()?;
            rotate(&fs::canonicalize(path)?, self.config.file_count)?;
            self.file = None;
        }
        Ok(())
    }
}

fn open(path: &Path) -> io::Result<File> {
    let mut file = File::options()
        .append(true)
        .create(true)
        .mode(0o640)
        .open(path)?;
    let found = file.metadata()?;
    if found.is_file() {
        // A crash or a full disk may have cut the last line.
        let mut last = *b"\n";
        if let (Ok(reader), Some(position)) = (File::open(path), found.len().checked_sub(1)) {
            reader.read_at(&mut last, position)?;
        }
        if last != *b"\n" {
            file.write_all(b"\n")?;
        }
        if let Some(Ok(folder)) = fs::canonicalize(path)?.parent().map(File::open) {
            folder.sync_all()?;
        }
    }
    Ok(file)
}

/// Moves `FILE` to `FILE.1`, and so on up to the first free name. So a second attempt after a
/// failure deletes nothing more.
fn rotate(path: &Path, count: u32) -> io::Result<()> {
    let named = |number: u32| -> PathBuf {
        match number {
            0 => path.to_owned(),
            _ => path.with_added_extension(number.to_string()),
        }
    };
    let last = (1..count)
        .find(|it| !named(*it).exists())
        .unwrap_or(count - 1);
    (0..last)
        .rev()
        .try_for_each(|it| fs::rename(named(it), named(it + 1)))
}
