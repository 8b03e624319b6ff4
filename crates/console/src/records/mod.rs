//! Reads records for people. It joins no group, commits nothing and creates no topic.
//!
//! - [`export`]: all records of a query, as JSON lines
//! - [`lookup`]: one record by its offset, and the partitions of a key
//! - [`scan`]: one step of a query; merges the partitions by time
//! - `ranges`: the offsets that a step may read, and its gaps
//! - [`lane`]: reads one partition, forwards or backwards
//! - [`outcomes`]: how transactions have ended; [`source`]: the requests to partitions
//! - [`query`]: the parameters of a query, and its cursor; pure
//! - [`filter`]: decides whether a record matches; `spelling`: in any spelling of its JSON; pure
//! - [`found`]: the copy of a matching record
//! - [`decode`]: the text of keys and values; [`mod@format`]: numbers and UUIDs
//! - [`pace`]: the limits and pauses that protect the broker
//!
//! **Invariant:** the URL has the whole state of a query. Nothing is kept between two steps.

pub(crate) mod decode;
pub(crate) mod export;
pub(crate) mod filter;
pub(crate) mod format;
pub(crate) mod found;
pub(crate) mod lane;
pub(crate) mod lookup;
pub(crate) mod outcomes;
pub(crate) mod pace;
pub(crate) mod query;
mod ranges;
pub(crate) mod scan;
pub(crate) mod source;
mod spelling;
