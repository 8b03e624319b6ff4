//! The code that both programs of `cargo xtask` share.

pub mod workspace;
