//! Compatibility with earlier releases: their interfaces stay, and their data still opens.

mod data;
pub(crate) mod golden;
mod interfaces;
mod schemas;
