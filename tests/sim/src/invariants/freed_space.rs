//! A deleted file does not stay open, because it would still occupy the disk.

use crate::{host::Host, network};

/// This must succeed some time after the faults have ended.
pub(crate) fn check_end(hosts: &[Host]) -> Result<(), String> {
    for (at, host) in hosts.iter().enumerate() {
        if let Some(file) = host.disk().deleted_but_open().first() {
            let name = network::name(at);
            let file = file.display();
            return Err(format!("{name} keeps the deleted file {file} open"));
        }
    }
    Ok(())
}
