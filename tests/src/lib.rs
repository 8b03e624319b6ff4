//! The harness, for the tests in `integration/`.

pub use odradek_harness::*;
