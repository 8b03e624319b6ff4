//! The real broker, driven by librdkafka and by raw frames; one folder per subject. [`librdkafka`]
//! and [`raw`] have the clients that the subjects share.
#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod admin;
mod broker;
mod bucket;
mod cli;
mod client;
mod cluster;
mod config;
mod console;
mod groups;
mod librdkafka;
mod mirror;
mod queues;
mod raw;
mod records;
mod relay;
mod released;
mod security;
mod storage;
mod transactions;
