//! Gives the dependencies of all programs one set of features. This crate has no code.
//!
//! Cargo compiles a dependency again if the next build asks for other features. Every program
//! depends on this crate, and its manifest lists the features that a program would lack. So the
//! build of one program reuses the dependencies of the others. `cargo xtask tidy` checks the list.
