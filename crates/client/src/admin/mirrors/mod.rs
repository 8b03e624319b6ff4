//! Mirrors: read-only copies of another cluster's topics, with the same offsets. Apache Kafka has
//! no such requests.
//!
//! A call only changes the cluster's metadata, and the brokers do the work without the client.
//! Each change needs Alter on the cluster, and may be repeated.

mod spec;
mod status;

use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        create_topics::{CreateTopicsRequest, CreateTopicsResponse},
        describe_cluster::{DescribeClusterRequest, DescribeClusterResponse},
        mirror::{LocalTopic, MirrorAnswer, MirrorChange, MirrorQuery, action},
    },
};

pub use self::{
    spec::{MirrorSpec, Promotion},
    status::{
        AbortedTransaction, MirrorPartition, MirrorProblem, MirrorState, MirrorStatus, MirrorTopic,
    },
};
use super::Admin;
use crate::{cluster::Target, error::Error};

impl Admin {
    /// Creates a mirror. The brokers read its credentials from `<name>.properties` in their
    /// `mirror.config.dir`. A mirror of this name with other settings is an error.
    pub async fn create_mirror(&self, name: &str, spec: &MirrorSpec) -> Result<(), Error> {
        let mut change = change(name, action::CREATE, &[]);
        change.spec = spec.to_wire();
        self.change_mirror("create", change).await
    }

    /// Replaces all settings of a mirror.
    pub async fn update_mirror(&self, name: &str, spec: &MirrorSpec) -> Result<(), Error> {
        let mut change = change(name, action::UPDATE, &[]);
        change.spec = spec.to_wire();
        self.change_mirror("alter", change).await
    }

    /// Stops all copying. The topics stay read-only.
    pub async fn pause_mirror(&self, name: &str) -> Result<(), Error> {
        let change = change(name, action::PAUSE, &[]);
        self.change_mirror("pause", change).await
    }

    /// Continues after [`pause_mirror`](Self::pause_mirror).
    pub async fn resume_mirror(&self, name: &str) -> Result<(), Error> {
        let change = change(name, action::RESUME, &[]);
        self.change_mirror("resume", change).await
    }

    /// Removes a mirror whose topics are all promoted or deleted. A repetition gives
    /// `ResourceNotFound`.
    pub async fn delete_mirror(&self, name: &str) -> Result<(), Error> {
        let change = change(name, action::DELETE, &[]);
        self.change_mirror("delete", change).await
    }

    /// Starts to make `topics` writable, all at the same moment.
    /// [`describe_mirror`](Self::describe_mirror) shows the progress.
    pub async fn promote_mirror_topics(
        &self,
        name: &str,
        topics: &[String],
        promotion: Promotion,
    ) -> Result<(), Error> {
        let mut change = change(name, action::PROMOTE, topics);
        change.promotion = promotion.to_wire();
        self.change_mirror("promote topics of", change).await
    }

    /// Withdraws a promotion that has not finished. The brokers then remove its fence.
    pub async fn cancel_promotion(&self, name: &str, topics: &[String]) -> Result<(), Error> {
        let change = change(name, action::CANCEL, topics);
        self.change_mirror("cancel a promotion in", change).await
    }

    /// **Deletes** the local topic with this name and id, so that the mirror copies it again. Also
    /// needs Delete on the topic.
    pub async fn recopy_mirror_topic(
        &self,
        name: &str,
        topic: &str,
        topic_id: Uuid,
    ) -> Result<(), Error> {
        let mut change = change(name, action::RECOPY, &[]);
        let name = topic.to_owned();
        change.topics.push(LocalTopic { name, topic_id });
        self.change_mirror("copy a topic again in", change).await
    }

    /// Makes topics of this cluster writable again, after another cluster's mirror has fenced them.
    pub async fn unfence_topics(&self, topics: &[String]) -> Result<(), Error> {
        let change = change("", action::UNSEAL, topics);
        self.send_change("remove the fence", change).await
    }

    /// All mirrors, from the metadata alone: without lag, blockers and most problems. Needs
    /// Describe on the cluster. Without Alter, it omits the topics that the client may not
    /// describe.
    pub async fn list_mirrors(&self) -> Result<Vec<MirrorStatus>, Error> {
        self.query_mirrors(None, true).await
    }

    /// Like [`list_mirrors`](Self::list_mirrors), but the brokers ask each source for its state.
    pub async fn describe_mirrors(&self) -> Result<Vec<MirrorStatus>, Error> {
        self.query_mirrors(None, false).await
    }

    /// One of [`describe_mirrors`](Self::describe_mirrors), or the error `ResourceNotFound`.
    pub async fn describe_mirror(&self, name: &str) -> Result<MirrorStatus, Error> {
        let found = self.query_mirrors(Some(name), false).await?.pop();
        found.ok_or_else(|| Error::Incomplete(name.to_owned()))
    }

    async fn change_mirror(&self, verb: &str, change: MirrorChange) -> Result<(), Error> {
        let what = format!("{verb} the mirror {}", change.name);
        self.send_change(&what, change).await
    }

    async fn send_change(&self, what: &str, change: MirrorChange) -> Result<(), Error> {
        let request = CreateTopicsRequest {
            timeout_ms: self.timeout_ms(),
            mirror: Some(change),
            ..Default::default()
        };
        let read = |response: CreateTopicsResponse| checked(what, response.mirror).map(drop);
        Box::pin(self.change(what, Target::Controller, |_| Ok(request.clone()), read)).await
    }

    async fn query_mirrors(
        &self,
        name: Option<&str>,
        metadata_only: bool,
    ) -> Result<Vec<MirrorStatus>, Error> {
        let request = DescribeClusterRequest {
            mirrors: Some(MirrorQuery {
                name: name.map(str::to_owned),
                metadata_only,
            }),
            ..Default::default()
        };
        let what = "describe mirrors";
        let read = |response: DescribeClusterResponse| checked(what, response.mirrors);
        // The broker that has taken this client's changes has also applied them.
        let answer = self.ask(what, Target::Controller, |_| Ok(request.clone()), read);
        let mirrors = Box::pin(answer).await?.mirrors.into_iter();
        Ok(mirrors.map(MirrorStatus::from_wire).collect())
    }
}

fn change(name: &str, action: i8, topics: &[String]) -> MirrorChange {
    let topics = topics.iter().map(|name| LocalTopic {
        name: name.clone(),
        topic_id: Uuid::nil(),
    });
    MirrorChange {
        name: name.to_owned(),
        action,
        topics: topics.collect(),
        ..Default::default()
    }
}

fn checked(what: &str, answer: Option<MirrorAnswer>) -> Result<MirrorAnswer, Error> {
    let unknown = "this broker has no mirrors: it is Apache Kafka, or an older Odradek";
    let mut answer =
        answer.unwrap_or_else(|| MirrorAnswer::refused(ErrorCode::UnsupportedVersion, unknown));
    Error::check(what, answer.error_code, answer.error_message.take())?;
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_skips_the_field_has_changed_nothing() {
        let refused = checked("create", None).map_err(|error| (error.code(), error.retriable()));
        assert_eq!(refused, Err((Some(ErrorCode::UnsupportedVersion), false)));
    }
}
