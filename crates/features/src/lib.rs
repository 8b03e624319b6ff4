//! Gives the dependencies of all programs one set of features. This crate has no code.
//!
//! Cargo compiles a dependency again if the next build asks for other features. Every program
//! depends on this crate, and its manifest lists each feature that only some programs need. So the
//! build of one program reuses the dependencies of the others. `cargo xtask tidy` checks the list.
