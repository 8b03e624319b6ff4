//! One state of the file system in memory, and the changes that lead from one to the next.
//!
//! To simulate a crash, a change may be applied to an image that lacks earlier changes. It is then
//! applied as far as possible. A missing earlier change never causes an error or a panic.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::{Component, Path};
use std::sync::Arc;

use super::EntryKind;

/// Identifies a file or directory, independently of its names. Ids are never reused.
pub(super) type NodeId = u64;

const ROOT: NodeId = 0;

#[derive(Debug, Clone)]
pub(super) enum Node {
    File(Arc<Vec<u8>>),
    Directory(BTreeMap<String, NodeId>),
}

impl Node {
    pub(super) fn kind(&self) -> EntryKind {
        match self {
            Self::File(_) => EntryKind::File,
            Self::Directory(_) => EntryKind::Directory,
        }
    }

    pub(super) fn len(&self) -> u64 {
        match self {
            Self::File(content) => content.len() as u64,
            Self::Directory(_) => 0,
        }
    }
}

/// A change to a file system.
#[derive(Debug, Clone)]
pub(super) enum Change {
    Write {
        file: NodeId,
        position: u64,
        data: Arc<[u8]>,
    },
    SetLen {
        file: NodeId,
        len: u64,
    },
    Create {
        dir: NodeId,
        name: String,
        node: NodeId,
        kind: EntryKind,
    },
    Rename {
        dir: NodeId,
        from: String,
        to: String,
        node: NodeId,
        kind: EntryKind,
    },
    Remove {
        dir: NodeId,
        name: String,
    },
}

impl Change {
    /// The file or directory whose sync makes the change durable.
    pub(super) fn synced_by(&self) -> NodeId {
        match self {
            Self::Write { file, .. } | Self::SetLen { file, .. } => *file,
            Self::Create { dir, .. } | Self::Rename { dir, .. } | Self::Remove { dir, .. } => *dir,
        }
    }

    /// Whether it changes the content of that file.
    pub(super) fn is_of_file(&self, node: NodeId) -> bool {
        matches!(self, Self::Write { file, .. } | Self::SetLen { file, .. } if *file == node)
    }

    /// Updates this write with a newer change that has overwritten or truncated its bytes.
    pub(super) fn give_way(&mut self, newer: &Self) {
        let Self::Write {
            file,
            position,
            data,
        } = self
        else {
            return;
        };
        let position = *position;
        match newer {
            Self::SetLen { file: newer, len } if newer == file => {
                let kept = len.saturating_sub(position).min(data.len() as u64);
                *data = data[..kept as usize].into();
            }
            Self::Write {
                file: newer_file,
                position: newer_at,
                data: newer,
            } if newer_file == file => {
                let start = position.max(*newer_at);
                let end = (position + data.len() as u64).min(newer_at + newer.len() as u64);
                if start < end {
                    let mut bytes = data.to_vec();
                    let range = |from: u64| (start - from) as usize..(end - from) as usize;
                    bytes[range(position)].copy_from_slice(&newer[range(*newer_at)]);
                    *data = bytes.into();
                }
            }
            _ => {}
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Write {
                file,
                position,
                data,
            } => {
                let sum = data.iter().fold(0_u32, |sum, byte| {
                    sum.wrapping_mul(31).wrapping_add(u32::from(*byte))
                });
                let len = data.len();
                write!(f, "write {file} at {position}: {len} bytes #{sum:08x}")
            }
            Self::SetLen { file, len } => write!(f, "set length of {file} to {len}"),
            Self::Create {
                dir, name, node, ..
            } => write!(f, "create {name} in {dir} as {node}"),
            Self::Rename { dir, from, to, .. } => write!(f, "rename {from} in {dir} to {to}"),
            Self::Remove { dir, name } => write!(f, "remove {name} in {dir}"),
        }
    }
}

/// A whole file system. Cheap to clone: contents are shared.
#[derive(Debug, Clone)]
pub(super) struct Image {
    nodes: BTreeMap<NodeId, Node>,
}

impl Default for Image {
    fn default() -> Self {
        Self {
            nodes: BTreeMap::from([(ROOT, Node::Directory(BTreeMap::new()))]),
        }
    }
}

impl Image {
    pub(super) fn node(&self, node: NodeId) -> Option<&Node> {
        self.nodes.get(&node)
    }

