//! Three brokers that form one cluster, each in its own process, and the failures that such a
//! cluster survives.
//!
//! - [`records`]: acknowledged records survive the kill of any broker.
//! - [`failover`]: how clients find the next leader, and when the old one leads again.
//! - [`degraded`]: the responses to clients and operators while replicas are missing.
//! - [`disks`]: replicas that are corrupt, deleted or without space.
//! - [`hung_disks`]: disks that stop answering.
//! - [`file_sweep`]: each kind of corruption of each kind of file.
//! - [`power_loss`]: all replicas lose what they have not synced.
//! - [`damaged_coordinators`]: a changed bit in the log of a coordinator.
//! - [`host_names`]: voters whose name gets another address.
//! - [`swapped_addresses`]: a voter that answers at the address of another.
//! - [`coordination`]: groups and new topics while a coordinator or the controller is gone.
//! - [`transactions`]: transactions stay atomic when any broker is killed.
//! - [`liveness`]: how dead brokers and slow followers are found.
//! - [`grey_failures`]: blocked ports, dropped connections and slow links.
//! - [`frozen`]: brokers that hang, and close no connection.
//! - [`copies`]: the copy of a log directory displaces no broker.
//! - [`bucket`]: new replicas and restores with tiered storage.
//! - [`clocks`]: a wrong clock deletes nothing.
//! - [`long_absence`]: a broker that has missed tombstones, markers and the deletion of a topic.
//! - [`restored_volumes`]: brokers whose volume comes back from a snapshot.
//! - [`restored_and_moved`]: voters from a snapshot, and voters at new addresses.
//! - [`membership`]: which nodes belong to the cluster, and which are refused.
//! - [`moves`]: reassignments of partitions.
//! - [`balance`]: which partitions should be reassigned, and how fast.
//! - [`operating`]: brokers that are drained and removed.
//! - [`preparation`]: each answer about a config agrees with a real restart.
//! - [`protected`]: mutual TLS and an authorizer between the brokers.
//! - [`quotas`]: quotas of forwarded requests, and none for brokers.
//! - [`racks`]: consumers that read from the nearest replica.
//! - [`pinning`]: leaders that stay in the racks of `leader.racks`.
//! - [`static_quorum`]: voters that know each other only from `controller.quorum.voters`.
//! - [`voters`]: controllers that come and go.
//! - [`controllers`]: nodes that are only controllers.
//! - [`followers`]: brokers beside the controllers, which do not vote.
//! - [`encryption`]: a running cluster moves to TLS between brokers.
//! - [`outage_reports`]: the console and the tools during an outage.
//! - [`overload`]: clients that overload the brokers.

mod backup_cut;
mod balance;
mod bucket;
mod clocks;
mod confirmations;
mod controllers;
mod coordination;
mod copies;
mod damaged_coordinators;
mod defaults;
mod degraded;
mod disks;
mod encryption;
mod failover;
mod file_sweep;
mod followers;
mod frozen;
mod grey_failures;
mod host_names;
mod hung_disks;
mod last_copies;
mod listeners;
mod liveness;
mod load;
mod long_absence;
mod lost_quorum;
mod membership;
mod monitoring;
mod moves;
mod operating;
mod outage_changes;
mod outage_reports;
mod overload;
mod pinning;
mod power_loss;
mod preparation;
mod protected;
mod queues;
mod quotas;
mod racks;
mod records;
mod restored_and_moved;
mod restored_volumes;
mod scrub;
mod static_quorum;
mod swapped_addresses;
mod topic_restore;
mod transactions;
mod voters;

use odradek_client::{
    Address, Admin, ClientConfig,
    admin::topics::NewTopic,
    cluster::image::{Partition, Topic},
};
use odradek_harness::{broker::Broker, cluster::Plan, wait};
use odradek_protocol::messages::{
    describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse},
    list_partition_reassignments::{
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    },
};
use rdkafka::producer::FutureProducer;

use crate::{
    librdkafka::{client, closable::Closable},
    raw::wire::Wire,
};

/// The node ids of the cluster's brokers.
const NODES: [i32; 3] = [1, 2, 3];

const MIN_ISR_OF_TWO: [(i32, &str, &str); 3] = [
    (1, "min.insync.replicas", "2"),
    (2, "min.insync.replicas", "2"),
    (3, "min.insync.replicas", "2"),
];

/// See the module's documentation. The brokers are killed when it is dropped.
#[derive(Debug)]
struct Cluster {
    plan: Plan,
    /// In the order of [`NODES`].
    brokers: Vec<Broker>,
}

impl Cluster {
    /// Starts three brokers and waits until all serve.
    fn start() -> Self {
        Self::start_with(&[])
    }

    /// The same, where also a pair of replicas needs both in its ISR.
    fn start_with_min_isr_of_two() -> Self {
        Self::start_with(&MIN_ISR_OF_TWO)
    }

    /// The same with settings of single nodes.
    fn start_with(settings: &[(i32, &'static str, &'static str)]) -> Self {
        let mut plan = Plan::new();
        plan.settings = settings.to_vec();
        Self::start_from(plan)
    }

