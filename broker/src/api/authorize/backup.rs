//! Rights to the backup. A restore reads one topic and writes another on behalf of the client, so
//! the ACLs of both names apply, in addition to the right to the cluster.

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::topic_restore::{
        ALL_GROUP_OFFSETS, BackupAnswer, BackupQuery, DELETED_TOPICS, GROUP_OFFSETS, NewRestore,
        RESTORES,
    },
};

use super::Judge;

impl Judge {
    /// The refusal, if the client may not start this restore.
    pub(super) fn refuse_restore(&self, restore: &NewRestore) -> Option<BackupAnswer> {
        let mut needed = vec![
            (Operation::Read, &*restore.source.name),
            (Operation::Write, &*restore.name),
        ];
        if !self.could_to_cluster(Operation::Create) {
            needed.push((Operation::Create, &restore.name));
        }
        self.refuse_without(Operation::Alter, &needed)
    }

    /// The refusal, if the client may not ask this question.
    pub(super) fn refuse_query(&self, query: &BackupQuery) -> Option<BackupAnswer> {
        let topic = &*query.topic.name;
        match query.kind {
            RESTORES | DELETED_TOPICS => self.refuse_without(Operation::Describe, &[]),
            GROUP_OFFSETS | ALL_GROUP_OFFSETS => {
                self.refuse_without(Operation::Alter, &[(Operation::Describe, topic)])
            }
            _ => self.refuse_without(Operation::Alter, &[(Operation::Read, topic)]),
        }
    }

    /// Removes the topics, configs and groups that the client may not describe.
    pub(super) fn filter_backup(&self, kind: i8, answer: &mut BackupAnswer) {
        let sees = |kind, name: &str| self.could(Operation::Describe, kind, name);
        if kind == ALL_GROUP_OFFSETS
            && !answer
                .offsets
                .iter()
                .all(|it| sees(ResourceType::Group, &it.group_id))
        {
            let message =
                "Group authorization failed: Describe on each group of the topic is needed.";
            *answer = BackupAnswer::refused(ErrorCode::GroupAuthorizationFailed, message);
        }
        answer
            .offsets
            .retain(|it| sees(ResourceType::Group, &it.group_id));
        answer
            .topics
            .retain(|it| sees(ResourceType::Topic, &it.name));
        answer.restores.retain(|it| {
            sees(ResourceType::Topic, &it.name) && sees(ResourceType::Topic, &it.source.name)
        });
        for topic in &mut answer.topics {
            if !self.could(Operation::DescribeConfigs, ResourceType::Topic, &topic.name) {
                topic.configs.clear();
            }
        }
    }

    fn refuse_without(
        &self,
        on_cluster: Operation,
        on_topics: &[(Operation, &str)],
    ) -> Option<BackupAnswer> {
        if !self.may_to_cluster(on_cluster) {
            let code = ErrorCode::ClusterAuthorizationFailed;
            return Some(BackupAnswer::refused(code, "Cluster authorization failed."));
        }
        let (operation, topic) = on_topics.iter().find(|it| !self.may_to_topic(it.0, it.1))?;
        let operation = operation.name();
        let message = format!("Topic authorization failed: {operation} on {topic:.255} is needed.");
        Some(BackupAnswer::refused(
            ErrorCode::TopicAuthorizationFailed,
            message,
        ))
    }
}