    pub(super) fn file(&self, node: NodeId) -> io::Result<&Vec<u8>> {
        match self.nodes.get(&node) {
            Some(Node::File(content)) => Ok(content),
            Some(Node::Directory(_)) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn directory(&self, node: NodeId) -> io::Result<&BTreeMap<String, NodeId>> {
        match self.nodes.get(&node) {
            Some(Node::Directory(entries)) => Ok(entries),
            Some(Node::File(_)) => Err(io::ErrorKind::NotADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn resolve(&self, path: &Path) -> io::Result<NodeId> {
        let names = path.components().filter_map(|component| match component {
            Component::Normal(name) => Some(name),
            _ => None,
        });
        let step = |node: NodeId, name: &OsStr| {
            let name = name.to_str().ok_or(io::ErrorKind::InvalidInput)?;
            let child = self.directory(node)?.get(name).copied();
            child.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
        };
        names.into_iter().try_fold(ROOT, step)
    }

    /// Bytes in all files that have a name.
    pub(super) fn used_bytes(&self) -> u64 {
        self.used_below(ROOT)
    }

    fn used_below(&self, node: NodeId) -> u64 {
        match self.nodes.get(&node) {
            Some(Node::File(content)) => content.len() as u64,
            Some(Node::Directory(entries)) => {
                entries.values().map(|child| self.used_below(*child)).sum()
            }
            None => 0,
        }
    }

    pub(super) fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.hash_below(ROOT, &mut hasher);
        hasher.finish()
    }

    fn hash_below(&self, node: NodeId, hasher: &mut DefaultHasher) {
        match self.nodes.get(&node) {
            Some(Node::File(content)) => (1_u8, content).hash(hasher),
            Some(Node::Directory(entries)) => {
                (2_u8, entries.len()).hash(hasher);
                for (name, child) in entries {
                    name.hash(hasher);
                    self.hash_below(*child, hasher);
                }
            }
            None => 3_u8.hash(hasher),
        }
    }

    pub(super) fn unused_node(&self) -> NodeId {
        self.nodes.keys().next_back().map_or(ROOT, |last| last + 1)
    }

    pub(super) fn apply(&mut self, change: &Change) {
        match change {
            Change::Write {
                file,
                position,
                data,
            } => self.write(*file, *position, data),
            Change::SetLen { file, len } => {
                self.content(*file)
                    .resize(usize::try_from(*len).expect("test files are small"), 0);
            }
            Change::Create {
                dir,
                name,
                node,
                kind,
            } => {
                self.link(*dir, name, *node, *kind);
            }
            Change::Rename {
                dir,
                from,
                to,
                node,
                kind,
            } => {
                let entries = self.entries(*dir);
                if entries.get(from) == Some(node) {
                    entries.remove(from);
                }
                self.link(*dir, to, *node, *kind);
            }
            Change::Remove { dir, name } => {
                self.entries(*dir).remove(name);
            }
        }
    }

    /// A name always has a node, even if a power loss keeps a rename and drops the creation.
    fn link(&mut self, dir: NodeId, name: &str, node: NodeId, kind: EntryKind) {
        self.nodes.entry(node).or_insert_with(|| match kind {
            EntryKind::File => Node::File(Arc::default()),
            EntryKind::Directory => Node::Directory(BTreeMap::new()),
        });
        self.entries(dir).insert(name.to_owned(), node);
    }

    pub(super) fn write(&mut self, file: NodeId, position: u64, data: &[u8]) {
        let from = usize::try_from(position).expect("test files are small");
        let content = self.content(file);
        let end = from + data.len();
        if content.len() < end {
            content.resize(end, 0);
        }
        content[from..end].copy_from_slice(data);
    }

    fn content(&mut self, file: NodeId) -> &mut Vec<u8> {
        match self
            .nodes
            .entry(file)
            .or_insert_with(|| Node::File(Arc::default()))
        {
            Node::File(content) => Arc::make_mut(content),
            Node::Directory(_) => unreachable!("a node never changes its kind"),
        }
    }

    fn entries(&mut self, dir: NodeId) -> &mut BTreeMap<String, NodeId> {
        match self
            .nodes
            .entry(dir)
            .or_insert_with(|| Node::Directory(BTreeMap::new()))
        {
            Node::Directory(entries) => entries,
            Node::File(_) => unreachable!("a node never changes its kind"),
        }
    }
}

impl Image {
    /// The nodes that a path leads to.
    pub(super) fn named_nodes(&self) -> Vec<NodeId> {
        let mut named = vec![ROOT];
        let mut next = 0;
        while let Some(&node) = named.get(next) {
            named.extend(self.directory(node).into_iter().flat_map(BTreeMap::values));
            next += 1;
        }
        named
    }
}
