//! The calls of the C library for which no library has a safe wrapper. No other crate of the
//! project has `unsafe` code.
//!
//! - [`heap`]: returns freed memory to the system.
//! - [`writeback`]: sends a part of a file to the disk early.

pub mod heap;
pub mod writeback;
