//! `kafka-topics`: create, list, describe, grow and delete topics.
//!
//! - `assignment`: `--replica-assignment`
//! - `describe`: `--describe`

mod assignment;
mod describe;

use std::{collections::BTreeMap, sync::Arc};

use odradek_client::{
    Admin, Error, ErrorCode,
    admin::topics::{NewPartitions, NewTopic},
    cluster::image::Topic,
    uuid_text,
};

use self::assignment::{Assignment, BadAssignment};
use super::reason;
use crate::{
    ToolOutcome,
    connection::ConnectionOptions,
    output, suggest,
    topic_filter::{InvalidPattern, TopicFilter},
    topic_keys, usage,
};

/// Creates, lists, describes and deletes topics, and adds partitions.
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command line"
)]
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-topics")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// Create a topic.
    #[arg(long, requires = "topic")]
    create: bool,
    /// List the names of all topics, or only of the topics in --topic.
    #[arg(long)]
    list: bool,
    /// Describe all topics, or only the topics in --topic.
    #[arg(long)]
    describe: bool,
    /// Add partitions to topics.
    #[arg(long, requires = "topic", requires = "partitions")]
    alter: bool,
    /// Delete topics and all their records.
    #[arg(long, requires = "topic")]
    delete: bool,
    /// The topic. Except with --create, it may be a list of names, or a regular expression that
    /// matches the whole name. Write \. for a literal dot.
    #[arg(long)]
    topic: Option<String>,
    /// With --describe: the topic with this id.
    #[arg(long)]
    topic_id: Option<String>,
    /// The number of partitions.
    #[arg(long, allow_negative_numbers = true)]
    #[arg(conflicts_with_all = ["list", "describe", "delete"])]
    partitions: Option<i32>,
    /// The number of replicas of each partition.
    #[arg(long, allow_negative_numbers = true)]
    #[arg(conflicts_with_all = ["list", "describe", "delete", "alter"])]
    replication_factor: Option<i32>,
    /// Brokers of each partition: 1:2,2:3 puts partition 0 on 1 and 2, partition 1 on 2 and 3.
    #[arg(long, conflicts_with_all = ["list", "describe", "delete"])]
    replica_assignment: Option<String>,
    /// A key of the new topic's configuration, as key=value; may be repeated.
    #[arg(long, conflicts_with_all = ["list", "describe", "delete", "alter"])]
    config: Vec<String>,
    /// Has no effect and only prints a warning, as in Kafka since version 4.0.
    #[arg(long, hide = true)]
    delete_config: Vec<String>,
    /// With --create: do nothing if the topic exists.
    #[arg(long, conflicts_with_all = ["list", "describe", "delete", "alter"])]
    if_not_exists: bool,
    /// With --describe, --alter, --delete: do nothing if the topic does not exist.
    #[arg(long, conflicts_with_all = ["list", "create"])]
    if_exists: bool,
    /// Exclude internal topics.
    #[arg(long, conflicts_with_all = ["create", "delete", "alter"])]
    exclude_internal: bool,
    /// With --describe: only partitions with a replica that is not in sync.
    #[arg(long, conflicts_with_all = ["list", "create", "delete", "alter"])]
    under_replicated_partitions: bool,
    /// With --describe: only partitions without a leader.
    #[arg(long, conflicts_with_all = ["list", "create", "delete", "alter"])]
    unavailable_partitions: bool,
    /// With --describe: only partitions with fewer replicas in sync than min.insync.replicas.
    #[arg(long, conflicts_with_all = ["list", "create", "delete", "alter"])]
    under_min_isr_partitions: bool,
    /// With --describe: only partitions with as many replicas in sync as min.insync.replicas.
    #[arg(long, conflicts_with_all = ["list", "create", "delete", "alter"])]
    at_min_isr_partitions: bool,
    /// With --describe: only topics with configuration overrides.
    #[arg(long, conflicts_with_all = ["list", "create", "delete", "alter"])]
    #[arg(conflicts_with_all = ["under_replicated_partitions", "unavailable_partitions"])]
    #[arg(conflicts_with_all = ["under_min_isr_partitions", "at_min_isr_partitions"])]
    topics_with_overrides: bool,
    /// With --describe: the maximum number of partitions in one response.
    #[arg(long, value_name = "PARTITIONS", default_value_t = 2000)]
    partition_size_limit_per_response: i32,
}

