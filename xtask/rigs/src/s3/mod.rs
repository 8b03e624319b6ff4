//! A real S3 server for tests: SeaweedFS.
//!
//! - [`install`]: finds or installs its program
//! - [`server`]: runs it on loopback, with one bucket and one pair of keys

mod install;
mod server;

pub(crate) use odradek_harness::s3_proxy::{Fault, Outage, Proxy, Request};

pub(crate) use self::{
    install::weed,
    server::{Object, Server},
};
