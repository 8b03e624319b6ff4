//! The resources that a request changes, and their results in the response.

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ApiKey, EncodeError, ErrorCode, Wire,
    acl::Operation,
    frame::{self, EncodedFrame},
};
use serde_json::Value;

pub(super) const TOPIC: &str = "TOPIC";
pub(super) const GROUP: &str = "GROUP";

/// One resource that a request changes.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) right: Operation,
    pub(super) kind: &'static str,
    pub(super) name: String,
    /// Finds its results in the response. Usually the name.
    pub(super) key: String,
    /// The arguments, without secrets.
    pub(super) data: Value,
    /// An error message could quote a secret.
    pub(super) has_secret: bool,
    /// The right is needed on the cluster, although the resource could have ACLs.
    pub(super) is_of_cluster: bool,
}

impl Target {
    pub(super) fn new(right: Operation, kind: &'static str, name: &str, data: Value) -> Self {
        let key = name.to_owned();
        let name = name.to_owned();
        Self {
            right,
            kind,
            name,
            key,
            data,
            has_secret: false,
            is_of_cluster: false,
        }
    }

    /// A change that needs Alter on the cluster.
    pub(super) fn of_cluster(kind: &'static str, name: &str, data: Value) -> Self {
        Self {
            is_of_cluster: true,
            ..Self::new(Operation::Alter, kind, name, data)
        }
    }

    pub(super) fn keyed(self, key: String) -> Self {
        Self { key, ..self }
    }
}

/// A request that may change something.
pub(super) trait Audited: Wire {
    /// Empty for `validate_only`.
    fn targets(&self, image: &MetadataImage) -> Vec<Target>;
}

/// Takes the key of a target, or `None` for all targets, with a code and a message.
pub(super) type Each<'a> = &'a mut dyn FnMut(Option<&str>, &mut ErrorCode, &mut Option<String>);

/// The response to an [`Audited`] request.
pub(super) trait Results: Framed {
    fn visit(&mut self, each: Each<'_>);

    /// For a filter: the things that it has matched. They replace it in the outcome.
    fn matches(&self, _key: &str) -> Vec<Target> {
        Vec::new()
    }
}

/// Encodes a response whose type is not known any more.
pub(super) trait Framed {
    fn framed(&self, api: ApiKey, id: i32, version: i16) -> Result<EncodedFrame, EncodeError>;
}

impl<R: Wire> Framed for R {
    fn framed(&self, api: ApiKey, id: i32, version: i16) -> Result<EncodedFrame, EncodeError> {
        frame::encode_response_of(api, id, version, self)
    }
}

/// The word for a number of the protocol, whose first word stands for 0.
pub(super) fn word(words: &[&'static str], number: i8) -> &'static str {
    let found = usize::try_from(number).ok().and_then(|it| words.get(it));
    found.copied().unwrap_or("UNKNOWN")
}
