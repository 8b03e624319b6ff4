//! The limits of schemas and records. docs/console.md lists the main ones.

pub(crate) const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// Both include the references of references.
pub(crate) const REFERENCES_MAX: usize = 100;
pub(crate) const REFERENCED_BYTES_MAX: usize = 4 << 20;

/// Each full name repeats its namespace, so a short schema could have gigabytes of names.
pub(crate) const NAME_BYTES_MAX: usize = 512;
pub(crate) const NAMES_MAX: usize = 10_000;

pub(crate) const DEPTH_MAX: usize = 64;

/// A step reads or writes one value. An Avro null has no bytes, so a size is no bound.
pub(crate) const STEPS_MAX: usize = 1_000_000;
pub(crate) const JSON_BYTES_MAX: usize = 16 << 20;

/// The time to print a decimal grows with the square of its size.
pub(crate) const DECIMAL_BYTES_MAX: usize = 512;
