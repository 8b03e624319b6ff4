//! Refuses input that is too large or too deep, before its documents are built in memory. Pure.
//!
//! Mistakes of syntax pass, because the parser reports them.

use std::fmt;

use anyhow::{Context, bail, ensure};
use serde::de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

/// The size of all files together.
pub(super) const BYTES_MAX: usize = 64 << 20;
pub(super) const TOO_LARGE: &str = "the input is larger than 64 MiB: convert it in parts";

/// The keys and values of all files together. An exported KafkaTopic has about 60.
const NODES_MAX: usize = 4_000_000;
const TOO_MANY: &str = "the input has more than 4 million keys and values: convert it in parts";

const DEPTH_MAX: usize = 100;
const TOO_DEEP: &str = "maps and lists are nested more than 100 levels deep";

/// The size of a node without its text, for the limit on aliases.
const NODE_BYTES: usize = 4;
const TOO_EXPANDED: &str = "YAML aliases expand the file beyond four times its size plus 1 MiB";

/// The totals of the files so far.
#[derive(Debug, Default)]
pub(super) struct Usage {
    bytes: usize,
    nodes: usize,
}

impl Usage {
    /// Counts one more file, and fails beyond a limit.
    pub(super) fn add(&mut self, text: &str) -> anyhow::Result<()> {
        let bytes = Some(self.bytes + text.len()).filter(|it| *it <= BYTES_MAX);
        self.bytes = bytes.context(TOO_LARGE)?;
        self.scan(text)?;
        self.nodes = self.measure(text, text.len())?;
        Ok(())
    }

    /// Estimates from the punctuation. The parser stores the events of a whole document before it
    /// yields a node, and is slow within deep brackets.
    fn scan(&self, text: &str) -> anyhow::Result<()> {
        let mut nodes = self.nodes;
        let mut depth = 0_usize;
        let mut suspicious = 2 * DEPTH_MAX;
        let mut previous = b' ';
        for (at, byte) in text.bytes().enumerate() {
            match (previous, byte) {
                (_, b'[' | b'{') => (nodes, depth) = (nodes + 1, depth + 1),
                (_, b']' | b'}') => depth = depth.saturating_sub(1),
                (_, b',') | (b':' | b'-' | b'?', b' ' | b'\t' | b'\n') => nodes += 1,
                _ => {}
            }
            previous = byte;
            ensure!(nodes <= NODES_MAX, TOO_MANY);
            if depth == suspicious {
                // The brackets may be in texts or comments, so the parser decides.
                self.measure(text, at)?;
                suspicious *= 2;
            }
        }
        Ok(())
    }

    /// The total of nodes, with those of the text up to `end`.
    fn measure(&self, text: &str, end: usize) -> anyhow::Result<usize> {
        let mut meter = Meter {
            nodes: self.nodes,
            depth: 0,
            bytes: 0,
            bytes_max: 4 * text.len() + (1 << 20),
        };
        let mut documents = serde_yaml::Deserializer::from_str(text.get(..end).unwrap_or(text));
        let _ = documents.try_for_each(|it| (&mut meter).deserialize(it));
        match meter.excess() {
            Some(message) => bail!(message),
            None => Ok(meter.nodes),
        }
    }
}

/// Visits all nodes, also through aliases, and keeps none. It stops at the first excess.
struct Meter {
    nodes: usize,
    depth: usize,
    bytes: usize,
    bytes_max: usize,
}

impl Meter {
    fn excess(&self) -> Option<&'static str> {
        if DEPTH_MAX < self.depth {
            Some(TOO_DEEP)
        } else if self.bytes_max < self.bytes {
            Some(TOO_EXPANDED)
        } else {
            (NODES_MAX < self.nodes).then_some(TOO_MANY)
        }
    }

    fn count<E: de::Error>(&mut self, text: &str) -> Result<(), E> {
        self.nodes += 1;
        self.bytes += NODE_BYTES + text.len();
        self.excess().map_or(Ok(()), |it| Err(E::custom(it)))
    }
}

impl<'de> DeserializeSeed<'de> for &mut Meter {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, node: D) -> Result<(), D::Error> {
        node.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Meter {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML node")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.count("")
    }

    fn visit_bool<E: de::Error>(self, _: bool) -> Result<(), E> {
        self.count("")
    }

    fn visit_i64<E: de::Error>(self, _: i64) -> Result<(), E> {
        self.count("")
    }

    fn visit_u64<E: de::Error>(self, _: u64) -> Result<(), E> {
        self.count("")
    }

    fn visit_f64<E: de::Error>(self, _: f64) -> Result<(), E> {
        self.count("")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.count(text)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.depth += 1;
        self.count::<A::Error>("")?;
        while items.next_element_seed(&mut *self)?.is_some() {}
        self.depth -= 1;
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        self.depth += 1;
        self.count::<A::Error>("")?;
        while entries.next_key_seed(&mut *self)?.is_some() {
            entries.next_value_seed(&mut *self)?;
        }
        self.depth -= 1;
        Ok(())
    }

    /// A node with a tag.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let ((), node) = tagged.variant_seed(&mut *self)?;
        node.newtype_variant_seed(self)
    }
}
