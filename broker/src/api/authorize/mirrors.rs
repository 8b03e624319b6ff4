//! Rights to mirrors. A mirror creates topics, commits offsets and can copy ACLs, so each change
//! needs Alter on the cluster: the right with which a client could give itself all others.

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::mirror::{MirrorAnswer, MirrorChange, action},
};

use super::Judge;

impl Judge {
    /// The refusal, if the client may not make this change.
    pub(super) fn refuse_mirror_change(&self, change: &MirrorChange) -> Option<MirrorAnswer> {
        self.refuse_mirrors_without(Operation::Alter).or_else(|| {
            let mut deleted = change
                .topics
                .iter()
                .filter(|_| change.action == action::RECOPY);
            let name = &deleted
                .find(|it| !self.may_to_topic(Operation::Delete, &it.name))?
                .name;
            let message = format!("Topic authorization failed: DELETE on {name:.255} is needed.");
            Some(MirrorAnswer::refused(
                ErrorCode::TopicAuthorizationFailed,
                message,
            ))
        })
    }

    /// The refusal, if the client lacks this right to the cluster.
    pub(super) fn refuse_mirrors_without(&self, operation: Operation) -> Option<MirrorAnswer> {
        (!self.may_to_cluster(operation)).then(|| {
            let message = format!(
                "Cluster authorization failed: {} is needed.",
                operation.name()
            );
            MirrorAnswer::refused(ErrorCode::ClusterAuthorizationFailed, message)
        })
    }

    /// Removes the topics that the client may not describe, and the notes that could name them. An
    /// administrator sees all, so that a promotion of all topics leaves none behind.
    pub(super) fn filter_mirrors(&self, answer: &mut MirrorAnswer) {
        if self.could_to_cluster(Operation::Alter) {
            return;
        }
        for mirror in &mut answer.mirrors {
            let count = mirror.topics.len();
            let topics = &mut mirror.topics;
            topics.retain(|it| self.could(Operation::Describe, ResourceType::Topic, &it.name));
            if let hidden @ 1.. = count - topics.len() {
                mirror.notes = vec![format!("{hidden} topic(s) are hidden: Describe is denied.")];
            }
        }
    }
}
