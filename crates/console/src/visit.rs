//! One request of a person with a login, and the rights of that person.

use std::{net::IpAddr, rc::Rc};

use http::StatusCode;
use odradek_client::Admin;
use odradek_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};
use serde::de::DeserializeOwned;

use crate::{
    broker::{Broker, Document},
    kafka::within_limit,
    login::person::Person,
    routes::{Route, Rule, Target},
    settings::Settings,
    show::{
        Link,
        command::Command,
        form::{Control, Field, Form},
        text::is_invisible,
        view::View,
    },
    web::{
        params::{CARRIED, Params},
        problem::Problem,
        response::Response,
    },
};

/// Everything that a handler gets.
pub(crate) struct Visit<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) broker: &'a dyn Broker,
    pub(crate) person: Rc<Person>,
    /// A client with the person's credentials.
    pub(crate) admin: Admin,
    pub(crate) peer: IpAddr,
    pub(crate) path: &'static str,
    pub(crate) params: Params,
}

/// The answer of a handler.
pub(crate) enum Reply {
    Page(StatusCode, Box<View>),
    /// The next page shows the notice.
    Redirect {
        url: String,
        notice: Option<String>,
    },
    File(Response),
}

impl Reply {
    pub(crate) fn page(view: View) -> Self {
        Self::Page(StatusCode::OK, Box::new(view))
    }

    pub(crate) const fn redirect(url: String) -> Self {
        Self::Redirect { url, notice: None }
    }
}

impl Visit<'_> {
    pub(crate) fn may(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        let principal = &self.person.principal;
        let groups = &self.person.groups;
        self.broker.allows(principal, groups, operation, kind, name)
    }

    pub(crate) fn sees_cluster(&self) -> bool {
        self.may(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)
    }

    pub(crate) fn sees_topic(&self, topic: &str) -> bool {
        self.may(Operation::Describe, ResourceType::Topic, topic)
    }

    /// Whether a group may have offsets that the brokers hide from the person.
    pub(crate) fn misses_topics(&self) -> bool {
        self.broker
            .hides_topics(&self.person.principal, &self.person.groups)
    }

    /// Whether the person may describe the topic of a name such as `orders-2`.
    pub(crate) fn sees_partition(&self, name: &str) -> bool {
        name.rsplit_once('-')
            .is_some_and(|(topic, _)| self.sees_topic(topic))
    }

    /// Applies the rule of a route, and `console.read.only`.
    pub(crate) fn check(&self, route: &Route, params: &Params) -> Result<(), Problem> {
        use ResourceType::{Cluster, Group, Topic};
        if self.settings.is_read_only && matches!(route.target, Target::Change(_)) {
            return Err(Problem::denied(
                "This console is read-only (console.read.only=true).",
            ));
        }
        match route.rule {
            Rule::Public | Rule::Login => Ok(()),
            Rule::Cluster(operation) => self.require(operation, Cluster, CLUSTER_NAME),
            Rule::Topic(operation) => self.require(operation, Topic, params.required("topic")?),
            Rule::Group(operation) => self.require(operation, Group, params.required("group")?),
            Rule::CreateTopic => match params.optional("topic") {
                Some(topic) if !self.may(Operation::Create, Cluster, CLUSTER_NAME) => {
                    self.require(Operation::Create, Topic, topic)
                }
                _ => Ok(()),
            },
        }
    }

    pub(crate) fn require(
        &self,
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> Result<(), Problem> {
        if self.may(operation, kind, name) {
            return Ok(());
        }
        let missing = Some(Box::new((operation, kind, name.to_owned())));
        let principal = self.person.principal.as_str();
        let operation = operation.name();
        let resource = match kind {
            ResourceType::Cluster => "the cluster".to_owned(),
            _ => format!("the {} “{name}”", kind.name().to_lowercase()),
        };
        let groups = self.person.groups.join("; ");
        let question = [
            ("principal", principal),
            ("groups", groups.as_str()),
            ("operation", operation),
            ("type", kind.name()),
            ("name", name),
        ];
        let why = || Link::new("See why", Params::of(&question).url("/access/why"));
        let message = format!("{principal} needs the permission {operation} on {resource}.");
        Err(Problem {
            link: self.sees_cluster().then(why),
            missing,
            ..Problem::denied(message)
        })
    }

    /// A link, if the person may follow it.
    pub(crate) fn link(&self, text: &str, path: &str, params: &[(&str, &str)]) -> Option<Link> {
        let params = Params::of(params);
        self.check(Route::find(path)?, &params).ok()?;
        Some(Link::new(text, params.url(path)).current_if(path == self.path))
    }

    /// A document of the admin port, after the check of Describe on its group or on the cluster.
    /// The caller must leave out the topics that the person may not describe.
    pub(crate) async fn document<T: DeserializeOwned>(
        &self,
        document: Document,
    ) -> Result<T, Problem> {
        match &document {
            Document::Group(id) => self.require(Operation::Describe, ResourceType::Group, id)?,
            _ => self.require(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)?,
        }
        let found = within_limit(self.broker.document(document))
            .await?
            .map_err(Problem::unavailable)?;
        let found = found.ok_or_else(|| Problem::not_found("There is no such broker or group."))?;
        serde_json::from_value(found).map_err(|error| {
            tracing::warn!(%error, "the console cannot read the report of a broker");
            Problem::unavailable("The broker's report cannot be read. It may run another version.")
        })
    }

    /// A form for this page, with the values of this request.
    pub(crate) fn form(&self, button: &'static str, fields: Vec<Field>) -> Form {
        self.form_carrying(Params::default(), button, fields)
    }

    /// The form also carries each value that its field cannot show exactly.
    pub(crate) fn form_carrying(
        &self,
        mut carried: Params,
        button: &'static str,
        mut fields: Vec<Field>,
    ) -> Form {
        for field in &mut fields {
            let has_lines = field.control == Control::Lines;
            field.value = if has_lines {
                self.params.lines(field.name)
            } else {
                self.params.text(field.name).to_owned()
            };
            if field
                .value
                .contains(|it| is_invisible(it) && !(has_lines && matches!(it, '\n' | '\t')))
            {
                carried = carried.with(field.name, &field.value);
            }
        }
        let form = Form::new(self.path, button, fields);
        match carried.encode().as_str() {
            "" => form,
            encoded => form.hidden(CARRIED, encoded),
        }
    }

    /// Adds the options that connect a command line to the same listener.
    pub(crate) fn connected(&self, command: Command) -> Command {
        let is_secured = self.settings.has_login() || self.broker.kafka_tls().is_some();
        command
            .optional(
                "--bootstrap-server",
                self.settings.bootstrap_servers.first(),
            )
            .optional(
                "--command-config",
                is_secured.then_some("client.properties"),
            )
    }
}
