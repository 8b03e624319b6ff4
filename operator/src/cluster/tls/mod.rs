//! The certificates and addresses of a cluster.
//!
//! - [`prepare`]: the stage that reads and writes them, before the plan
//! - [`security`]: its result, which restricts the plan and adds to the status
//! - `input`, `findings`: what the following parts get, and what they report
//! - `certificates`: the private CA, and the certificate between brokers
//! - `replacement`, `token`: a CA or an admin token that was deleted, edited or restored
//! - `own_authority`: the listeners' certificate from a CA that the user brings
//! - `issuer`: the listeners' certificates from cert-manager
//! - `trusted`: the CAs of identity providers and of clients
//! - `revocation`: the CRLs of the listeners for clients
//! - `routes`: Ingresses and TLSRoutes
//! - `addresses`: the ports and the entries of brokers that the cluster already has
//! - `running`: the listeners that brokers have, and who reaches them
//! - `migration`: the way to TLS between brokers, and back

mod addresses;
mod certificates;
mod findings;
mod input;
mod issuer;
pub(crate) mod migration;
mod own_authority;
pub mod prepare;
mod replacement;
mod revocation;
mod routes;
mod running;
pub mod security;
mod token;
mod trusted;

pub(crate) use self::replacement::REPLACED;
