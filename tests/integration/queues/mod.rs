//! Share groups on the leader of a partition, with raw requests. The tests create the stored state
//! themselves, so they need no heartbeats.

mod dead_letters;
mod delivery;
mod letter_configs;
pub(crate) mod member;
mod poison;
pub(crate) mod redrive;
mod sessions;
mod state;
mod tiered;

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode,
    messages::{
        find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
            IncrementalAlterConfigsResponse,
        },
        initialize_share_group_state::{
            InitializeShareGroupStateRequest, InitializeShareGroupStateResponse,
            InitializeStateData, PartitionData,
        },
    },
    uuid_text,
};
use uuid::Uuid;

use crate::{
    broker::admin_port::metric,
    librdkafka::client::{create_topic, topic_id},
    raw::{
        produce::{batch_of, produce},
        wire::Wire,
    },
};
use member::Member;

pub(crate) const GROUP: &str = "workers";

pub(crate) const STATE_TOPIC: &str = "__share_group_state";

type Settings<'a> = &'a [(&'a str, &'a str)];

/// A broker with the topic `jobs`, whose only partition the group reads from offset 0.
struct Jobs {
    broker: Broker,
    id: Uuid,
}

impl Jobs {
    async fn start(of_group: Settings<'_>) -> Self {
        Self::start_with(&[], &[], of_group).await
    }

    async fn start_with(
        of_broker: Settings<'_>,
        of_topic: Settings<'_>,
        of_group: Settings<'_>,
    ) -> Self {
        let common = [
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("group.share.min.record.lock.duration.ms", "1000"),
        ];
        let broker = Broker::start_with(&[&common, of_broker].concat());
        create_topic(&broker, "jobs", 1, of_topic).await;
        let id = topic_id(&mut Wire::connect(&broker), "jobs");
        configure_group(&broker, of_group);
        coordinator(&broker, id);
        initialize(&broker, GROUP, id, 0);
        Self { broker, id }
    }

    /// Each batch has ten records, and a little more than 1000 bytes.
    fn fill(&self, batches: usize) {
        for _ in 0..batches {
            self.append(batch_of(10, 100));
        }
    }

    fn append(&self, batch: bytes::Bytes) {
        produce(&mut Wire::connect(&self.broker), self.id, 0, batch).unwrap();
    }

    fn member(&self, name: &str) -> Member {
        Member::new(&self.broker, self.id, name)
    }

    fn restart(&mut self) {
        self.broker.kill();
        self.broker.start_again();
    }

    fn metric(&self, name: &str) -> i64 {
        metric(&self.broker, &format!("odradek_share_{name}")) as i64
    }

    fn wait_for_metric(&self, name: &str, value: i64) {
        wait::until(name, || (self.metric(name) == value).then_some(()));
    }
}

/// Creates the state topic, and returns the coordinator of the group's state.
pub(crate) fn coordinator(broker: &Broker, topic_id: Uuid) -> i32 {
    let request = FindCoordinatorRequest {
        key_type: 2,
        coordinator_keys: vec![format!("{GROUP}:{}:0", uuid_text::encode(topic_id))],
        ..Default::default()
    };
    wait::until("a share coordinator", || {
        let answer: FindCoordinatorResponse = Wire::connect(broker).call(6, &request);
        Some(answer.coordinators[0].node_id).filter(|it| 0 <= *it)
    })
}

/// Always uses the same state epoch, like a group that is deleted and made again.
pub(crate) fn initialize(coordinator: &Broker, group: &str, topic_id: Uuid, start_offset: i64) {
    let partitions = vec![PartitionData {
        partition: 0,
        state_epoch: 1,
        start_offset,
    }];
    let request = InitializeShareGroupStateRequest {
        group_id: group.to_owned(),
        topics: vec![InitializeStateData {
            topic_id,
            partitions,
        }],
    };
    wait::until("the state is written", || {
        let answer: InitializeShareGroupStateResponse =
            Wire::connect(coordinator).call(0, &request);
        (answer.results[0].partitions[0].error_code == ErrorCode::None).then_some(())
    });
}

pub(crate) fn configure_group(broker: &Broker, settings: Settings<'_>) {
    configure(broker, 32, GROUP, settings);
}

pub(crate) fn allow_dead_letters(broker: &Broker, topic: &str) {
    configure(
        broker,
        2,
        topic,
        &[("errors.deadletterqueue.group.enable", "true")],
    );
}

fn configure(broker: &Broker, resource_type: i8, name: &str, settings: Settings<'_>) {
    let configs = settings.iter().map(|&(name, value)| AlterableConfig {
        name: name.to_owned(),
        config_operation: 0,
        value: Some(value.to_owned()),
    });
    let resource_name = name.to_owned();
    let configs = configs.collect();
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type,
            resource_name,
            configs,
        }],
        validate_only: false,
    };
    let answer: IncrementalAlterConfigsResponse = Wire::connect(broker).call(1, &request);
    assert_eq!(
        answer.responses[0].error_code,
        ErrorCode::None,
        "{answer:?}"
    );
}
