//! The configuration of a transactional producer.

use std::time::Duration;

use crate::{
    producer::config::{Acks, ProducerConfig},
    properties::{ConfigError, Properties},
};

/// The default of `transaction.timeout.ms`.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Configuration of a transactional producer. The names and the defaults are Kafka's.
#[derive(Debug, Clone, PartialEq)]
pub struct TransactionalConfig {
    /// `transactional.id`. A new producer with the same id fences the previous one.
    pub transactional_id: String,
    /// `transaction.timeout.ms`: the coordinator aborts a transaction that is open for longer.
    pub timeout: Duration,
    /// All other settings. Transactions always use `acks=all` and idempotence, whatever is set
    /// here.
    pub producer: ProducerConfig,
}

impl TransactionalConfig {
    /// The defaults, for that transactional id.
    pub fn new(transactional_id: impl Into<String>, producer: ProducerConfig) -> Self {
        Self {
            transactional_id: transactional_id.into(),
            timeout: TIMEOUT,
            producer,
        }
    }

    /// Reads Kafka's configuration keys. Unknown keys and conflicting keys are errors.
    pub fn from_properties(mut properties: Properties) -> Result<Self, ConfigError> {
        let transactional_id = properties.take_text("transactional.id", "");
        let timeout = properties.take_ms("transaction.timeout.ms", TIMEOUT);
        if transactional_id.is_empty() {
            properties.add_problem("transactional.id is needed for transactions".to_owned());
        }
        if !properties.has("enable.idempotence") {
            // Set it explicitly, so that conflicting settings are reported.
            properties = properties.with("enable.idempotence", "true");
        }
        let producer = ProducerConfig::from_properties(properties)?;
        if !producer.idempotence {
            let problem = "transactional.id needs enable.idempotence=true";
            return Err(ConfigError(vec![problem.to_owned()]));
        }
        Ok(Self {
            transactional_id,
            timeout,
            producer,
        })
    }

    /// The producer configuration, with the settings that transactions require.
    pub(super) fn into_producer(self) -> ProducerConfig {
        ProducerConfig {
            acks: Acks::All,
            idempotence: true,
            ..self.producer
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(properties: &[(&str, &str)]) -> Result<TransactionalConfig, ConfigError> {
        TransactionalConfig::from_properties(properties.iter().copied().collect())
    }

    #[test]
    fn kafkas_keys_are_read_and_contradictions_told() {
        let id = ("transactional.id", "t");
        let config = read(&[id, ("transaction.timeout.ms", "5000"), ("linger.ms", "0")]);
        let config = config.map(|it| (it.transactional_id, it.timeout, it.producer.idempotence));
        assert_eq!(config, Ok(("t".to_owned(), Duration::from_secs(5), true)));
        for refused in [
            &[][..],
            &[id, ("acks", "1")],
            &[id, ("enable.idempotence", "false")],
            &[id, ("transaction.timeout", "1")],
        ] {
            assert!(read(refused).is_err(), "{refused:?}");
        }
    }
}
