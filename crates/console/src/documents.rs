//! The fields that the console reads from the documents that only it needs. The others are in
//! `odradek_admin_api`.
//!
//! `docs/reference/admin-api.md` describes them. They are released, so a broker of another version
//! has them too.

use serde::Deserialize;

/// The busiest topics and clients of one broker. A broker of an earlier version has no such
/// document.
#[derive(Debug, Deserialize)]
pub(crate) struct Traffic {
    pub(crate) topics: Vec<Rates<String>>,
    pub(crate) clients: Vec<Rates<Client>>,
}

/// All numbers are per second.
#[derive(Debug, Deserialize)]
pub(crate) struct Rates<K> {
    pub(crate) key: K,
    pub(crate) bytes_in: f64,
    pub(crate) bytes_out: f64,
    pub(crate) messages_in: f64,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct Client {
    pub(crate) user: String,
    #[serde(rename = "client_id")]
    pub(crate) id: String,
}

/// `/v1/groups/{id}`.
#[derive(Debug, Deserialize)]
pub(crate) struct Group {
    pub(crate) protocol: String,
    pub(crate) rebalance_reason: Option<String>,
    pub(crate) members_total: usize,
    pub(crate) members: Vec<Member>,
    pub(crate) rebalances: Vec<Rebalance>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Member {
    #[serde(rename = "member_id")]
    pub(crate) id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) assignment: Option<std::collections::BTreeMap<String, Vec<i32>>>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Rebalance {
    pub(crate) began_ms: i64,
    pub(crate) reason: String,
    pub(crate) changes: MemberChanges,
    pub(crate) outcome: String,
    pub(crate) generation: i32,
    pub(crate) members: usize,
    pub(crate) joining_ms: f64,
    pub(crate) assigning_ms: f64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct MemberChanges {
    pub(crate) members: Vec<MemberChange>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct MemberChange {
    pub(crate) what: String,
    pub(crate) member_id: String,
    pub(crate) client_host: String,
    pub(crate) why: String,
}

/// `/v1/why-denied`.
#[derive(Debug, Deserialize)]
pub(crate) struct Explanation {
    pub(crate) allowed: bool,
    pub(crate) reason: String,
}
