//! Finds the settings of a ZooKeeper-era file that would mislead, because nothing is read from
//! ZooKeeper.

use crate::{
    problem::{Problem, Warning, place},
    quorum::QuorumRole,
    settings::Settings,
};

const AUTHORIZER: &str = "authorizer.class.name";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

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

pub(super) fn warnings(settings: &Settings, quorum: &QuorumRole) -> Vec<Warning> {
    let warning = |key, what| Warning {
        place: place(settings.origin(key), key),
        what,
    };
    let mut warnings = Vec::new();
    // Several brokers with such files would each start, and each form a cluster.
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
