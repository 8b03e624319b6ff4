//! Checks that must hold for any input: see [`checks`], [`schemas`] and [`security`]. The targets
//! are in `fuzz_targets/`.
//!
//! ```text
//! cargo xtask fuzz --seconds 60                                all targets, as CI does
//! cargo +nightly fuzz run record_batch -- -max_total_time=20   one, with the address sanitizer
//! RUSTC_BOOTSTRAP=1 cargo fuzz run -s none record_batch        one, with the pinned compiler
//! ```
//! Run the last two in `crates/protocol`. `cargo test` runs the same checks on mutations of valid
//! input, without cargo-fuzz: see `tests/mutation.rs` of the protocol crate.
//!
//! `corpus/TARGET/seed-*` are in version control. The files that fuzz runs add are not.

pub mod checks;
pub mod schemas;
pub mod security;
