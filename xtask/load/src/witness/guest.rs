//! A client with a certificate and few permissions. It keeps its connections while an ACL comes and
//! goes, and each broker must follow that ACL.

use std::{thread::sleep, time::Duration};

use anyhow::{bail, ensure};
use odradek_client::{
    Admin, ClientConfig, ErrorCode, Properties,
    admin::acls::{AclBinding, AclFilter, AclResource},
};
use odradek_protocol::acl::{ALLOW, EVERY_OPERATION, LITERAL, ResourceType};

use super::{
    answers::Question,
    run::{Patience, Run, own_config},
    source::{Replicas, Source},
    topics::{Partition, Topic},
};

const NAME: &str = "the change of an ACL";
const PRINCIPAL: &str = "User:CN=client";
const PAUSE: Duration = Duration::from_millis(300);

/// How often all brokers are asked after they have agreed.
const ROUNDS: usize = 20;

pub(super) fn visit(run: &Run) -> anyhow::Result<()> {
    let admin = Admin::new(own_config(&run.servers)?);
    let folder = run.arguments.credentials.clone().unwrap_or_default();
    let mut sources = Vec::new();
    for address in run
        .arguments
        .tls_servers
        .iter()
        .flat_map(|it| it.split(','))
    {
        let properties = Properties::default()
            .with("bootstrap.servers", address)
            .with("security.protocol", "SSL")
            .with("ssl.truststore.type", "PEM")
            .with("ssl.truststore.location", format!("{folder}/ca.pem"))
            .with("ssl.keystore.type", "PEM")
            .with("ssl.keystore.location", format!("{folder}/client.pem"));
        let config = ClientConfig::from_properties(properties)?;
        sources.push(Source::new(config, Replicas::Leaders));
    }
    let mut is_granted = false;
    while !run.is_stopped() {
        is_granted = !is_granted;
        run.begin_call(NAME, Patience::Patient);
        while change(run, &admin, is_granted).is_err() {
            sleep(PAUSE);
        }
        for source in &sources {
            while may_read(run, source, Topic::Plain) != Some(is_granted) {
                sleep(PAUSE);
            }
        }
        run.end_call(NAME);
        for source in sources.iter().cycle().take(ROUNDS * sources.len()) {
            sleep(PAUSE / 3);
            if may_read(run, source, Topic::Plain) == Some(!is_granted) {
                bail!("a broker has forgotten that the ACL is granted: {is_granted}");
            }
            let is_open = may_read(run, source, Topic::Short) == Some(true);
            ensure!(!is_open, "a topic without an ACL can be read");
        }
    }
    Ok(())
}

fn change(run: &Run, admin: &Admin, is_granted: bool) -> anyhow::Result<()> {
    if !is_granted {
        let filter = AclFilter {
            principal: Some(PRINCIPAL.to_owned()),
            ..AclFilter::default()
        };
        run.runtime.block_on(admin.delete_acls(&[filter]))?;
        return Ok(());
    }
    let rule = AclBinding {
        resource: AclResource {
            resource_type: ResourceType::Topic.number(),
            name: Topic::Plain.name().to_owned(),
            pattern_type: LITERAL,
        },
        principal: PRINCIPAL.to_owned(),
        host: "*".to_owned(),
        operation: EVERY_OPERATION,
        permission: ALLOW,
    };
    Ok(run.runtime.block_on(admin.create_acls(&[rule]))?)
}

/// `None` if the answer does not tell.
fn may_read(run: &Run, source: &Source, topic: Topic) -> Option<bool> {
    let partition = Partition { topic, index: 0 };
    let question = Question {
        partition,
        offset: run.ledger().log(partition).end,
        is_read_committed: false,
    };
    match source.fetch(run, question, 1)?.error_code {
        ErrorCode::TopicAuthorizationFailed => Some(false),
        ErrorCode::None | ErrorCode::NotLeaderOrFollower => Some(true),
        _ => None,
    }
}
