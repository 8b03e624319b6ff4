//! Gets schemas and their references from a registry with Confluent's API.
//!
//! A download is a task that outlives an impatient caller, so a slow registry fills the cache too.

use std::{
    collections::{BTreeSet, VecDeque},
    error::Error,
    sync::Arc,
    time::{Duration, Instant},
};

use http_body_util::LengthLimitError;
use odradek_connection::{
    http::HttpError,
    schema_registry::{RegistryClient, RegistrySettings},
};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tokio::{sync::Semaphore, time::timeout};

use crate::{
    cache::{Cache, Lookup},
    error::{LookupError, excerpt, invalid},
    frame::SchemaId,
    limits::{REFERENCED_BYTES_MAX, REFERENCES_MAX, SCHEMA_BYTES_MAX},
    schema::{Schema, SchemaType},
};

const DOWNLOADS_MAX: usize = 4;

/// The response has the schema as a string, with escapes.
const RESPONSE_BYTES_MAX: usize = 3 * SCHEMA_BYTES_MAX;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A schema registry, with a cache.
#[derive(Debug)]
pub struct Registry {
    settings: RegistrySettings,
    patience: Duration,
    cache: Arc<Mutex<Cache>>,
    downloads: Arc<Semaphore>,
}

#[derive(Deserialize)]
struct Document {
    schema: String,
    #[serde(rename = "schemaType")]
    kind: Option<SchemaType>,
    references: Option<VecDeque<Reference>>,
}

#[derive(Deserialize)]
struct Reference {
    subject: String,
    version: i32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Refusal {
    error_code: u32,
    message: String,
}

impl Registry {
    /// Sends no request yet. A lookup waits at most for `patience`.
    pub fn new(settings: RegistrySettings, patience: Duration) -> Self {
        Self {
            settings,
            patience,
            cache: Arc::new(Mutex::new(Cache::new())),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
        }
    }

    /// The result of [`Self::schema`], if it needs no request.
    pub fn cached(&self, id: SchemaId) -> Option<Lookup> {
        self.cache.lock().get(id, Instant::now())
    }

    /// May be cancelled. Each download reads the certificates and credentials, on this runtime.
    pub async fn schema(&self, id: SchemaId) -> Lookup {
        if let Some(lookup) = self.cached(id) {
            return lookup;
        }
        let waiting = async {
            let permit = Arc::clone(&self.downloads).acquire_owned().await;
            let settings = self.settings.clone();
            let cache = Arc::clone(&self.cache);
            let task = tokio::spawn(async move {
                let lookup = download(&settings, id).await;
                drop(permit);
                cache.lock().put(id, lookup, Instant::now())
            });
            task.await
        };
        let error = match timeout(self.patience, waiting).await {
            Ok(Ok(lookup)) => return lookup,
            Ok(Err(panic)) => LookupError::Invalid(id, invalid(panic)),
            Err(_) => unavailable(&HttpError::Late),
        };
        self.cache.lock().put(id, Err(error), Instant::now())
    }
}

async fn download(settings: &RegistrySettings, id: SchemaId) -> Lookup {
    let unusable = |reason: String| LookupError::Invalid(id, invalid(reason));
    let mut client = settings.open().map_err(|it| unavailable(&it))?;
    let path = match id {
        SchemaId::Number(number) => format!("/schemas/ids/{number}"),
        SchemaId::Guid(guid) => format!("/schemas/guids/{guid}"),
    };
    let root = get(&mut client, id, &path)
        .await?
        .ok_or(LookupError::NotFound(id))?;
    let kind = root.kind.unwrap_or(SchemaType::Avro);
    let mut wanted = root
        .references
        .filter(|_| kind != SchemaType::Json)
        .unwrap_or_default();
    let mut seen = BTreeSet::new();
    let mut texts = Vec::new();
    let mut bytes = 0;
    while let Some(Reference { subject, version }) = wanted.pop_front() {
        let escaped = utf8_percent_encode(&subject, ESCAPED);
        let path = format!("/subjects/{escaped}/versions/{version}");
        if !seen.insert(path.clone()) {
            continue;
        }
        if REFERENCES_MAX < seen.len() {
            return Err(unusable(format!("it has over {REFERENCES_MAX} references")));
        }
        let mut found = get(&mut client, id, &path).await?;
        if found.is_none() {
            // Old records outlive the soft deletion of their subjects.
            found = get(&mut client, id, &format!("{path}?deleted=true")).await?;
        }
        let missing = || {
            unusable(format!(
                "its reference {subject}, version {version}, is missing"
            ))
        };
        let Document {
            schema, references, ..
        } = found.ok_or_else(missing)?;
        let sizes = references
            .iter()
            .flatten()
            .map(|it| size_of::<Reference>() + it.subject.len());
        bytes += schema.len() + sizes.sum::<usize>();
        if REFERENCED_BYTES_MAX < bytes {
            return Err(unusable(format!(
                "its references have over {REFERENCED_BYTES_MAX} bytes"
            )));
        }
        wanted.extend(references.unwrap_or_default());
        texts.push(schema);
    }
    let schema = Schema::parse(kind, &root.schema, &texts);
    schema
        .map(Arc::new)
        .map_err(|it| LookupError::Invalid(id, it))
}

/// `None` if the registry has no such schema, subject or version.
async fn get(
    client: &mut RegistryClient,
    id: SchemaId,
    path: &str,
) -> Result<Option<Document>, LookupError> {
    let response = client
        .get(path, RESPONSE_BYTES_MAX)
        .await
        .map_err(|error| match error {
            HttpError::Response(cause) if cause.is::<LengthLimitError>() => {
                LookupError::Invalid(id, invalid(format!("it has over {SCHEMA_BYTES_MAX} bytes")))
            }
            other => unavailable(&other),
        })?;
    let status = response.status();
    let body = response.body();
    if status.is_success() {
        return serde_json::from_slice(body).map(Some).map_err(|error| {
            LookupError::Refused(
                id,
                excerpt(&format!("its response is not a schema: {error}")),
            )
        });
    }
    let refusal: Refusal = serde_json::from_slice(body).unwrap_or_default();
    let reason = format!("it answers {status}: {}", refusal.message);
    let reason = excerpt(reason.trim_end_matches([':', ' ', '.']));
    match (status.as_u16(), refusal.error_code) {
        // A wrong URL gets a 404 too, but not one of these codes.
        (404, 40401..=40403) => Ok(None),
        (400 | 403 | 404 | 422 | 500, _) => Err(LookupError::Refused(id, reason)),
        _ => Err(LookupError::Unavailable(reason)),
    }
}

fn unavailable(error: &dyn Error) -> LookupError {
    let mut reason = error.to_string();
    if let Some(cause) = error.source().map(ToString::to_string)
        && !reason.contains(&cause)
    {
        reason = format!("{reason}: {cause}");
    }
    LookupError::Unavailable(excerpt(&reason))
}

#[cfg(test)]
#[path = "registry_tests.rs"]
mod tests;
