//! Protobuf.
//!
//! - `parse`: links the descriptors of a schema and its references into [`Types`]
//! - `imports`: the types that registries do not store
//! - `decode`: writes a message as JSON; `wire`: splits it into fields

mod decode;
mod imports;
mod parse;
mod wire;

use std::collections::{BTreeMap, HashMap};

pub(crate) use parse::parse;
use prost_types::field_descriptor_proto::Type as Scalar;

#[derive(Debug, Default)]
pub(crate) struct Types {
    messages: Vec<Message>,
    enums: Vec<BTreeMap<i32, String>>,
    /// By full name, with a leading dot.
    names: HashMap<String, Kind>,
    /// The messages from which the first message index chooses.
    roots: Vec<usize>,
}

#[derive(Debug, Default)]
struct Message {
    name: String,
    fields: Vec<Field>,
    /// The messages from which the next message index chooses.
    nested: Vec<usize>,
    is_map_entry: bool,
}

#[derive(Debug)]
struct Field {
    name: String,
    number: u64,
    kind: Kind,
    is_repeated: bool,
    /// Whether an absent field is unset. Otherwise it is zero or empty.
    has_presence: bool,
    oneof: Option<i32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Scalar(Scalar),
    /// An index into [`Types::enums`].
    Enum(usize),
    /// An index into [`Types::messages`].
    Message(usize),
    /// The schema does not define the field, or its type.
    Unknown,
}

impl Types {
    pub(crate) fn name_bytes(&self) -> usize {
        self.names.keys().map(String::len).sum()
    }
}
