//! The handshake: asks a broker for its APIs and their versions (KIP-35, KIP-511).

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::{
    ApiKey, Decoder, ErrorCode, Message, RequestHeader, ResponseHeader, VersionRange, frame,
    messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse},
};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use crate::{error::Lost, frames::FrameReader};

/// The `client_software_name` of this library.
const SOFTWARE_NAME: &str = "odradek";

/// The first version of ApiVersions that names the expected broker.
const IDENTITY_VERSION: i16 = 5;

/// The broker that a client expects at an address (KIP-1242). The address may now belong to another
/// broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    /// The id of its cluster.
    pub cluster_id: Arc<str>,
    /// Its node id.
    pub node_id: i32,
}

/// A broker's API versions, and the finalized features of its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServedVersions {
    by_api: BTreeMap<i16, VersionRange>,
    /// Features that every broker of the cluster has, by name.
    finalized: BTreeMap<String, i16>,
}

impl ServedVersions {
    /// The highest version of the API that lies in both ranges.
    pub fn highest_common(&self, api: ApiKey, ours: VersionRange) -> Option<i16> {
        let theirs = self.by_api.get(&api.number())?;
        let highest = theirs.max.min(ours.max);
        (theirs.min.max(ours.min) <= highest).then_some(highest)
    }

    /// The level of a feature that the cluster uses, such as `transaction.version`; 0 if it does
    /// not use it (KIP-584).
    pub fn finalized(&self, feature: &str) -> i16 {
        self.finalized.get(feature).copied().unwrap_or(0)
    }

    /// Adds the inter-broker APIs, in the versions that this side supports. A broker serves them to
    /// the brokers of its cluster, but does not advertise them.
    pub(crate) fn with_those_between_brokers(mut self) -> Self {
        let between = ApiKey::ALL.iter().filter(|api| api.is_between_brokers());
        self.by_api
            .extend(between.map(|api| (api.number(), api.supported())));
        self
    }

    /// The key and the versions of every API that the broker serves, also APIs that we do not know.
    pub fn iter(&self) -> impl Iterator<Item = (i16, VersionRange)> {
        self.by_api.iter().map(|(api, versions)| (*api, *versions))
    }
}

impl FromIterator<(i16, VersionRange)> for ServedVersions {
    fn from_iter<I: IntoIterator<Item = (i16, VersionRange)>>(served: I) -> Self {
        Self {
            by_api: served.into_iter().collect(),
            finalized: BTreeMap::new(),
        }
    }
}

/// Sends `ApiVersions`, the first request on every connection. A broker that supports version 5
/// refuses the request if it is not the `expected` broker.
///
/// A broker that does not support our version of the request returns its own versions, in the
/// layout of version 0. The request is then sent again.
pub(crate) async fn negotiate<S>(
    reader: &mut FrameReader<S>,
    client_id: &str,
    expected: Option<&Expected>,
) -> Result<ServedVersions, Lost>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let ours = ApiVersionsRequest::VERSIONS;
    let newest = match expected {
        Some(_) => ours.max,
        // More brokers support this version, which saves a second request.
        None => IDENTITY_VERSION - 1,
    };
    let first = ask(reader, client_id, expected, newest).await?;
    if first.error_code != ErrorCode::UnsupportedVersion {
        return served(&first);
    }
    let known = served(&ApiVersionsResponse {
        error_code: ErrorCode::None,
        ..first
    })?;
    let version = known.highest_common(ApiKey::ApiVersions, ours);
    let version = version.unwrap_or(0);
    served(&ask(reader, client_id, expected, version).await?)
}

async fn ask<S>(
    reader: &mut FrameReader<S>,
    client_id: &str,
    expected: Option<&Expected>,
    version: i16,
) -> Result<ApiVersionsResponse, Lost>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let header = RequestHeader {
        api_key: ApiKey::ApiVersions,
        api_version: version,
        correlation_id: i32::from(version),
        client_id: Some(client_id.to_owned()),
    };
    let request = ApiVersionsRequest {
        client_software_name: SOFTWARE_NAME.to_owned(),
        client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_id: expected.map(|expected| expected.cluster_id.to_string()),
        node_id: expected.map_or(-1, |expected| expected.node_id),
    };
    let question = frame::encode_request(&header, &request)
        .expect("a few short names can be written in every version");
    reader.stream_mut().write_all(&question.bytes).await?;
    reader.stream_mut().flush().await?;
    let answer = reader.next().await?;
    let mut decoder = Decoder::new(&answer);
    let found = ResponseHeader::decode(&mut decoder, ApiKey::ApiVersions, version)?.correlation_id;
    if found != header.correlation_id {
        return Err(Lost::Correlation {
            expected: Some(header.correlation_id),
            found,
        });
    }
    // A response with `UnsupportedVersion` has the layout of version 0.
    let mut ahead = Decoder::new(&answer);
    ResponseHeader::decode(&mut ahead, ApiKey::ApiVersions, version)?;
    let layout = match ErrorCode::from(ahead.read_i16()?) {
        ErrorCode::UnsupportedVersion => 0,
        _ => version,
    };
    Ok(Message::decode(&mut decoder, layout)?)
}

fn served(response: &ApiVersionsResponse) -> Result<ServedVersions, Lost> {
    if response.error_code.is_error() {
        return Err(Lost::Refused(response.error_code));
    }
    let each = response.api_keys.iter().map(|api| {
        let versions = VersionRange {
            min: api.min_version,
            max: api.max_version,
        };
        (api.api_key, versions)
    });
    let finalized = response.finalized_features.iter();
    Ok(ServedVersions {
        by_api: each.collect(),
        finalized: finalized
            .map(|feature| (feature.name.clone(), feature.max_version_level))
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn served(min: i16, max: i16) -> ServedVersions {
        [(ApiKey::Fetch.number(), VersionRange { min, max })]
            .into_iter()
            .collect()
    }

    #[test]
    fn the_highest_version_of_both_is_spoken() {
        let ours = VersionRange { min: 4, max: 17 };
        let common = |min, max| served(min, max).highest_common(ApiKey::Fetch, ours);
        assert_eq!(common(0, 11), Some(11));
        assert_eq!(common(0, 99), Some(17));
        assert_eq!(common(0, 3), None);
        assert_eq!(common(18, 20), None);
        assert_eq!(served(0, 9).highest_common(ApiKey::Produce, ours), None);
    }
}
