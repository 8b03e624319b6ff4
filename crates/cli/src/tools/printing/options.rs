//! The limits, client properties and formats of a console consumer's command line.

use std::time::Duration;

use super::{
    Printer,
    deserializer::Deserializer,
    formatter::{DEFAULT_FORMATTERS, Formatter},
    schemas::SchemaProperties,
};
use crate::{
    client_settings::ClientSettings,
    key_value::key_value,
    output,
    properties_file::{self, PropertiesFile},
};

/// The options that all console consumers have.
#[derive(Debug, clap::Args)]
pub(crate) struct PrintOptions {
    /// Exit after this number of records.
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    max_messages: Option<i64>,
    /// Exit if no record arrives within this time.
    #[arg(long, value_name = "MS", allow_negative_numbers = true)]
    timeout_ms: Option<i64>,
    /// A consumer property, as key=value; may be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    command_property: Vec<(String, String)>,
    /// The old name of --command-property.
    #[arg(long, hide = true, value_parser = key_value, conflicts_with = "command_property")]
    consumer_property: Vec<(String, String)>,
    /// The formatter: Kafka's DefaultMessageFormatter, NoOpMessageFormatter, which prints nothing,
    /// or Confluent's formatter for Avro, Protobuf or JSON Schema.
    #[arg(long, value_name = "CLASS", default_value = DEFAULT_FORMATTERS[0])]
    #[arg(value_parser = Formatter::find, hide_default_value = true)]
    formatter: Formatter,
    /// A formatter property: print.timestamp, print.partition, print.offset, print.epoch,
    /// print.delivery, print.headers, print.key, print.value =true|false; key.separator,
    /// line.separator, headers.separator, null.literal =TEXT; key.deserializer, value.deserializer,
    /// headers.deserializer =CLASS; schema.registry.url=URL, which prints Avro, Protobuf and JSON
    /// Schema as JSON; basic.auth.user.info=USER:PASSWORD; print.schema.ids=true; may be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    formatter_property: Vec<(String, String)>,
    /// The old name of --formatter-property.
    #[arg(long, hide = true, value_parser = key_value, conflicts_with = "formatter_property")]
    property: Vec<(String, String)>,
    /// A file of formatter properties; --formatter-property overrides it.
    #[arg(long, value_name = "FILE", value_parser = properties_file::read)]
    formatter_config: Option<PropertiesFile>,
    /// The deserializer for keys: StringDeserializer, LongDeserializer and so on, from
    /// org.apache.kafka.common.serialization.
    #[arg(long, value_name = "CLASS", value_parser = Deserializer::find)]
    key_deserializer: Option<Deserializer>,
    /// The deserializer for values; see --key-deserializer.
    #[arg(long, value_name = "CLASS", value_parser = Deserializer::find)]
    value_deserializer: Option<Deserializer>,
}

impl PrintOptions {
    pub(crate) fn warn_of_old_names(&self) {
        let old = [
            (
                !self.consumer_property.is_empty(),
                "--consumer-property",
                "--command-property",
            ),
            (
                !self.property.is_empty(),
                "--property",
                "--formatter-property",
            ),
        ];
        for (_, old, new) in old.into_iter().filter(|(is_used, ..)| *is_used) {
            output::error(&format!(
                "Option {old} is deprecated and will be removed in a future version. Use {new} \
             instead."
            ));
        }
    }

    /// Adds the properties of the command line to `settings`.
    pub(crate) fn apply_to(&self, settings: ClientSettings) -> ClientSettings {
        let given = self.command_property.iter().chain(&self.consumer_property);
        given.fold(settings, |all, (key, value)| all.with(key, value))
    }

    pub(crate) fn printer(self, skips_errors: bool) -> Result<Printer, String> {
        // As in Kafka's tools, a negative value means no limit.
        let unless_negative = |limit: Option<i64>| limit.and_then(|it| u64::try_from(it).ok());
        let records_max = unless_negative(self.max_messages);
        let patience = unless_negative(self.timeout_ms).map(Duration::from_millis);
        let mut schemas = SchemaProperties::default();
        let formatter = self.formatter(&mut schemas)?;
        Ok(Printer {
            records_max,
            patience,
            schemas: schemas.open(&formatter)?,
            formatter,
            skips_errors,
            count: 0,
        })
    }

    fn formatter(self, schemas: &mut SchemaProperties) -> Result<Formatter, String> {
        let mut formatter = self.formatter;
        let file = self.formatter_config.unwrap_or_default();
        let given = self.formatter_property.into_iter().chain(self.property);
        for (key, value) in file.pairs().chain(given) {
            match formatter.set(&key, &value) {
                Some(set) => set?,
                None if schemas.set(&key, &value) => {}
                None => output::error(&format!("Warning: the formatter has no property {key}")),
            }
        }
        formatter.deserialize_with(self.key_deserializer, self.value_deserializer);
        Ok(formatter)
    }
}
