//! Reports the controller, and the leader and the replicas of every partition.

use std::time::Duration;

use anyhow::Context;
use odradek_client::{Address, Admin, ClientConfig, admin::elections::Election};
use serde_json::{Value, json};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// First elects the preferred leader of each partition, if that replica is in sync.
    #[arg(long)]
    elect_preferred: bool,
}

/// The timeout of this command's requests. No broker is stopped meanwhile, and on a busy machine a
/// response takes seconds.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// A configuration with short timeouts, because one broker of the list may be dead or stopped.
pub(crate) fn patient_config(broker: &str) -> anyhow::Result<ClientConfig> {
    let servers = Address::parse_list(broker).context("read --broker")?;
    let mut config = ClientConfig::new(servers);
    config.request_timeout = Duration::from_secs(1);
    config.connect_timeout = Duration::from_secs(1);
    config.retry_backoff = Duration::from_millis(20);
    config.retry_backoff_max = Duration::from_millis(20);
    config.reconnect_backoff = Duration::from_millis(20);
    config.reconnect_backoff_max = Duration::from_millis(20);
    Ok(config)
}

pub(crate) fn run(broker: &str, arguments: &Arguments) -> anyhow::Result<Value> {
    let mut config = patient_config(broker)?;
    config.request_timeout = ANSWER_LIMIT;
    config.connect_timeout = ANSWER_LIMIT;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let admin = Admin::new(config);
        if arguments.elect_preferred {
            admin.elect_all_leaders(Election::Preferred).await?;
        }
        let quorum = admin.describe_quorum().await?;
        let mut partitions = Vec::new();
        for topic in admin.list_topics().await?.values() {
            partitions.extend(topic.partitions.values().map(|partition| {
                json!({
                    "topic": &*topic.name,
                    "partition": partition.index,
                    "leader": partition.leader,
                    "replicas": partition.replicas,
                    "isr": partition.isr,
                })
            }));
        }
        Ok(json!({ "controller": quorum.leader_id, "partitions": partitions }))
    })
}
