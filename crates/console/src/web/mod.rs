//! HTTP, without knowledge of the pages.
//!
//! - [`params`]: query strings and form bodies
//! - [`base_path`]: the prefix of all URLs behind a proxy
//! - [`origin`]: the checks of Host and Origin
//! - [`problem`]: why a request failed
//! - [`response`]: responses and their security headers

pub(crate) mod base_path;
pub(crate) mod origin;
pub(crate) mod params;
pub(crate) mod problem;
pub(crate) mod response;
