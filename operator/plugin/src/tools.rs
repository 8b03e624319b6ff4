//! Runs the tools of the image in the pod of a broker.
//!
//! The tools connect as that broker does to the others: with its certificate, to the port for
//! replication. Listeners and ACLs for clients do not apply there. The configuration has only the
//! names of files, and goes through standard input, because the pod has no writable folder for it.

use std::time::Duration;

use anyhow::bail;

use crate::{
    brokers::{Broker, CONTAINER},
    kubectl::{Finished, Kubectl},
};

const WITH_TLS: (&str, &str) = (
    "--bootstrap-server=localhost:9091",
    "security.protocol=SSL\n\
     ssl.keystore.location=/etc/odradek-tls/replication\n\
     ssl.truststore.location=/etc/odradek-tls/replication/ca.crt\n",
);

/// A cluster without TLS between its brokers has only the default listener, and no ACLs.
const WITHOUT_TLS: (&str, &str) = ("--bootstrap-server=localhost:9092", "");

/// The tools in one pod.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tools<'a> {
    kubectl: &'a Kubectl,
    pub(crate) pod: &'a str,
    uses_tls: bool,
    limit: Option<Duration>,
}

impl<'a> Tools<'a> {
    /// The tools of each broker that runs, ready ones first. `limit` is the time for each call.
    pub(crate) fn of(
        kubectl: &'a Kubectl,
        brokers: &'a [Broker],
        limit: Option<Duration>,
    ) -> impl Iterator<Item = Self> {
        let (ready, others): (Vec<_>, Vec<_>) = brokers.iter().partition(|it| it.is_ready());
        ready.into_iter().chain(others).filter_map(move |broker| {
            let pod = broker
                .pod
                .as_ref()
                .filter(|pod| pod.is_running && !broker.is_controller_only)?;
            Some(Self {
                kubectl,
                pod: &broker.name,
                uses_tls: pod.uses_tls,
                limit,
            })
        })
    }

    /// Runs `odradek TOOL ARGUMENTS`. Fails only if there is no answer.
    pub(crate) fn run(self, tool: &str, arguments: &[&str]) -> anyhow::Result<Finished> {
        let (server, security) = if self.uses_tls { WITH_TLS } else { WITHOUT_TLS };
        // The tool gives up first, because it can say which broker does not answer.
        let timeout = self.limit.map_or_else(String::new, |limit| {
            let ms = (limit / 3).as_millis().clamp(1, i32::MAX as u128);
            format!("default.api.timeout.ms={ms}\nrequest.timeout.ms={ms}\n")
        });
        let program = ["odradek", tool, server, "--command-config=/dev/stdin"];
        let program = [&program, arguments].concat();
        let input = timeout + security;
        let place = (self.pod, CONTAINER);
        self.kubectl.exec(place, &program, &input, self.limit)
    }

    /// The output of a tool that must succeed.
    pub(crate) fn output(self, tool: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let Finished { printed, failure } = self.run(tool, arguments)?;
        if let Some(failure) = failure {
            bail!(failure);
        }
        Ok(printed)
    }
}
