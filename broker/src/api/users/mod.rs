//! The credentials, ACLs and quotas of users.

pub(super) mod acls;
pub(super) mod client_quotas;
pub(super) mod user_scram_credentials;
