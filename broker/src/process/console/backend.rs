//! This broker as the console sees it: documents, the decisions of the authorizer, certificates.

use std::{net::Ipv4Addr, sync::Arc};

use odradek_admin_api::lost_records::LossReport;
use odradek_config::{console::CONSOLE_LISTENER, listeners::Address};
use odradek_connection::{login::Login, schema_registry::RegistrySettings};
use odradek_console::{Broker, Document, DutyChange, Right, Sample, Soon, TopicRules, Visitor};
use odradek_metadata::{AclsImage, authorization::Asker, duty, topic_name::is_internal};
use odradek_protocol::{
    BrokerId, ChangeOutcome,
    acl::{CLUSTER_NAME, Operation, ResourceType},
};
use odradek_security::{mechanism::Mechanism, tls::server::ServerTls};
use rustls::{ClientConfig, ServerConfig};
use serde_json::Value;

use super::documents::Documents;
use crate::{
    audit::event::{Actor, Event, EventOutcome, Kind},
    authentication::certificates::Renewed,
    coordinator::Coordinator,
    process::client_ports::Entrance,
    status::losses,
    telemetry::broker_routes::NotChanged,
};

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Backend {
    pub(super) documents: Arc<Documents>,
    /// The listener to which the console connects.
    pub(super) entrance: Entrance,
    pub(super) server_tls: Option<Arc<Renewed<ServerTls>>>,
    pub(super) kafka_tls: Option<Renewed<Arc<ClientConfig>>>,
}

impl Backend {
    pub(super) fn has_certificates(&self) -> bool {
        self.server_tls.is_some() || self.kafka_tls.is_some()
    }

    /// Reads the files that have changed. Blocks.
    pub(super) fn renew_certificates(&self) {
        if let Some(tls) = &self.server_tls {
            tls.renew("of the console");
            let expiry = self
                .documents
                .services()
                .metrics
                .certificate_expiry(CONSOLE_LISTENER);
            expiry.set(tls.now().expires_at.cast_signed());
        }
        if let Some(tls) = &self.kafka_tls {
            tls.renew("from the console to the brokers");
        }
    }
}

fn actor(visitor: Visitor<'_>) -> Actor {
    Actor {
        groups: visitor.groups.into(),
        ..Actor::new(
            visitor.principal,
            (visitor.address, 0).into(),
            CONSOLE_LISTENER,
        )
    }
}

impl Broker for Backend {
    fn document(&self, document: Document) -> Soon<Result<Option<Value>, String>> {
        let documents = Arc::clone(&self.documents);
        Box::pin(async move { documents.get(document).await })
    }

    fn samples(&self, broker: i32) -> Soon<Result<Vec<Sample>, String>> {
        let documents = Arc::clone(&self.documents);
        Box::pin(async move { documents.samples_of(BrokerId(broker)).await })
    }