/// The errors of the tool, with the messages of Kafka's tool.
#[derive(Debug, thiserror::Error)]
enum TopicsFailure {
    #[error("{}", reason(.0))]
    Client(#[from] Error),
    #[error("Topic '{name}' does not exist as expected")]
    NoSuchTopic {
        name: String,
        /// An existing topic with a similar name.
        meant: Option<String>,
    },
    #[error("TopicId '{0}' does not exist as expected")]
    NoSuchTopicId(String),
    #[error("The partitions must be greater than 0")]
    Partitions,
    #[error("The replication factor must be between 1 and 32767 inclusive")]
    ReplicationFactor,
    #[error(
        "requirement failed: Invalid topic config: all configs to be added must be in the format \
         \"key=val\"."
    )]
    Config,
    #[error(transparent)]
    Assignment(#[from] BadAssignment),
    #[error(transparent)]
    Pattern(#[from] InvalidPattern),
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let actions = [
        options.create,
        options.list,
        options.describe,
        options.alter,
        options.delete,
    ];
    if actions.into_iter().filter(|asked| *asked).count() != 1 {
        return usage::refuse::<Options>(
            "Command must include exactly one action: --list, --describe, --create, --alter or \
             --delete",
        );
    }
    if options.create
        && options.replica_assignment.is_some()
        && (options.partitions.is_some() || options.replication_factor.is_some())
    {
        return usage::refuse::<Options>(
            "Option \"[replica-assignment]\" can't be used with option \"[partitions]\" or \
             \"[replication-factor]\"",
        );
    }
    if !options.delete_config.is_empty() {
        output::error("--delete-config has no effect; kafka-configs changes configurations");
    }
    let admin = Admin::new(options.connection.config("kafka-topics"));
    match act(&admin, &options).await {
        Ok(()) => ToolOutcome::Done,
        Err(failure) => {
            output::line(&format!("Error while executing topic command : {failure}"));
            output::flush();
            output::error(&format!("ERROR {failure} (kafka-topics)"));
            if let TopicsFailure::NoSuchTopic {
                meant: Some(meant), ..
            } = &failure
            {
                output::error(&format!("did you mean '{meant}'?"));
            }
            ToolOutcome::Failed
        }
    }
}

async fn act(admin: &Admin, options: &Options) -> Result<(), TopicsFailure> {
    if options.create {
        return create(admin, options).await;
    }
    let topics = selected(admin, options).await?;
    if options.list {
        let names: Vec<_> = topics.keys().map(AsRef::as_ref).collect();
        // Without topics this prints one empty line, like Kafka's tool.
        output::line(&names.join("\n"));
        Ok(())
    } else if options.describe {
        describe::describe(admin, options, &topics).await
    } else if options.alter {
        alter(admin, options, topics).await
    } else {
        delete(admin, &topics).await
    }
}

async fn create(admin: &Admin, options: &Options) -> Result<(), TopicsFailure> {
    let name = options.topic.clone().unwrap_or_default();
    let configs = configs(&options.config)?;
    if name.contains(['.', '_']) {
        output::line(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or \
             underscore ('_') could collide. To avoid issues it is best to use either, but not \
             both.",
        );
    }
    let replication_factor = match options.replication_factor.map(i16::try_from) {
        None => None,
        Some(Ok(factor @ 1..)) => Some(factor),
        Some(_) => return Err(TopicsFailure::ReplicationFactor),
    };
    if options.partitions.is_some_and(|partitions| partitions <= 0) {
        return Err(TopicsFailure::Partitions);
    }
    for (key, value) in &configs {
        if let Some(warning) = topic_keys::warning(key, value) {
            output::error(&warning);
        }
        if let Some(warning) = topic_keys::relay_warning(admin, key, value).await {
            output::error(&warning);
        }
    }
    let topic = NewTopic {
        partitions: options.partitions,
        replication_factor,
        assignments: assignments(options)?.unwrap_or_default(),
        configs,
        ..NewTopic::new(&name)
    };
    for (name, result) in admin.create_topics(vec![topic]).await? {
        match result {
            Ok(_) => output::line(&format!("Created topic {name}.")),
            Err(error)
                if options.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) => {
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Neither a key nor a value may be empty.
fn configs(given: &[String]) -> Result<BTreeMap<String, String>, TopicsFailure> {
    let entry = |text: &String| {
        let (key, value) = text.split_once('=')?;
        let (key, value) = (key.trim(), value.trim());
        (!key.is_empty() && !value.is_empty()).then(|| (key.to_owned(), value.to_owned()))
    };
    let entries = given.iter().map(entry).collect::<Option<_>>();
    entries.ok_or(TopicsFailure::Config)
}

fn assignments(options: &Options) -> Result<Option<Assignment>, BadAssignment> {
    let given = options.replica_assignment.as_deref();
    given.map(assignment::parse).transpose()
}

async fn alter(admin: &Admin, options: &Options, topics: Topics) -> Result<(), TopicsFailure> {
    let assignments = assignments(options)?.unwrap_or_default();
    let growing = topics.into_values().map(|topic| NewPartitions {
        topic: topic.name.to_string(),
        total: options.partitions.unwrap_or_default(),
        // The option lists all partitions, but applies only to the new ones.
        assignments: assignments
            .iter()
            .skip(topic.partitions.len())
            .cloned()
            .collect(),
    });
    let growing: Vec<_> = growing.collect();
    if growing.is_empty() {
        return Ok(());
    }
    first_failure(admin.create_partitions(growing).await?)
}

async fn delete(admin: &Admin, topics: &Topics) -> Result<(), TopicsFailure> {
    let names: Vec<String> = topics.keys().map(ToString::to_string).collect();
    if names.is_empty() {
        return Ok(());
    }
    first_failure(admin.delete_topics(&names).await?)
}

fn first_failure(results: Vec<(String, Result<(), Error>)>) -> Result<(), TopicsFailure> {
    for (_, result) in results {
        result?;
    }
    Ok(())
}

type Topics = BTreeMap<Arc<str>, Topic>;

/// The selected topics. A topic that is given by name or id must exist, except with `--if-exists`
/// or `--list`.
async fn selected(admin: &Admin, options: &Options) -> Result<Topics, TopicsFailure> {
    let parse = if options.delete || options.alter {
        TopicFilter::parse_exactly
    } else {
        TopicFilter::parse
    };
    let filter = options.topic.as_deref().map(parse).transpose()?;
    let all = admin.list_topics().await?;
    let mut topics = all.clone();
    topics.retain(|_, topic| !(options.exclude_internal && topic.internal));
    let is_optional = options.list || options.if_exists;
    // As in Kafka's tool, an id takes precedence over a name.
    if let Some(id) = options.topic_id.as_ref().filter(|_| options.describe) {
        topics.retain(|_, topic| uuid_text(topic.id) == *id);
        if topics.is_empty() && !is_optional {
            return Err(TopicsFailure::NoSuchTopicId(id.clone()));
        }
    } else if let (Some(filter), Some(name)) = (filter, &options.topic) {
        // Groups and transactions need the internal topics, so no pattern deletes one.
        let is_named = |topic: &str| name.split([',', '|']).any(|it| it.trim() == topic);
        topics.retain(|it, topic| {
            filter.matches(it) && (!options.delete || !topic.internal || is_named(it))
        });
        if topics.is_empty() && !is_optional {
            let meant = suggest::nearest(name, all.keys().map(AsRef::as_ref));
            return Err(TopicsFailure::NoSuchTopic {
                name: name.clone(),
                meant: meant.map(str::to_owned),
            });
        }
    }
    Ok(topics)
}
