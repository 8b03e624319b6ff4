//! Finds and caches the coordinator of one group or transactional id, and forgets it when it has
//! moved.

use std::{sync::Arc, time::Duration};

use odradek_connection::Connection;
use odradek_protocol::{ErrorCode, request::Request};
use parking_lot::Mutex;

use super::{
    Cluster, OVERDUE_AFTER,
    coordinators::{Coordinator, Kind},
};
use crate::error::Error;

/// Sends requests to the coordinator of one group or transactional id.
#[derive(Debug)]
pub(crate) struct CoordinatorLink {
    cluster: Arc<Cluster>,
    kind: Kind,
    name: String,
    known: Mutex<Option<Coordinator>>,
}

impl CoordinatorLink {
    pub(crate) fn new(cluster: Arc<Cluster>, kind: Kind, name: String) -> Self {
        Self {
            cluster,
            kind,
            name,
            known: Mutex::default(),
        }
    }

    /// The group or transactional id.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) const fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    /// Sends a request that the coordinator answers at once.
    pub(crate) async fn call<R: Request>(
        &self,
        request: impl FnOnce(&Connection) -> Result<R, Error>,
    ) -> Result<R::Response, Error> {
        let attempt = async {
            let coordinator = self.find().await?;
            let answer = async {
                let connection = self.cluster.connect_to(&coordinator).await?;
                let request = request(&connection)?;
                Ok(connection.call(&request).await?)
            };
            Box::pin(self.unless_moved(&coordinator, answer)).await
        };
        self.watched(attempt).await
    }

    /// Like [`call`](Self::call), but looks for another coordinator after `limit`.
    pub(crate) async fn call_within<R: Request>(
        &self,
        request: R,
        limit: Duration,
    ) -> Result<R::Response, Error> {
        let attempt = async {
            let answer = tokio::time::timeout(limit, self.call(|_| Ok(request))).await;
            answer.map_err(|_| Error::Incomplete(format!("the coordinator of {}", self.name)))?
        };
        self.watched(attempt).await
    }

    /// Like [`call`](Self::call), but with a request version of at most `version_max`.
    pub(crate) async fn call_up_to<R: Request>(
        &self,
        version_max: i16,
        request: &R,
    ) -> Result<R::Response, Error> {
        let attempt = async {
            let coordinator = self.find().await?;
            let answer = async {
                let connection = self.cluster.connect_to(&coordinator).await?;
                Ok(connection.call_up_to(version_max, request).await?)
            };
            Box::pin(self.unless_moved(&coordinator, answer)).await
        };
        self.watched(attempt).await
    }

    /// Sends a request whose response waits for the other members of the group.
    pub(crate) async fn call_and_wait<R: Request>(
        &self,
        request: &R,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        let attempt = async {
            let coordinator = self.find().await?;
            let answer = async {
                let connection = self.cluster.connect_to_join(&coordinator).await?;
                Ok(connection.call_within(request, timeout).await?)
            };
            Box::pin(self.unless_moved(&coordinator, answer)).await
        };
        self.watched(attempt).await
    }

    /// Checks the error code of a response. Forgets the coordinator if it has moved or is
    /// unavailable.
    pub(crate) fn check(&self, what: impl Into<String>, code: ErrorCode) -> Result<(), Error> {
        self.check_with(what, code, None)
    }

    /// Like [`check`](Self::check), for a response with an error message.
    pub(crate) fn check_with(
        &self,
        what: impl Into<String>,
        code: ErrorCode,
        message: Option<String>,
    ) -> Result<(), Error> {
        if matches!(
            code,
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable
        ) {
            self.forget();
        }
        Error::check(what, code, message)
    }

    async fn find(&self) -> Result<Coordinator, Error> {
        if let Some(known) = self.known.lock().clone() {
            return Ok(known);
        }
        let found = self.cluster.find_coordinator(self.kind, &self.name).await?;
        *self.known.lock() = Some(found.clone());
        Ok(found)
    }

    /// Gives an `answer` up once the cluster names another coordinator. A frozen broker closes no
    /// connection.
    async fn unless_moved<T>(
        &self,
        asked: &Coordinator,
        answer: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let moved = async {
            loop {
                tokio::time::sleep(OVERDUE_AFTER).await;
                self.cluster.pool.note_silence(&asked.address);
                let found = self.cluster.find_coordinator(self.kind, &self.name).await;
                if found.is_ok_and(|it| it.id != asked.id) {
                    return;
                }
            }
        };
        tokio::select! {
            biased; // The answer first.
            answer = answer => answer,
            () = moved => Err(Error::Incomplete(format!("the coordinator of {}", self.name))),
        }
    }

    /// Forgets the coordinator if `attempt` fails, because the coordinator may have moved.
    async fn watched<T>(
        &self,
        attempt: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let outcome = attempt.await;
        if outcome.is_err() {
            self.forget();
        }
        outcome
    }

    fn forget(&self) {
        *self.known.lock() = None;
    }
}
