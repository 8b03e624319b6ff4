//! Implements [`Store`] with the crate `object_store`, for S3 and compatible servers, Google Cloud
//! Storage, Azure Blob Storage, and a shared directory. It reloads rotated credentials, uses
//! multipart uploads for large objects, and maps each provider's errors to [`StoreError`].
//!
//! - `client`: builds the client of a store
//! - `folder`: the additional file system calls for a directory
//! - `http`: timeouts and TLS
//! - [`identity`]: the same AWS credentials for other services
//! - `keys`: reads static credentials from files

mod client;
mod folder;
mod http;
pub mod identity;
mod keys;

use std::{
    error::Error,
    fmt, io,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use object_store::{
    GetOptions, ObjectStore, ObjectStoreExt, PutMode, PutPayload, WriteMultipart, path::Path,
};
use parking_lot::Mutex;

use self::{folder::Folder, keys::Keys};
use crate::{
    names::CHECKPOINTS,
    settings::{Credentials, Provider, SettingError, StoreSettings},
    store::{Call, Listed, Listing, Store, StoreError, Upload},
};

/// A larger object is written in parts of this size. S3 wants at least 5 MiB.
const PART_BYTES: usize = 8 << 20;

/// The parts of one object that are in flight.
const PARTS_IN_FLIGHT: usize = 2;

/// How often the files with the keys are read, while the store is used.
const KEYS_INTERVAL: Duration = Duration::from_secs(2);

/// A message has at most this many characters of a server's answer.
const ANSWER_CHARS_MAX: usize = 300;

/// Substrings of the errors that a retry does not cure, by cause.
const DENIED: &[&str] = &[
    "403 Forbidden",
    "401 Unauthorized",
    "ExpiredToken",
    "InvalidToken",
    "InvalidIdentityToken",
    "TokenRefreshRequired",
    "KMS.Disabled",
    "KMS.NotFound",
];
const MISCONFIGURED: &[&str] = &[
    "invalid peer certificate",
    "incorrectly configured region",
    "AuthorizationHeaderMalformed",
];
const UNSUPPORTED: &[&str] = &[
    "501 Not Implemented",
    "405 Method Not Allowed",
    "InvalidRequest",
    "InvalidArgument",
];

/// See the module's documentation. Its calls need a runtime of tokio.
pub struct CloudStore {
    settings: StoreSettings,
    prefix: Path,
    client: Mutex<Client>,
}

struct Client {
    store: Arc<dyn ObjectStore>,
    keys: Option<Keys>,
    keys_read: Instant,
    keys_error: Option<SettingError>,
}

impl CloudStore {
    /// Reads the keys and the certificates. Sends no request.
    pub fn open(settings: &StoreSettings) -> Result<Self, SettingError> {
        let keys = read_keys(settings)?;
        let prefix = match settings.provider {
            Provider::Folder => &settings.bucket,
            _ => &settings.prefix,
        };
        let prefix = Path::parse(prefix).map_err(|_| {
            SettingError::new(
                settings.url_key,
                "the path has an empty part, . or ..",
                "write the plain path",
            )
        })?;
        let client = Mutex::new(Client {
            store: client::build(settings, keys.clone())?,
            keys,
            keys_read: Instant::now(),
            keys_error: None,
        });
        let settings = settings.clone();
        Ok(Self {
            settings,
            prefix,
            client,
        })
    }

    fn client(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.client.lock().store)
    }

    /// The client with the newest keys. While new keys are incomplete, the old ones stay.
    async fn renewed_client(&self) -> Arc<dyn ObjectStore> {
        let old = {
            let mut client = self.client.lock();
            if client.keys_read.elapsed() < KEYS_INTERVAL {
                return Arc::clone(&client.store);
            }
            client.keys_read = Instant::now();
            client.keys.clone()
        };
        let settings = self.settings.clone();
        let renewed = run_blocking(move || {
            let keys = read_keys(&settings)?;
            let store = (keys != old).then(|| client::build(&settings, keys.clone()));
            Ok(store.transpose()?.map(|store| (store, keys)))
        });
        let renewed = renewed.await.unwrap_or(Ok(None));
        let client = &mut *self.client.lock();
        client.keys_error = renewed.as_ref().err().cloned();
        if let Ok(Some(new)) = renewed {
            (client.store, client.keys) = new;
        }
        Arc::clone(&client.store)
    }

    /// Runs `work` if the store is a folder.
    async fn in_folder<T: Send + 'static>(
        &self,
        work: impl FnOnce(Folder) -> T + Send + 'static,
    ) -> Option<T> {
        if self.settings.provider != Provider::Folder {
            return None;
        }
        let folder = Folder(self.settings.bucket.clone().into());
        run_blocking(move || work(folder)).await
    }

    fn path(&self, key: &str) -> Path {
        self.prefix
            .parts()
            .chain(key.split('/').map(Into::into))
            .collect()
    }
}

