//! Names the defaults that are safer than Kafka's and that apply to a configuration, for `--check`.

use crate::{Config, problem::Warning, quorum::QuorumRole};

impl Config {
    /// One line for each such key that is not set, with its effect and how to undo it.
    pub fn safer_defaults(&self) -> Vec<Warning> {
        let has_peers = self.quorum != QuorumRole::Alone || self.is_controller_only();
        let has_sasl = self.listeners.open.iter().any(|it| it.protocol.uses_sasl());
        let hides_status = self.admin_listener.is_some() && self.is_admin_port_private();
        let all = [
            (
                "log.write.caching",
                true,
                "each acknowledgement waits for an fsync, and acks=1 means acks=all; true undoes that",
            ),
            (
                "default.replication.factor",
                has_peers,
                "new topics get 3 replicas, or one for each broker; 1 undoes that",
            ),
            (
                "min.insync.replicas",
                has_peers,
                "a partition with 3 replicas refuses acks=all with an ISR of one; 1 undoes that",
            ),
            (
                "log.retention.timestamps.only",
                true,
                "records with old timestamps are kept from their produce on; true undoes that",
            ),
            (
                "offsets.retention.groups.max",
                true,
                "an idle group keeps its offsets while their records exist; 0 undoes that",
            ),
            (
                "sasl.changed.password.grace.ms",
                has_sasl,
                "a new password ends the connections of the old one after 10 s; a larger value \
                 delays that",
            ),
            (
                "admin.anonymous",
                hides_status,
                "the admin port needs admin.token.file for all but probes and /metrics; true \
                 undoes that",
            ),
        ];
        let unset = all.into_iter();
        let unset = unset.filter(|(key, applies, _)| *applies && !self.settings.is_written(key));
        let lines = unset.map(|(key, _, effect)| Warning {
            place: key.to_owned(),
            what: format!("not set, so {effect}"),
        });
        lines.collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::{Surroundings, load};

    fn named(settings: &[&str]) -> Vec<String> {
        let settings = settings.iter().chain(&["log.dirs=/data"]);
        let settings: Vec<_> = settings.map(ToString::to_string).collect();
        let config = load(None, &settings, &Surroundings::default())
            .unwrap()
            .config;
        config
            .safer_defaults()
            .into_iter()
            .map(|it| it.place)
            .collect()
    }

    #[test]
    fn a_default_is_named_where_it_has_an_effect_and_nobody_has_chosen() {
        let key = "min.insync.replicas".to_owned();
        let member = [
            "process.roles=broker",
            "controller.quorum.bootstrap.servers=c:1",
        ];
        assert!(!named(&[]).contains(&key));
        assert!(named(&member).contains(&key));
        assert!(!named(&[member[0], member[1], "min.insync.replicas=1"]).contains(&key));
    }
}
