//! `kafka-cluster`: prints the cluster id and the broker addresses, and unregisters brokers.

use odradek_client::{Admin, Error, admin::cluster::BrokerDescription};

use crate::{
    ToolOutcome,
    connection::NodeOptions,
    output,
    table::{Column, Table},
};

/// The width of the RACK column if no broker has a rack.
const RACK_WIDTH: usize = 10;

/// Prints the cluster's id or the endpoints of its brokers, or unregisters a broker.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-cluster")]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Print the id of the cluster.
    #[command(mut_arg("bootstrap_server", |server| server.short('b')))]
    #[command(mut_arg("bootstrap_controller", |controller| controller.short('C')))]
    #[command(mut_arg("command_config", |file| file.alias("config")))]
    ClusterId {
        #[command(flatten)]
        connection: NodeOptions,
    },
    /// Print the endpoints of the brokers, or with --bootstrap-controller of the controllers.
    #[command(mut_arg("bootstrap_server", |server| server.short('b')))]
    #[command(mut_arg("bootstrap_controller", |controller| controller.short('C')))]
    #[command(mut_arg("command_config", |file| file.alias("config")))]
    ListEndpoints {
        #[command(flatten)]
        connection: NodeOptions,
        /// Include fenced brokers: they are registered, but do not serve clients.
        #[arg(long, conflicts_with = "bootstrap_controller")]
        include_fenced_brokers: bool,
    },
    /// Unregister a broker that will never return.
    #[command(mut_arg("bootstrap_server", |server| server.short('b')))]
    #[command(mut_arg("bootstrap_controller", |controller| controller.short('C')))]
    #[command(mut_arg("command_config", |file| file.alias("config")))]
    Unregister {
        #[command(flatten)]
        connection: NodeOptions,
        /// The node id of the broker.
        #[arg(long, short = 'i', value_name = "ID")]
        id: i32,
    },
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let result = match options.command {
        Command::ClusterId { connection } => {
            let admin = connection.admin("kafka-cluster");
            print_id(&admin).await
        }
        Command::ListEndpoints {
            connection,
            include_fenced_brokers,
        } => {
            let admin = connection.admin("kafka-cluster");
            let are_controllers = connection.bootstrap.is_controller();
            print_endpoints(&admin, include_fenced_brokers, are_controllers).await
        }
        Command::Unregister { connection, id } => {
            let admin = connection.admin("kafka-cluster");
            let unregistered = admin.unregister_broker(id).await;
            unregistered.map(|()| output::line(&format!("Broker {id} is no longer registered.")))
        }
    };
    match result {
        Ok(()) => ToolOutcome::Done,
        Err(error) => {
            output::error(&error.to_string());
            ToolOutcome::Failed
        }
    }
}

async fn print_id(admin: &Admin) -> Result<(), Error> {
    match admin.describe_cluster().await?.cluster_id {
        Some(id) => output::line(&format!("Cluster ID: {id}")),
        None => output::line("No cluster ID found. The Kafka version is probably too old."),
    }
    Ok(())
}

async fn print_endpoints(
    admin: &Admin,
    include_fenced: bool,
    are_controllers: bool,
) -> Result<(), Error> {
    let cluster = if include_fenced {
        admin.describe_cluster_with_fenced().await?
    } else {
        admin.describe_cluster().await?
    };
    let brokers: Vec<_> = cluster.brokers.into_values().collect();
    for line in table(&brokers, are_controllers).lines(output::is_terminal()) {
        output::line(&line);
    }
    Ok(())
}

fn table(brokers: &[BrokerDescription], are_controllers: bool) -> Table {
    let racks = brokers.iter().filter_map(|broker| broker.rack.as_deref());
    let rack_width = racks.map(|rack| rack.chars().count()).max();
    let mut columns = vec![
        Column::fixed("ID", 10),
        Column::growing("HOST", 0),
        Column::fixed("PORT", 10),
        Column::fixed("RACK", rack_width.unwrap_or(RACK_WIDTH)),
    ];
    columns.extend((!are_controllers).then(|| Column::fixed("STATE", 10)));
    columns.push(Column::fixed("ENDPOINT_TYPE", 15));
    let mut table = Table::new(columns);
    for broker in brokers {
        let mut row = vec![
            broker.id.to_string(),
            broker.address.host.clone(),
            broker.address.port.to_string(),
            broker.rack.clone().unwrap_or_else(|| "null".to_owned()),
        ];
        let last: &[&str] = match (are_controllers, broker.is_fenced) {
            (true, _) => &["controller"],
            (false, true) => &["fenced", "broker"],
            (false, false) => &["unfenced", "broker"],
        };
        row.extend(last.iter().copied().map(str::to_owned));
        table.push(row);
    }
    table
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn endpoints_stand_in_kafkas_columns() {
        let broker = |id, is_fenced, rack: Option<&str>| BrokerDescription {
            id,
            address: "127.0.0.1:23092".parse().unwrap(),
            rack: rack.map(str::to_owned),
            is_fenced,
        };
        assert_eq!(
            table(&[broker(1, false, None)], false).lines(false),
            [
                "ID         HOST      PORT       RACK       STATE      ENDPOINT_TYPE  ",
                "1          127.0.0.1 23092      null       unfenced   broker         ",
            ]
        );
        let lines = table(&[broker(2, true, Some("rack-a"))], false).lines(false);
        let expected = "2          127.0.0.1 23092      rack-a fenced     broker         ";
        assert_eq!(lines.last().unwrap(), expected);
    }
}