/// Runs file calls where no client waits for them. `None` if the runtime is shutting down.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    #[expect(
        clippy::disallowed_methods,
        reason = "object_store uses this pool too; a share that hangs must take no disk thread"
    )]
    tokio::task::spawn_blocking(work).await.ok()
}

/// Applies a timeout to a whole call, including the response body and a share that hangs.
fn call_with_timeout<'a, T>(
    bytes: u64,
    call: impl Future<Output = Result<T, StoreError>> + Send + 'a,
) -> Call<'a, T> {
    Box::pin(async move {
        http::with_timeout(bytes, call)
            .await
            .map_err(StoreError::Failed)?
    })
}

fn read_keys(settings: &StoreSettings) -> Result<Option<Keys>, SettingError> {
    match &settings.credentials {
        Credentials::File(path) => Keys::read(settings.provider, path).map(Some),
        Credentials::Incomplete(error) => Err(error.clone()),
        _ => Ok(None),
    }
}

impl fmt::Debug for CloudStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.settings.url)
    }
}

impl Store for CloudStore {
    fn credentials_error(&self) -> Option<String> {
        self.client
            .lock()
            .keys_error
            .as_ref()
            .map(ToString::to_string)
    }

    fn create<'a>(&'a self, key: &'a str, bytes: Bytes) -> Call<'a, ()> {
        call_with_timeout(bytes.len() as u64, async move {
            let mounted = self.in_folder(|it| it.check_mounted());
            mounted.await.transpose()?;
            let client = self.renewed_client().await;
            let path = self.path(key);
            let created = client
                .put_opts(&path, bytes.into(), PutMode::Create.into())
                .await;
            created
                .map(drop)
                .map_err(|error| match object_error(key, &error) {
                    StoreError::Failed(text)
                        if self.settings.provider == Provider::Folder
                            && lacks_hard_links(&error) =>
                    {
                        StoreError::Unsupported(format!("a hard link: {text}"))
                    }
                    error => error,
                })
        })
    }

    fn upload(&self, key: String) -> Box<dyn Upload> {
        Box::new(CloudUpload {
            client: self.client(),
            path: self.path(&key),
            first: Vec::new(),
            parts: None,
        })
    }

    fn read<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Call<'a, Bytes> {
        // Of the objects that are read whole, only a checkpoint can be large.
        let whole = if key.starts_with(CHECKPOINTS) {
            PART_BYTES as u64
        } else {
            0
        };
        call_with_timeout(
            range.as_ref().map_or(whole, |it| it.end - it.start),
            async move {
                let client = self.renewed_client().await;
                let path = self.path(key);
                let options = GetOptions::new().with_range(range.clone());
                let end = range.map_or(0, |range| range.end);
                let read = match client.get_opts(&path, options).await {
                    Ok(found) if found.meta.size < end => {
                        return Err(StoreError::Damaged(key.to_owned()));
                    }
                    Ok(found) => found.bytes().await,
                    Err(error) => Err(error),
                };
                match read.map_err(|error| object_error(key, &error)) {
                    // Each store has its own error for a range behind the end.
                    Err(error @ StoreError::Failed(_)) if 0 < end => match client.head(&path).await
                    {
                        Ok(found) if found.size < end => Err(StoreError::Damaged(key.to_owned())),
                        _ => Err(error),
                    },
                    read => read,
                }
            },
        )
    }

    fn list<'a>(&'a self, folder: &'a str) -> Call<'a, Listing> {
        Box::pin(async move {
            let own = folder.to_owned();
            if let Some(listing) = self.in_folder(move |it| it.list(&own)).await {
                return listing;
            }
            let client = self.renewed_client().await;
            let listed = client.list_with_delimiter(Some(&self.path(folder))).await;
            let listed = listed.map_err(|error| store_error(&error))?;
            let name = |path: &Path| path.filename().unwrap_or_default().to_owned();
            let objects = listed.objects.iter().map(|object| Listed {
                name: name(&object.location),
                size: object.size,
                modified_ms: object.last_modified.timestamp_millis(),
            });
            Ok(Listing {
                folders: listed.common_prefixes.iter().map(name).collect(),
                objects: objects.collect(),
            })
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> Call<'a, ()> {
        call_with_timeout(0, async move {
            let deleted = self.renewed_client().await.delete(&self.path(key)).await;
            let key = key.to_owned();
            self.in_folder(move |it| it.clean_up_after(&key)).await;
            match deleted {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(store_error(&error)),
            }
        })
    }
}

struct CloudUpload {
    client: Arc<dyn ObjectStore>,
    path: Path,
    /// The bytes so far, while one request can take them.
    first: Vec<Bytes>,
    parts: Option<WriteMultipart>,
}

impl CloudUpload {
    async fn add(&mut self, bytes: Bytes) -> object_store::Result<()> {
        self.first.push(bytes);
        if self.parts.is_none() && PART_BYTES < self.first.iter().map(Bytes::len).sum() {
            let upload = self.client.put_multipart(&self.path).await?;
            self.parts = Some(WriteMultipart::new_with_chunk_size(upload, PART_BYTES));
        }
        if let Some(parts) = &mut self.parts {
            parts.wait_for_capacity(PARTS_IN_FLIGHT).await?;
            self.first.drain(..).for_each(|bytes| parts.put(bytes));
        }
        Ok(())
    }

    async fn complete(&mut self) -> object_store::Result<()> {
        if let Some(parts) = &mut self.parts {
            parts.wait_for_capacity(0).await?;
        }
        if let Some(parts) = self.parts.take() {
            return parts.finish().await.map(drop);
        }
        let payload: PutPayload = self.first.drain(..).collect();
        self.client.put(&self.path, payload).await.map(drop)
    }
}

impl Upload for CloudUpload {
    fn write(&mut self, bytes: Bytes) -> Call<'_, ()> {
        Box::pin(async move { self.add(bytes).await.map_err(|error| store_error(&error)) })
    }

    fn finish(mut self: Box<Self>) -> Call<'static, ()> {
        let in_parts = usize::from(self.parts.is_some()) * (PARTS_IN_FLIGHT + 1) * PART_BYTES;
        let bytes = in_parts + self.first.iter().map(Bytes::len).sum::<usize>();
        call_with_timeout(bytes as u64, async move {
            self.complete().await.map_err(|error| store_error(&error))
        })
    }
}