    fn start_from(plan: Plan) -> Self {
        let mut brokers: Vec<_> = NODES.iter().map(|node| plan.launch(*node)).collect();
        for broker in &mut brokers {
            broker.wait_until_ready();
        }
        Self { plan, brokers }
    }

    fn broker(&self, node: i32) -> &Broker {
        &self.brokers[place(node)]
    }

    fn broker_mut(&mut self, node: i32) -> &mut Broker {
        &mut self.brokers[place(node)]
    }

    /// The addresses of all brokers, for `bootstrap.servers`.
    fn bootstrap(&self) -> String {
        let each = self.brokers.iter().map(Broker::bootstrap);
        each.collect::<Vec<_>>().join(",")
    }

    fn admin(&self) -> Admin {
        let servers = Address::parse_list(&self.bootstrap()).unwrap();
        Admin::new(ClientConfig::new(servers))
    }

    /// A librdkafka producer that may use all brokers, and never loses or duplicates a record.
    fn producer(&self) -> Closable<FutureProducer> {
        client::producer(
            self.broker(1),
            &[
                ("bootstrap.servers", &self.bootstrap()),
                ("enable.idempotence", "true"),
                ("linger.ms", "1"),
                ("retry.backoff.ms", "20"),
            ],
        )
    }

    /// Creates a topic of one partition with a replica on every broker.
    async fn create_topic(&self, name: &str) -> Topic {
        let topic = NewTopic::new(name).partitions(1).replication_factor(3);
        for (_, created) in self.admin().create_topics(vec![topic]).await.unwrap() {
            created.unwrap();
        }
        self.wait_for_new_topic(name, 3).await
    }

    /// Waits until the ISR has this size, and the replicas among [`NODES`] have opened the log of
    /// partition 0. A test can then send a request about it directly to one of them.
    async fn wait_for_new_topic(&self, name: &str, replicas: usize) -> Topic {
        let topic = self.wait_for(name, |it| it.isr.len() == replicas).await;
        let isr = &topic.partitions[&0].isr;
        for node in NODES.into_iter().filter(|node| isr.contains(node)) {
            wait_for_log(self.broker(node), name);
        }
        topic
    }

    /// The topic as any broker knows it. That broker may learn of a new topic late.
    async fn topic(&self, name: &str) -> Topic {
        self.wait_for(name, |_| true).await
    }

    /// The topic as this broker knows it. Other brokers may learn of a change later than the broker
    /// that answered the request.
    async fn topic_on(&self, node: i32, name: &str) -> Topic {
        let admin = followers::admin_of(self.broker(node));
        describe(&admin, name).await.expect("the topic exists")
    }

    /// The broker that leads partition 0 of the topic.
    async fn leader(&self, topic: &str) -> i32 {
        let has_leader = |partition: &Partition| partition.leader.is_some();
        let topic = self.wait_for(topic, has_leader).await;
        topic.partitions[&0].leader.unwrap()
    }

    /// Waits until every partition of the topic is as wanted.
    async fn wait_for(&self, topic: &str, is_as_wanted: impl Fn(&Partition) -> bool) -> Topic {
        wait_for_topic(|| self.admin(), topic, is_as_wanted).await
    }
}

async fn wait_for_topic(
    admin: impl Fn() -> Admin,
    topic: &str,
    is_as_wanted: impl Fn(&Partition) -> bool,
) -> Topic {
    let wanted = async {
        loop {
            // The broker that answers may not know a new topic yet.
            if let Some(topic) = describe(&admin(), topic).await
                && topic.partitions.values().all(&is_as_wanted)
            {
                return topic;
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    let found = tokio::time::timeout(wait::PATIENCE, wanted).await;
    found.expect("the partitions become what is wanted")
}

/// Waits until the broker has opened the log of partition 0. Its metadata names the topic earlier.
fn wait_for_log(broker: &Broker, topic: &str) {
    let request = DescribeLogDirsRequest {
        topics: Some(vec![DescribableLogDirTopic {
            topic: topic.to_owned(),
            partitions: vec![0],
        }]),
        with_load: false,
    };
    let mut wire = Wire::connect(broker);
    wait::until("the replica has opened its log", || {
        let answer: DescribeLogDirsResponse = wire.call(4, &request);
        let is_open = answer.results.iter().any(|it| !it.topics.is_empty());
        is_open.then_some(())
    });
}

/// Waits until the broker's metadata has every change that is committed now. A broker catches up
/// with the controller before it lists the reassignments.
fn catch_up(broker: &Broker) {
    let request = ListPartitionReassignmentsRequest::default();
    let mut wire = Wire::connect(broker);
    wait::until("the broker has the newest metadata", || {
        let answer: ListPartitionReassignmentsResponse = wire.call(0, &request);
        (!answer.error_code.is_error()).then_some(())
    });
}

async fn describe(admin: &Admin, topic: &str) -> Option<Topic> {
    let mut described = admin.describe_topics(&[topic.to_owned()]).await.unwrap();
    described.remove(0).1.ok()
}

fn place(node: i32) -> usize {
    let place = NODES.iter().position(|known| *known == node);
    place.expect("the node is one of the cluster")
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}
