//! Finds the settings of a ZooKeeper-era file that would mislead, because nothing is read from
//! ZooKeeper.

use crate::{
    Config,
    problem::{Problem, Warning, place},
    quorum::QuorumRole,
    settings::Settings,
};

const AUTHORIZER: &str = "authorizer.class.name";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The keys that a single broker does not set above 1.
const SIGNS_OF_SIBLINGS: [&str; 6] = [
    "broker.id",
    "node.id",
    "default.replication.factor",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
];

/// Without the ACLs from ZooKeeper, the resources that they protected would be open to all.
pub(super) fn problem(settings: &Settings) -> Option<Problem> {
    let class = authorizer(settings).filter(|_| settings.boolean(ALLOW_EVERYONE))?;
    Some(settings.problem(
        ALLOW_EVERYONE,
        format!(
            "the ACLs of {class} are not taken over from ZooKeeper, so every client could do \
             everything"
        ),
        "set it to false and create the ACLs; to allow it afterwards, set \
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ))
}

impl Config {
    /// A problem if the file expects other brokers in ZooKeeper. Each of them would form a cluster
    /// of its own, and clients would spread their records over these clusters.
    pub fn zookeeper_siblings(&self) -> Option<Problem> {
        let settings = &self.settings;
        settings.text("zookeeper.connect")?;
        let is_above_one = |key: &&str| {
            let written = settings.optional_number::<i64>(key);
            settings.is_written(key) && Some(1) < written
        };
        let key = SIGNS_OF_SIBLINGS.into_iter().find(is_above_one)?;
        Some(settings.problem(
            "zookeeper.connect",
            format!(
                "by its {key}, this broker is one of several, but without ZooKeeper it would form \
                 a cluster of its own"
            ),
            "give all brokers the same controller.quorum.voters, or remove this key if there is \
             only one broker",
        ))
    }
}

pub(super) fn warnings(settings: &Settings, quorum: &QuorumRole) -> Vec<Warning> {
    let warning = |key, what| Warning {
        place: place(settings.origin(key), key),
        what,
    };
    let mut warnings = Vec::new();
    if settings.text("zookeeper.connect").is_some() && *quorum == QuorumRole::Alone {
        let what = "this broker forms a cluster of its own; for several brokers, set \
                    controller.quorum.voters";
        warnings.push(warning("zookeeper.connect", what.to_owned()));
    }
    if let Some(class) = authorizer(settings) {
        let what = format!(
            "{class} works as StandardAuthorizer, but its ACLs are not taken over from ZooKeeper; \
             create them with kafka-acls.sh"
        );
        warnings.push(warning(AUTHORIZER, what));
    }
    warnings
}

/// The authorizer's class, if it keeps its ACLs in ZooKeeper.
fn authorizer(settings: &Settings) -> Option<&str> {
    let class = settings.text(AUTHORIZER);
    class.filter(|class| class.starts_with("kafka.security."))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::{Loaded, Surroundings, load};

    fn with(class: &str, allows_everyone: &str) -> Result<Loaded, String> {
        let settings = [
            "log.dirs=/data".to_owned(),
            format!("authorizer.class.name={class}"),
            format!("allow.everyone.if.no.acl.found={allows_everyone}"),
        ];
        load(None, &settings, &Surroundings::default()).map_err(|it| it.to_string())
    }

    #[test]
    fn a_file_for_several_brokers_and_zookeeper_is_told_from_one_for_a_single_broker() {
        for (more, has_siblings) in [
            ("broker.id=0", false),
            ("broker.id=1", false),
            ("offsets.topic.replication.factor=1", false),
            ("broker.id=2", true),
            ("offsets.topic.replication.factor=3", true),
            ("min.insync.replicas=2", true),
        ] {
            let settings = ["log.dirs=/data", "zookeeper.connect=z:1", more].map(String::from);
            let config = load(None, &settings, &Surroundings::default())
                .unwrap()
                .config;
            assert_eq!(
                config.zookeeper_siblings().is_some(),
                has_siblings,
                "{more}"
            );
        }
    }

    #[test]
    fn an_old_authorizer_enforces_acls_with_a_warning_and_never_opens_the_cluster() {
        for class in [
            "kafka.security.authorizer.AclAuthorizer",
            "kafka.security.auth.SimpleAclAuthorizer",
        ] {
            let loaded = with(class, "false").unwrap();
            assert!(!loaded.config.authorization.unwrap().allow_without_rules);
            assert!(format!("{:?}", loaded.warnings).contains("ACLs are not taken over"));
            for yes in ["true", "TRUE"] {
                assert!(with(class, yes).unwrap_err().contains("every client"));
            }
        }
        let standard = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        assert!(with(standard, "true").unwrap().warnings.is_empty());
    }
}
