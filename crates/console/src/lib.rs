//! The web console: pages about a cluster, served by each broker on a port and a thread of its own.
//!
//! The console is a Kafka client with the credentials of the person, so it has no rights of its
//! own. From the top:
//!
//! - `server`: the thread, the port and TLS
//! - `gate`: the checks of each request, and the choice of its handler
//! - `pages`: the pages that only read; `changes`: forms, confirmations and changes
//! - `records`: queries, and the paced reading of partitions
//! - `visit`: one request of a person, and the rights of that person
//! - `login`: credentials, sessions, and the limit for failed logins
//! - `kafka`: lists and lag from Kafka's protocol; `documents`: the documents of the admin port
//! - `web`: parameters, responses, and the checks of Host and Origin
//! - `show`: text, numbers, bytes, charts and command lines for people; pure
//! - [`routes`], [`Settings`], [`Broker`]: the interface
//!
//! **Invariant:** all markup is in the folder `templates`, which escapes every value.
//! **Invariant:** a console without connections and logins has no timer.

mod broker;
mod changes;
mod documents;
mod gate;
mod kafka;
mod login;
mod pages;
mod records;
pub mod routes;
mod server;
mod settings;
mod show;
mod visit;
mod web;

pub use broker::{Broker, Document, DutyChange, Right, Sample, Soon, TopicRules, Visitor};
pub use server::Console;
pub use settings::{Settings, UnsafeSettings};
