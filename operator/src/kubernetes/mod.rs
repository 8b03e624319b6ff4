//! Reads and writes objects of Kubernetes, for clusters and topics.
//!
//! - [`manifest`]: one object that the operator wants, with its owner
//! - [`difference`]: whether an existing object differs from it
//! - [`authorship`]: whether a value is a stored default
//! - [`definition`]: whether a resource went with its CRD
//! - [`events`]: publishes events
//! - [`lease`]: leader election between several operators
//! - [`pages`]: reads long lists page by page
//! - [`refusals`]: the errors of the API server that only a person can end
//! - [`secret`]: the entries of Secrets
//! - [`status`]: writes the status of a resource
//! - [`stored`]: resources that may not be readable
//! - [`strict`]: reads parts of a specification that the API server has not checked
//! - [`strimzi`]: whether a deletion may have been meant for a resource of Strimzi

pub mod authorship;
pub mod definition;
pub mod difference;
pub mod events;
pub mod lease;
pub mod manifest;
pub mod pages;
pub mod refusals;
pub mod secret;
pub mod status;
pub mod stored;
pub mod strict;
pub mod strimzi;
