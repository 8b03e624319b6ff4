//! The configs of a topic or a broker, as `kafka-configs.sh --describe --all` lists them.

use odradek_client::admin::configs::{ConfigResource, ConfigSource, ConfigValue};
use odradek_protocol::acl::{Operation, ResourceType};

use super::listing::Listing;
use crate::{
    kafka::configs,
    show::{
        Link, Tone,
        table::{Cell, Table},
        units,
        view::{Block, View},
    },
    visit::Visit,
    web::problem::Problem,
};

pub(super) async fn of_topic(visit: &Visit<'_>, topic: &str) -> Result<Table, Problem> {
    visit.require(Operation::DescribeConfigs, ResourceType::Topic, topic)?;
    let configs = sorted(visit, ConfigResource::Topic(topic.to_owned())).await?;
    let rows = configs.iter().map(|it| {
        let params = [
            ("topic", topic),
            ("key", &it.name),
            ("value", it.value.as_deref().unwrap_or("")),
        ];
        row(
            it,
            Cell::links(visit.link("Edit", "/topic/config", &params)),
        )
    });
    Ok(Table::new("Configuration", &["Key", "Value", "Source", "Actions"]).rows(rows))
}

pub(super) async fn of_broker(visit: &Visit<'_>) -> Result<View, Problem> {
    let id = visit.params.required_number("broker")?;
    let listing = Listing::new(visit, "page")?;
    match visit
        .admin
        .describe_cluster_with_fenced()
        .await?
        .brokers
        .get(&id)
    {
        None => return Err(Problem::not_found(format!("There is no broker {id}."))),
        Some(it) if it.is_fenced => {
            return Err(Problem::unavailable(format!("Broker {id} is down.")));
        }
        Some(_) => {}
    }
    let mut configs = sorted(visit, ConfigResource::Broker(id)).await?;
    configs.retain(|it| listing.matches(&it.name));
    let mut table = Table::new(
        units::plural(configs.len(), "config"),
        &["Key", "Value", "Source", "Update mode"],
    );
    let rows = listing.page(&mut table, &configs).iter().map(|it| {
        row(
            it,
            Cell::text(if it.read_only { "read-only" } else { "dynamic" }),
        )
    });
    Ok(View {
        parent: Some(Link::new("Brokers", "/brokers")),
        filter: Some(
            listing
                .filter("Key contains")
                .hidden("broker", id.to_string()),
        ),
        blocks: vec![Block::Table(table.rows(rows))],
        ..View::new(format!("Configs of broker {id}"))
    })
}

/// The overrides come first, and the defaults last.
async fn sorted(visit: &Visit<'_>, resource: ConfigResource) -> Result<Vec<ConfigValue>, Problem> {
    let mut configs = configs(&visit.admin, resource).await?;
    configs.sort_by_cached_key(|it| {
        (
            it.source != ConfigSource::Topic,
            it.source == ConfigSource::Default,
            it.name.clone(),
        )
    });
    Ok(configs)
}

fn row(config: &ConfigValue, last: Cell) -> Vec<Cell> {
    let value = if config.sensitive {
        Cell::badge(Tone::Neutral, "sensitive")
    } else {
        Cell::optional(config.value.as_ref()).notes(with_unit(config))
    };
    let source = config
        .source
        .name()
        .trim_end_matches("_CONFIG")
        .to_lowercase()
        .replace('_', " ");
    let source = match config.source {
        ConfigSource::Default => Cell::text(source),
        _ => Cell::badge(Tone::Neutral, source),
    };
    vec![Cell::text(&config.name), value, source, last]
}

/// "7 d" for `retention.ms=604800000`.
fn with_unit(config: &ConfigValue) -> Option<String> {
    let number: i64 = config
        .value
        .as_ref()?
        .parse()
        .ok()
        .filter(|it| (1000..i64::MAX).contains(it))?;
    match config.name.rsplit('.').next()? {
        "ms" => Some(units::duration(number as f64)),
        "bytes" => Some(units::bytes(number as f64)),
        _ => None,
    }
}
