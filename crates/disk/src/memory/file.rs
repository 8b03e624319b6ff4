//! An open file of a [`MemoryDisk`](super::MemoryDisk).

use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use super::State;
use super::crash::SECTOR_BYTES;
use super::image::{Change, NodeId};
use crate::DiskFile;

#[derive(Debug)]
pub(super) struct MemoryFile {
    pub(super) state: Arc<Mutex<State>>,
    pub(super) node: NodeId,
    /// The path at the time of opening. It is used to name the site of a sync.
    pub(super) path: PathBuf,
    pub(super) writable: bool,
}

impl MemoryFile {
    fn check_writable(&self) -> io::Result<()> {
        if self.writable {
            Ok(())
        } else {
            Err(io::ErrorKind::PermissionDenied.into())
        }
    }
}

impl DiskFile for MemoryFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let mut state = self.state.lock();
        state.look()?;
        let content = state.live.file(self.node)?;
        let from = usize::try_from(position).unwrap_or(usize::MAX);
        let available = content.get(from..).unwrap_or_default();
        let len = available.len().min(buffer.len());
        buffer[..len].copy_from_slice(&available[..len]);
        Ok(len)
    }

    fn write_all_at(&self, parts: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        self.check_writable()?;
        let data = parts
            .iter()
            .map(|part| &part[..])
            .collect::<Vec<_>>()
            .concat();
        if data.is_empty() {
            return Ok(());
        }
        let mut state = self.state.lock();
        state.check_alive()?;
        let room = state.room_for(self.node, position, data.len() as u64)? as usize;
        let mut result = state.operation();
        let mut written = data.len();
        if result.is_err() {
            written /= 2;
            if position + data.len() as u64 <= state.live.file(self.node)?.len() as u64 {
                let end = position + written as u64;
                written = (end - end % SECTOR_BYTES).saturating_sub(position) as usize;
            }
        }
        if room < written {
            written = room;
            result = Err(io::ErrorKind::StorageFull.into());
        }
        if written > 0 {
            state.change(Change::Write {
                file: self.node,
                position,
                data: Arc::from(&data[..written]),
            });
        }
        result
    }

    fn len(&self) -> io::Result<u64> {
        let mut state = self.state.lock();
        state.look()?;
        Ok(state.live.file(self.node)?.len() as u64)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        let mut state = self.state.lock();
        state.operation()?;
        state.change(Change::SetLen {
            file: self.node,
            len,
        });
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.state.lock().sync(self.node, &self.path)
    }

    fn preallocate(&self, _bytes: Range<u64>) -> io::Result<()> {
        self.check_writable()?;
        self.state.lock().operation()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
