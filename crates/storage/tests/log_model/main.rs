//! Random operations on a log with real files, compared with a model of its records.

#![allow(clippy::unwrap_used, missing_docs)]

mod compaction;
mod fixture;
mod plain;
mod transactions;
