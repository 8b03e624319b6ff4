//! The flags that choose the topics and the clients of the witness.

use super::topics::Topic;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The topics that it creates and uses, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "plain")]
    pub(super) topics: Vec<Topic>,
    /// The records per second of the bulk producer. The other producers send few.
    #[arg(long)]
    pub(super) rate: u32,
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Some producers use transactions.
    #[arg(long)]
    pub(super) transactions: bool,
    /// The class path of `Witness.java`. Without it, Java's clients are left out.
    #[arg(long, requires = "tls_servers")]
    pub(super) java: Option<String>,
    /// The program of `xtask/clients/franz-go/witness`. Without it, franz-go is left out.
    #[arg(long, requires = "tls_servers")]
    pub(super) go: Option<String>,
    /// The TLS listeners of the brokers, which Java, franz-go and the guest use.
    #[arg(long, requires = "credentials")]
    pub(super) tls_servers: Option<String>,
    /// The folder with `ca.pem`, and with the guest's certificate in `client.pem`.
    #[arg(long)]
    pub(super) credentials: Option<String>,
    /// The brokers have an authorizer, and a guest gets and loses an ACL.
    #[arg(long, requires = "tls_servers")]
    pub(super) acls: bool,
    /// A broker that mirrors some of the topics. Its answers are checked too.
    #[arg(long)]
    pub(super) standby: Option<String>,
}