    fn allows(
        &self,
        principal: &str,
        groups: &[String],
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> bool {
        let services = self.documents.services();
        services.authorizer.as_ref().is_none_or(|authorizer| {
            let image = services.metadata.image();
            let asker = asker(principal, groups);
            authorizer
                .decide(&image, asker, operation, kind, name)
                .is_ok()
        })
    }

    fn hides_topics(&self, principal: &str, groups: &[String]) -> bool {
        let services = self.documents.services();
        let image = services.metadata.image();
        let is_hidden = |name: &str| {
            !self.allows(
                principal,
                groups,
                Operation::Describe,
                ResourceType::Topic,
                name,
            )
        };
        let mut names = image.topics.names();
        services.authorizer.is_some() && names.any(|it| !is_internal(it) && is_hidden(it))
    }

    fn topic(&self, name: &str) -> Option<TopicRules> {
        let services = self.documents.services();
        let image = services.metadata.image();
        let id = image.topic(name)?.id;
        let defaults = &services.replicas.live_config().now().topic_defaults;
        let config = defaults.log_config(&image.configs.of_topic(name));
        Some(TopicRules {
            id,
            batch_bytes_max: config.max_message_bytes as usize,
            is_compacted: config.cleanup_compact,
        })
    }

    fn isr_needed(&self, topic: &str, replicas: usize) -> usize {
        let services = self.documents.services();
        let overrides = services.metadata.image().configs.of_topic(topic);
        let defaults = &services.replicas.live_config().now().topic_defaults;
        defaults.min_insync_replicas(&overrides).needed_of(replicas)
    }

    fn offers(&self, mechanism: Mechanism) -> bool {
        let config = self.documents.services().replicas.live_config().now();
        let mut logins = config.security.values().filter_map(|it| it.sasl.as_ref());
        logins.any(|it| it.mechanisms.contains(&mechanism))
    }

    fn logs_in_as(&self, name: &str) -> bool {
        let peers = &self.documents.services().replicas.live_config().now().peers;
        let mut logins = [&peers.brokers.login, &peers.controllers.login]
            .into_iter()
            .flatten();
        logins.any(|it| matches!(&**it, Login::Scram { user, .. } if user == name))
    }

    fn lacks_quorum(&self) -> bool {
        self.documents.services().staleness.lacks_quorum()
    }

    fn lacks_coordinators(&self) -> bool {
        Coordinator::is_any_missing(&self.documents.services().metadata.image())
    }

    fn lacks_transaction_coordinators(&self) -> bool {
        let image = self.documents.services().metadata.image();
        let topic = image.topic(odradek_metadata::completeness::TRANSACTIONS_TOPIC);
        topic.is_some_and(|it| it.partitions.iter().any(|it| it.leader.is_none()))
    }

    fn loss_reports(&self) -> Vec<LossReport> {
        let image = self.documents.services().metadata.image();
        losses::document(&image, usize::MAX).reports
    }

    fn has_mirrors(&self) -> bool {
        let image = self.documents.services().metadata.image();
        !image.mirrors.is_empty()
    }

    fn takes_dead_letters(&self, topic: &str) -> bool {
        let image = self.documents.services().metadata.image();
        odradek_config::topic::takes_dead_letters(&image.configs.of_topic(topic))
    }

    fn has_credential(&self, user: &str, mechanism: i8) -> bool {
        let image = self.documents.services().metadata.image();
        image.scram.credential(user, mechanism).is_some()
    }

    fn has_host_rule(&self, principal: &str, groups: &[String]) -> bool {
        let services = self.documents.services();
        let authorization = services.config.authorization.as_ref();
        let obeys_acls = authorization.is_some_and(|it| !it.super_users.contains(principal));
        obeys_acls && names_a_host(&services.metadata.image().acls, asker(principal, groups))
    }

    fn principal_of_token(&self, token: &str) -> Option<(String, Vec<String>)> {
        let now_ms = self.documents.services().clock.now_ms();
        let (principal, groups) = self.entrance.gate.principal_of_token(token, now_ms)?;
        Some((principal.to_string(), groups))
    }

    fn change_duty(
        &self,
        by: Visitor<'_>,
        broker: i32,
        change: DutyChange,
    ) -> Soon<Result<(), (ChangeOutcome, String)>> {
        let config = &self.documents.services().config;
        let admin_port = config.admin_listener.as_ref();
        let is_open =
            config.admin_token_file.is_none() && admin_port.is_some_and(Address::is_loopback);
        // Without ACLs, the console must not be a way around the guard of the admin port.
        if config.authorization.is_none() && !is_open {
            self.record_denial(
                by,
                &(
                    Operation::Alter,
                    ResourceType::Cluster,
                    CLUSTER_NAME.to_owned(),
                ),
            );
            let reason = "in a cluster without ACLs, this change needs the token of the admin port";
            let refusal = (ChangeOutcome::NotDone, reason.to_owned());
            return Box::pin(std::future::ready(Err(refusal)));
        }
        let change = match change {
            DutyChange::Cordon => duty::DutyChange::Cordon,
            DutyChange::Drain => duty::DutyChange::Drain,
            DutyChange::Undrain => duty::DutyChange::Undrain,
        };
        let mut event = Event::new(Kind::Change, actor(by), "Console").on(
            Operation::Alter,
            "BROKER",
            &broker.to_string(),
        );
        event.set_data(serde_json::json!({"action": format!("{change:?}")}));
        let documents = Arc::clone(&self.documents);
        Box::pin(async move {
            let log = &documents.services().audit;
            let mut audited = log.change(event);
            log.attempt(vec![&mut audited])
                .await
                .map_err(|it| (ChangeOutcome::NotDone, it.to_string()))?;
            match (documents.brokers.change)(broker, change).await {
                Ok(()) => {
                    audited.end(EventOutcome::Success, None);
                    Ok(())
                }
                Err(NotChanged::Refused(reason)) => {
                    audited.end(EventOutcome::Failure, Some(&reason));
                    Err((ChangeOutcome::NotDone, reason))
                }
                Err(NotChanged::Unavailable(reason)) => {
                    audited.end(EventOutcome::Unknown, Some(&reason));
                    Err((ChangeOutcome::Unknown, reason))
                }
            }
        })
    }

    fn record_login(&self, by: Visitor<'_>, failure: Option<&str>) {
        self.documents
            .services()
            .audit
            .record(Event::login(actor(by), "Console", failure));
    }

    fn record_denial(&self, by: Visitor<'_>, (right, kind, name): &Right) {
        let event = Event::new(Kind::Denial, actor(by), "Console").on(*right, kind.name(), name);
        self.documents.services().audit.record(event);
    }

    fn server_tls(&self) -> Option<Arc<ServerConfig>> {
        Some(Arc::clone(&self.server_tls.as_ref()?.now().config))
    }

    fn schema_registry(&self) -> Option<RegistrySettings> {
        let console = self.documents.services().config.console.as_ref()?;
        console.schema_registry.clone()
    }

    fn kafka_tls(&self) -> Option<Arc<ClientConfig>> {
        Some(Arc::clone(&*self.kafka_tls.as_ref()?.now()))
    }
}

/// The host decides nothing, because the console refuses principals with a host rule.
fn asker<'a>(principal: &'a str, groups: &'a [String]) -> Asker<'a> {
    Asker {
        principal,
        groups,
        host: Ipv4Addr::UNSPECIFIED.into(),
    }
}

fn names_a_host(acls: &AclsImage, asker: Asker<'_>) -> bool {
    let mut rules = acls.iter().map(|(_, rule)| rule);
    rules.any(|rule| &*rule.host != "*" && asker.is_named_by(&rule.principal))
}
