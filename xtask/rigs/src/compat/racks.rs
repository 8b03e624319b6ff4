//! Java's producer with `partitioner.rack.aware`, on three brokers in three racks.
//!
//! `RackAware.java` has the checks. The config is newer than the client of the matrix.

use odradek_harness::{port::first_free, server::Program};

use crate::{
    peer::{self, Peer},
    tiering::Site,
    workspace,
};

/// The first version of `kafka-clients` with the config.
const VERSION: &str = "4.4.0";

pub(super) fn run(port: u16) -> anyhow::Result<()> {
    let _lock = workspace::lock("compat/racks")?;
    let folder = workspace::target_folder("compat/racks")?;
    let jar = peer::fetch_client(VERSION, &folder)?;
    let mut client = Peer::fetch()?.client_with(&jar, "RackAware")?;
    let program = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let site = Site {
        program: &program,
        folder: &folder,
        port: first_free(port, 9)?,
        brokers: 3,
        settings: &[],
    };
    let cluster = site.start_in_racks()?;
    workspace::run(client.arg(cluster.bootstrap_servers()))?;
    cluster.check_logs()
}
