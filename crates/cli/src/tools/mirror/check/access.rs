//! Reads the ACLs of a source, and finds out whom they bind.

use odradek_client::{
    Admin, Error, ErrorCode,
    admin::acls::{AclBinding, AclFilter},
};
use odradek_mirror::{
    Selection,
    acls::{Enforcement, UNUSED_NAME, covers, hidden, probes},
};
use odradek_protocol::{
    acl::{DENY, Operation, ResourceType},
    messages::{
        create_acls::AclCreation,
        describe_groups::DescribeGroupsRequest,
        metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
    },
};

use super::{
    grants::Rights,
    survey::{METADATA_VERSION, Survey},
};

const FIRST_ACL: &str = "The fence would be a topic's first ACL, which can lock out its readers. \
    Promote with --producers-stopped. Or, if the source has allow.everyone.if.no.acl.found=true, \
    keep the topic open with an ACL that allows All to User:*";

pub(super) async fn rights(source: &Admin, uses_iam: bool) -> Result<Rights, Error> {
    let described = describe(source, [UNUSED_NAME.to_owned()]).await?;
    let request = DescribeGroupsRequest {
        groups: vec![UNUSED_NAME.to_owned()],
        ..Default::default()
    };
    let groups = source.connection(None).await?.call(&request).await?.groups;
    let closed = [
        described
            .topics
            .iter()
            .any(|it| it.error_code == ErrorCode::TopicAuthorizationFailed)
            .then_some(ResourceType::Topic),
        groups
            .iter()
            .any(|it| it.error_code == ErrorCode::GroupAuthorizationFailed)
            .then_some(ResourceType::Group),
    ];
    let acls = match source.describe_acls(&AclFilter::default()).await {
        Ok(acls) => Some(acls.into_iter().map(creation).collect()),
        Err(error)
            if matches!(
                error.code(),
                Some(ErrorCode::SecurityDisabled | ErrorCode::ClusterAuthorizationFailed)
            ) =>
        {
            None
        }
        Err(error) => return Err(error),
    };
    Ok(Rights {
        uses_iam,
        cluster: described.cluster_authorized_operations,
        acls,
        closed: closed.into_iter().flatten().collect(),
    })
}

async fn describe(
    source: &Admin,
    names: impl IntoIterator<Item = String>,
) -> Result<MetadataResponse, Error> {
    let topics = names.into_iter().map(|name| MetadataRequestTopic {
        name: Some(name),
        ..Default::default()
    });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    Ok(source
        .connection(None)
        .await?
        .call_up_to(METADATA_VERSION, &request)
        .await?)
}

fn creation(acl: AclBinding) -> AclCreation {
    AclCreation {
        resource_type: acl.resource.resource_type,
        resource_name: acl.resource.name,
        resource_pattern_type: acl.resource.pattern_type,
        principal: acl.principal,
        host: acl.host,
        operation: acl.operation,
        permission_type: acl.permission,
    }
}

fn freezes(acl: &AclCreation, topic: &str) -> bool {
    (acl.permission_type, acl.operation, acl.principal.as_str())
        == (DENY, Operation::Write.number(), "User:*")
        && covers(acl, ResourceType::Topic, topic)
}

impl Survey<'_> {
    /// `host` is the name of a broker.
    pub(super) async fn acls(&mut self, topics: &Selection, host: &str) {
        // An Odradek source fences without ACLs.
        let fences_by_acl = self.plan.fence_source && self.source.list_mirrors().await.is_err();
        let rights = match rights(self.source, self.uses_iam).await {
            Ok(rights) => rights,
            Err(error) => return self.unread("ACLs", &error, self.plan.acls || fences_by_acl),
        };
        let Some(acls) = &rights.acls else {
            let text = "The source shows no authorizer, so it cannot be fenced. Promote with \
                        --producers-stopped.";
            return self
                .findings
                .problems
                .extend(fences_by_acl.then(|| text.to_owned()));
        };
        self.findings.acls = self.optional(acls.len(), self.plan.acls, "--acls");
        if self.uses_iam {
            self.findings
                .notes
                .push("IAM policies are not copied; write ACLs for those clients here".to_owned());
        } else if self.plan.acls
            && rights.closed.is_empty()
            && self
                .broker_config("allow.everyone.if.no.acl.found")
                .is_some_and(|it| it != "false")
        {
            self.findings.notes.push(
                "The source sets allow.everyone.if.no.acl.found, and may hide its value. Look it \
                 up there. If it is true, add ACLs for the clients that rely on it"
                    .to_owned(),
            );
        }
        self.hidden_topics(acls, topics).await;
        for topic in &self.findings.topics {
            if acls.iter().any(|it| freezes(it, &topic.name)) {
                self.notes.add(
                    "An ACL denies all writes. It stays in the source, and --acls copies it",
                    &topic.name,
                );
            }
        }
        if fences_by_acl {
            self.fence(acls, host, !rights.closed.is_empty());
        }
    }

    fn fence(&mut self, acls: &[AclCreation], host: &str, denies_us: bool) {
        let configs = self.configs.as_ref().map(|all| {
            all.iter()
                .map(|it| (it.0.as_str(), it.1.as_str()))
                .collect()
        });
        let seen = Enforcement {
            uses_iam: self.uses_iam,
            host,
            configs,
            denies_us: denies_us || self.lacks_write,
        };
        if let Some(why) = seen.doubt() {
            return self.findings.problems.push(format!(
                "A fence cannot work, because {why}. Promote with --producers-stopped."
            ));
        }
        for topic in &self.findings.topics {
            if !acls
                .iter()
                .any(|it| covers(it, ResourceType::Topic, &topic.name))
            {
                self.problems.add(FIRST_ACL, &topic.name);
            }
        }
    }

    /// The source leaves out the topics that the user may not describe. Its ACLs still name them.
    async fn hidden_topics(&mut self, acls: &[AclCreation], topics: &Selection) {
        match describe(self.source, probes(acls, topics)).await {
            Ok(described) => {
                for name in hidden(&described) {
                    self.missing
                        .add("READ on topics that the mirror would not even see", name);
                }
            }
            Err(error) => self.unread("hidden topics", &error, true),
        }
    }
}
