//! `odradek backup pause-deletion` and `resume-deletion`: set `tier.delete.paused` for the cluster.

use odradek_client::{
    Admin,
    admin::configs::{ConfigChange, ConfigResource},
};

use crate::{ToolOutcome, connection::ConnectionOptions, output};

const PAUSED: &str = "Deletion in the bucket is paused: all restore points stay, and the bucket \
                      grows until `odradek backup resume-deletion`. Topic retention goes on. A \
                      pause in a test restore does not stop the original cluster.";

const RESUMED: &str = "Deletion in the bucket has resumed. The next sweep deletes the expired \
                       restore points.";

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
}

pub(super) async fn run(options: Options, is_paused: bool) -> ToolOutcome {
    let admin = Admin::new(options.connection.config("odradek-backup"));
    // Removing the key would leave a pause from the brokers' files in force.
    let change = (
        "tier.delete.paused".to_owned(),
        ConfigChange::Set(is_paused.to_string()),
    );
    let changes = [(ConfigResource::BrokerDefaults, [change].into())].into();
    let results = admin.alter_configs(&changes).await;
    if let Some(error) = results.into_values().find_map(Result::err) {
        output::error(&error.to_string());
        return ToolOutcome::Failed;
    }
    output::line(if is_paused { PAUSED } else { RESUMED });
    ToolOutcome::Done
}