impl Drop for CloudUpload {
    /// The parts of an unfinished upload cost money, and no listing shows them.
    fn drop(&mut self) {
        if let (Some(parts), Ok(runtime)) =
            (self.parts.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn(parts.abort());
        }
    }
}

fn object_error(key: &str, error: &object_store::Error) -> StoreError {
    use object_store::Error::{AlreadyExists, NotFound, Precondition};
    match error {
        NotFound { .. } if !describe(error).contains("NoSuchBucket") => {
            StoreError::Missing(key.to_owned())
        }
        _ if ["InvalidObjectState", "BlobArchived"]
            .iter()
            .any(|it| describe(error).contains(it)) =>
        {
            StoreError::Archived(key.to_owned())
        }
        AlreadyExists { .. } | Precondition { .. } => StoreError::Exists(key.to_owned()),
        _ => store_error(error),
    }
}

fn store_error(error: &object_store::Error) -> StoreError {
    use object_store::Error::{PermissionDenied, Unauthenticated};
    let text = describe(error);
    // The errors of a listing have their status only in their text.
    let has = |words: &[&str]| words.iter().any(|it| text.contains(it));
    if matches!(error, PermissionDenied { .. } | Unauthenticated { .. }) || has(DENIED) {
        StoreError::Denied(text)
    } else if has(MISCONFIGURED) {
        StoreError::Misconfigured(text)
    } else if has(UNSUPPORTED) {
        StoreError::Unsupported(text)
    } else {
        StoreError::Failed(text)
    }
}

/// A create-only write to a folder makes a hard link, which some SMB and FUSE mounts refuse.
fn lacks_hard_links(error: &object_store::Error) -> bool {
    const EPERM: i32 = 1;
    let mut chain = std::iter::successors(Some(error as &dyn Error), |it| (*it).source());
    let cause = chain.find_map(|it| it.downcast_ref::<io::Error>());
    cause.is_some_and(|it| {
        it.kind() == io::ErrorKind::Unsupported || it.raw_os_error() == Some(EPERM)
    })
}

/// The root cause of an error, in one line. It is the same for the same cause, and has no part of
/// the request: some servers repeat the session token in their answer.
fn describe(error: &object_store::Error) -> String {
    let chain = std::iter::successors(Some(error as &dyn Error), |it| (*it).source());
    let text = chain.last().map_or_default(ToString::to_string);
    let text = text.trim_start_matches("Server returned non-2xx status code: ");
    let element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        rest.split(['<', '\n']).next()
    };
    let before_answer = text.split(['<', '{']).next().unwrap_or_default();
    let parts = [
        Some(before_answer.trim_end_matches([':', ' '])),
        element("Code"),
        element("Message"),
    ];
    let line = parts.into_iter().flatten().collect::<Vec<_>>().join(": ");
    let printable = line.chars().map(|c| if c.is_control() { ' ' } else { c });
    printable.take(ANSWER_CHARS_MAX).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
