//! The interface of an object store. Keys are relative to the cluster's prefix.
//!
//! A call that fails may still take effect, also much later. A finished write is visible to every
//! later read and listing.

use std::{fmt, ops::Range};

use bytes::Bytes;
use futures_util::future::BoxFuture;

/// Why an object cannot be read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// There is no object with this key.
    #[error("the object {0} is missing")]
    Missing(String),
    /// The object with this key is corrupt.
    #[error("the object {0} is corrupt")]
    Damaged(String),
    /// A later version has written the object with this key.
    #[error("the object {0} was written by a later version of this program")]
    TooNew(String),
    /// A create-only write found an object with this key.
    #[error("the object {0} exists already")]
    Exists(String),
    /// The store does not accept the credentials, or they lack a right.
    #[error("the store refuses the credentials: {0}")]
    Denied(String),
    /// The object with this key is in a storage class that cannot be read.
    #[error("the object {0} is archived: restore it in the store, and remove the lifecycle rule")]
    Archived(String),
    /// The store lacks a feature of the request.
    #[error("the store does not support a request: {0}")]
    Unsupported(String),
    /// The store's certificate or region does not fit the settings.
    #[error("the store does not fit tier.endpoint, tier.region or tier.ca.file: {0}")]
    Misconfigured(String),
    /// Any other failure. A later attempt may succeed.
    #[error("the store fails: {0}")]
    Failed(String),
}

impl StoreError {
    /// Whether the store has answered, and no later attempt will get the object.
    pub const fn is_loss(&self) -> bool {
        matches!(self, Self::Missing(_) | Self::Damaged(_))
    }
}

/// The future of a call.
pub type Call<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// The direct children of a folder, in any order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listing {
    /// The names of the folders.
    pub folders: Vec<String>,
    /// The objects.
    pub objects: Vec<Listed>,
}

/// One object in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// The last part of its key.
    pub name: String,
    /// Its length in bytes.
    pub size: u64,
    /// When the store got it, in milliseconds since 1970.
    pub modified_ms: i64,
}

/// An object store. All calls may be cancelled.
pub trait Store: fmt::Debug + Send + Sync {
    /// Why the credentials on the disk cannot replace those in use.
    fn credentials_error(&self) -> Option<String> {
        None
    }

    /// Writes an object, unless the key is taken.
    fn create<'a>(&'a self, key: &'a str, bytes: Bytes) -> Call<'a, ()>;

    /// Begins an object of any size, under a new key.
    fn upload(&self, key: String) -> Box<dyn Upload>;

    /// Reads an object, or a range of it. An object that ends before the range does is corrupt.
    fn read<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Call<'a, Bytes>;

    /// Lists a folder. A folder without objects is empty, not missing.
    fn list<'a>(&'a self, folder: &'a str) -> Call<'a, Listing>;

    /// Deletes an object, if it exists.
    fn delete<'a>(&'a self, key: &'a str) -> Call<'a, ()>;
}

/// An object that is being written. It exists only after [`finish`](Self::finish).
pub trait Upload: Send {
    /// Appends bytes. Waits while too many bytes are in flight.
    fn write(&mut self, bytes: Bytes) -> Call<'_, ()>;

    /// Completes the object.
    fn finish(self: Box<Self>) -> Call<'static, ()>;
}
