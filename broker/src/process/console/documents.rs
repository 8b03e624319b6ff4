//! The documents for the console, from this broker or from the broker that has them.
//!
//! Nothing here checks the rights of a person. The console checks them before it asks, and removes
//! the topics that the person may not see.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_console::{Document, Sample};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::broker_document::{
        BrokerDocumentRequest, BrokerDocumentResponse, GROUP, LOCKOUT, SAMPLES, STATUS, TRAFFIC,
        ZONES,
    },
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::{runtime::Handle, sync::mpsc, time::timeout};

use super::samples::Samples;
use crate::{
    api::context::{DocumentOrder, Services},
    coordinator::{Coordinator, internal_topic::OFFSETS_TOPIC},
    status::{self, Observed, brokers, traffic, why_denied, zones},
    telemetry::{admin_http::GroupDocument, broker_routes::Brokers, permission::Permission},
};

/// The other broker may itself wait two seconds for third brokers.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Documents {
    pub(super) observed: Arc<Observed>,
    /// The runtime of the connections to other brokers.
    pub(super) runtime: Handle,
    pub(super) brokers: Brokers,
    pub(super) samples: Samples,
}

impl Documents {
    pub(super) fn new(observed: Arc<Observed>, runtime: Handle) -> Self {
        Self {
            // Only the routes of the admin port look at the permission.
            brokers: brokers::answers(&observed, Permission::Local, &runtime),
            samples: Samples::default(),
            observed,
            runtime,
        }
    }

    pub(super) fn services(&self) -> &Arc<Services> {
        &self.observed.services
    }

    /// `None` if there is no such broker or group. May be cancelled.
    pub(super) async fn get(&self, document: Document) -> Result<Option<Value>, String> {
        let image = self.services().metadata.image();
        let is_unknown = |id| !image.brokers.contains_key(&BrokerId(id));
        let found = match document {
            Document::Cluster => json!(self.observed.cluster()),
            Document::Status(id) | Document::RestartSafety(id) if is_unknown(id) => Value::Null,
            Document::Status(id) => self.read(BrokerId(id), STATUS, String::new()).await?,
            Document::Traffic(id) => self.read(BrokerId(id), TRAFFIC, String::new()).await?,
            Document::Zones(id) => self.read(BrokerId(id), ZONES, String::new()).await?,
            Document::RestartSafety(id) => {
                json!(self.observed.restart_safety(vec![id], &self.runtime).await)
            }
            Document::Duty(id) => json!((self.brokers.duty)(id)),
            Document::Recovery(id) => json!((self.brokers.recovery)(id).await),
            Document::WhyDenied(query) => json!(why_denied::explain(self.services(), &query)?),
            Document::Group(_) if image.topic(OFFSETS_TOPIC).is_none() => Value::Null,
            Document::Group(id) => {
                let coordinator = Coordinator::broker_of(&image, &id);
                let coordinator = coordinator.ok_or("the group has no coordinator now")?;
                self.read(coordinator, GROUP, id).await?
            }
        };
        Ok(Some(found).filter(|it| !it.is_null()))
    }

    /// May be cancelled.
    pub(super) async fn samples_of(&self, broker: BrokerId) -> Result<Vec<Sample>, String> {
        self.read(broker, SAMPLES, String::new()).await
    }

    /// Answers the consoles of other brokers, one at a time. May be cancelled.
    pub(super) async fn answer_others(&self, mut orders: mpsc::Receiver<DocumentOrder>) {
        while let Some((request, reply)) = orders.recv().await {
            // The other broker may have disconnected meanwhile.
            let _ = reply.send(self.answer(request).await);
        }
    }

    async fn read<T: DeserializeOwned>(
        &self,
        broker: BrokerId,
        kind: i8,
        name: String,
    ) -> Result<T, String> {
        let request = BrokerDocumentRequest {
            kind,
            name,
            ..Default::default()
        };
        let response = if broker == self.services().config.node_id {
            self.answer(request).await
        } else {
            let asking = self.observed.ask_broker(broker, request, &self.runtime);
            let response = timeout(ANSWER_TIME_MAX, asking).await.ok().flatten();
            response.ok_or_else(|| format!("broker {broker} does not answer"))?
        };
        match response.error_code {
            ErrorCode::None => serde_json::from_slice(&response.json)
                .map_err(|error| format!("the answer of broker {broker} is unreadable: {error}")),
            ErrorCode::CoordinatorLoadInProgress => {
                Err(format!("broker {broker} is still loading its groups"))
            }
            ErrorCode::InvalidRequest => Err(format!("broker {broker} runs an older version")),
            code => Err(format!("broker {broker} answers: {code}")),
        }
    }

    async fn answer(&self, request: BrokerDocumentRequest) -> BrokerDocumentResponse {
        let services = Arc::clone(self.services());
        let runtime = self.runtime.clone();
        let found = match request.kind {
            STATUS => Ok(json!(self.observed.status_with_names(runtime).await)),
            LOCKOUT => Ok(json!(self.observed.own_lockout().await)),
            SAMPLES => Ok(json!(self.samples.all())),
            TRAFFIC => Ok(traffic::document(&services)),
            ZONES => Ok(json!(zones::document(&self.observed))),
            GROUP => match status::group(services, runtime, request.name).await {
                GroupDocument::Known(document) => Ok(document),
                GroupDocument::Unknown => Ok(Value::Null),
                GroupDocument::Loading => Err(ErrorCode::CoordinatorLoadInProgress),
            },
            _ => Err(ErrorCode::InvalidRequest),
        };
        let (error_code, json) = match found {
            Ok(document) => (ErrorCode::None, document.to_string().into()),
            Err(error_code) => (error_code, Bytes::new()),
        };
        BrokerDocumentResponse {
            error_code,
            json,
            ..Default::default()
        }
    }
}
