//! The deletion of groups, and the changes of their offsets by an administrator.

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    acl::Operation,
    messages::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
        },
        delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
        delete_share_group_offsets::{
            DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
        },
        offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse},
    },
};
use serde_json::{Value, json};

use super::target::{Audited, Each, GROUP, Results, Target};

impl Audited for DeleteGroupsRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self
            .groups_names
            .iter()
            .map(|it| Target::new(Operation::Delete, GROUP, it, Value::Null));
        targets.collect()
    }
}

impl Results for DeleteGroupsResponse {
    fn visit(&mut self, each: Each<'_>) {
        for it in &mut self.results {
            each(
                Some(&it.group_id),
                &mut it.error_code,
                &mut it.error_message,
            );
        }
    }
}

impl Audited for OffsetDeleteRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self.topics.iter().map(|topic| {
            let partitions: Value = topic
                .partitions
                .iter()
                .map(|it| it.partition_index)
                .collect();
            let data = json!({"topic": topic.name, "partitions": partitions});
            Target::new(Operation::Delete, GROUP, &self.group_id, data).keyed(topic.name.clone())
        });
        targets.collect()
    }
}

impl Results for OffsetDeleteResponse {
    fn visit(&mut self, each: Each<'_>) {
        each(None, &mut self.error_code, &mut None);
        for topic in &mut self.topics {
            for it in &mut topic.partitions {
                each(Some(&topic.name), &mut it.error_code, &mut None);
            }
        }
    }
}

impl Audited for AlterShareGroupOffsetsRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self.topics.iter().map(|topic| {
            let offsets: Value = topic
                .partitions
                .iter()
                .map(|it| json!({"partition": it.partition_index, "offset": it.start_offset}))
                .collect();
            let data = json!({"topic": topic.topic_name, "offsets": offsets});
            Target::new(Operation::Read, GROUP, &self.group_id, data)
                .keyed(topic.topic_name.clone())
        });
        targets.collect()
    }
}

impl Results for AlterShareGroupOffsetsResponse {
    fn visit(&mut self, each: Each<'_>) {
        each(None, &mut self.error_code, &mut self.error_message);
        for topic in &mut self.responses {
            for it in &mut topic.partitions {
                each(
                    Some(&topic.topic_name),
                    &mut it.error_code,
                    &mut it.error_message,
                );
            }
        }
    }
}

impl Audited for DeleteShareGroupOffsetsRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self.topics.iter().map(|it| {
            let data = json!({"topic": it.topic_name});
            Target::new(Operation::Delete, GROUP, &self.group_id, data).keyed(it.topic_name.clone())
        });
        targets.collect()
    }
}

impl Results for DeleteShareGroupOffsetsResponse {
    fn visit(&mut self, each: Each<'_>) {
        each(None, &mut self.error_code, &mut self.error_message);
        for it in &mut self.responses {
            each(
                Some(&it.topic_name),
                &mut it.error_code,
                &mut it.error_message,
            );
        }
    }
}
