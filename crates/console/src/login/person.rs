//! A person's credentials, and the Kafka client that uses them.
//!
//! **Invariant:** a request gets a client only if a broker has accepted its credentials in the last
//! five minutes. So a deleted user is out, also from the documents of the admin port.

use std::{
    cell::RefCell,
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use http::StatusCode;
use odradek_client::{Admin, ClientConfig, ConnectError, Error, Mechanism, Security};
use odradek_connection::{login::Login, oauth::TokenSource};

use crate::{
    broker::{Broker, Document, Visitor},
    settings::Settings,
    web::{params::Params, problem::Problem},
};

const CLIENT_AGE_MAX: Duration = Duration::from_mins(5);

/// A person waits for each call, so the limits are shorter than those of other clients.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
const CALL_TIME_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Person {
    pub(crate) principal: String,
    /// The sorted principals of the groups in `token`.
    pub(crate) groups: Vec<String>,
    token: Option<String>,
    login: Option<Arc<Login>>,
    /// The client, and the time of its first login.
    client: RefCell<Option<(Admin, Instant)>>,
}

impl Person {
    pub(crate) fn anonymous() -> Self {
        Self::new("User:ANONYMOUS".to_owned(), None)
    }

    pub(crate) fn at(&self, address: IpAddr) -> Visitor<'_> {
        Visitor {
            principal: &self.principal,
            groups: &self.groups,
            address,
        }
    }

    fn new(principal: String, login: Option<Login>) -> Self {
        Self {
            principal,
            groups: Vec::new(),
            token: None,
            login: login.map(Arc::new),
            client: RefCell::default(),
        }
    }

    /// Tries the credentials of the login form with each mechanism of the listener. The likeliest
    /// comes first, because the audit log has each failure.
    pub(crate) async fn log_in(
        form: &Params,
        settings: &Settings,
        broker: &dyn Broker,
    ) -> Result<Self, Problem> {
        let mut mechanisms = Vec::from_iter(&settings.mechanisms);
        mechanisms.sort_by_cached_key(|it| match it {
            Mechanism::Scram(hash) if broker.has_credential(form.text("user"), hash.number()) => 0,
            Mechanism::Scram(_) => 2,
            _ => 1,
        });
        for mechanism in mechanisms {
            let Some(login) = credentials(form, *mechanism) else {
                continue;
            };
            let mut person = Self::new(format!("User:{}", form.text("user")), Some(login));
            match person.connect(settings, broker).await {
                Err(problem) if problem.status == StatusCode::UNAUTHORIZED => continue,
                connected => connected?,
            };
            // The broker may have learned the key of the token only with this login.
            if *mechanism == Mechanism::OAuthBearer {
                let token = form.text("token").trim();
                (person.principal, person.groups) =
                    broker.principal_of_token(token).ok_or_else(refused)?;
                person.token = Some(token.to_owned());
            }
            person.admin(settings, broker).await?;
            return Ok(person);
        }
        Err(refused())
    }

    async fn connect(&self, settings: &Settings, broker: &dyn Broker) -> Result<Admin, Problem> {
        let now = Instant::now();
        self.expire(now);
        let known = self.client.borrow().clone();
        let is_new = known.is_none();
        let (admin, since) =
            known.unwrap_or_else(|| (Admin::beside_broker(self.config(settings, broker)), now));
        // A known client logs in again here if the brokers have closed its connections.
        Box::pin(admin.connection(None)).await.map_err(explain)?;
        if is_new {
            Box::pin(check_cluster(&admin, broker)).await?;
        }
        self.client.replace(Some((admin.clone(), since)));
        Ok(admin)
    }

    /// The person's client. The status 401 means that the credentials are not valid.
    pub(crate) async fn admin(
        &self,
        settings: &Settings,
        broker: &dyn Broker,
    ) -> Result<Admin, Problem> {
        // The listener's claim may have changed. New connections would then have other groups than
        // the console's own checks.
        if let Some(token) = &self.token
            && let Some((_, groups)) = broker.principal_of_token(token)
            && groups != self.groups
        {
            return Err(refused());
        }
        if broker.has_host_rule(&self.principal, &self.groups) {
            return Err(Problem::denied(format!(
                "An ACL with a host applies to {}. The brokers would see the console's address \
                 and not yours, so this principal cannot use the console.",
                self.principal
            )));
        }
        self.connect(settings, broker).await
    }

    pub(crate) fn config(&self, settings: &Settings, broker: &dyn Broker) -> ClientConfig {
        ClientConfig {
            client_id: "odradek-console".to_owned(),
            connect_timeout: CONNECT_TIME_MAX,
            request_timeout: CALL_TIME_MAX,
            api_timeout: CALL_TIME_MAX,
            security: Security {
                tls: broker.kafka_tls(),
                login: self.login.clone(),
            },
            ..ClientConfig::new(settings.bootstrap_servers.clone())
        }
    }

    /// Drops an old client, with its connections.
    pub(crate) fn expire(&self, now: Instant) {
        self.client
            .borrow_mut()
            .take_if(|(_, since)| *since + CLIENT_AGE_MAX <= now);
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.client.borrow().is_some()
    }
}

/// `None` if the form has no credentials for this mechanism.
fn credentials(form: &Params, mechanism: Mechanism) -> Option<Login> {
    if mechanism == Mechanism::OAuthBearer {
        let token = form.optional("token")?.trim();
        return Some(Login::Token(Box::new(TokenSource::fixed(token.into()))));
    }
    // PLAIN separates its fields with NUL, so the broker might read another name than we do.
    let user = form
        .optional("user")
        .filter(|it| !it.contains('\0'))?
        .to_owned();
    let password = form.optional("password")?.into();
    Some(match mechanism {
        Mechanism::Scram(hash) => Login::Scram {
            hash,
            user,
            password,
        },
        _ => Login::Plain { user, password },
    })
}

/// A wrong advertised address may lead to another cluster, whose users have no rights here.
async fn check_cluster(admin: &Admin, broker: &dyn Broker) -> Result<(), Problem> {
    let reached = admin.describe_cluster().await?.cluster_id;
    let own = broker
        .document(Document::Cluster)
        .await
        .map_err(Problem::unavailable)?;
    if own.is_some_and(|own| own["cluster_id"].as_str() == reached.as_deref()) {
        return Ok(());
    }
    let message = "Another cluster answers at this broker's address. Correct advertised.listeners.";
    Err(Problem::unavailable(message))
}

fn explain(error: Error) -> Problem {
    match error {
        Error::Connect(it) if matches!(*it, ConnectError::Login { .. }) && !it.retriable() => {
            refused()
        }
        other => other.into(),
    }
}

/// The same answer for an unknown user and a wrong password.
fn refused() -> Problem {
    Problem::new(
        StatusCode::UNAUTHORIZED,
        "The broker did not accept these credentials.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_dropped_after_five_minutes() {
        let person = Person::anonymous();
        let now = Instant::now();
        person
            .client
            .replace(Some((Admin::new(ClientConfig::new(Vec::new())), now)));
        person.expire(now + Duration::from_secs(299));
        assert!(person.is_connected());
        person.expire(now + Duration::from_mins(5));
        assert!(!person.is_connected());
    }
}
