//! The options with which the tool itself connects to a mirror's source.

use std::sync::Arc;

use odradek_client::ClientConfig;
use odradek_connection::{Address, Connection, ConnectionOptions};
use odradek_mirror::{SourceError, client_file, iam};
use odradek_protocol::messages::metadata::MetadataRequest;

use super::{CLIENT_ID, MirrorFailure};
use crate::{
    connection::{self, Servers, parse_servers},
    properties_file::{self, PropertiesFile},
};

/// The keys that name the Java classes of AWS.
const JAVA_IAM_KEYS: [&str; 4] = [
    "sasl.client.callback.handler.class",
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.mechanism",
];

/// Where the source is.
#[derive(Debug, clap::Args)]
pub(super) struct SourceOptions {
    /// The source's brokers, separated by commas. The default is bootstrap.servers of the file.
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_servers)]
    source: Option<Servers>,
    /// A client configuration for the source, such as the mirror's NAME.properties.
    #[arg(long, value_name = "FILE", value_parser = properties_file::read)]
    source_config: Option<PropertiesFile>,
}

impl SourceOptions {
    /// A mirror's address serves only without a file: credentials go where the user sends them.
    fn config(&self, of_mirror: Option<&str>) -> Result<ClientConfig, MirrorFailure> {
        let file = self.source_config.as_ref();
        let named = file.map_or(of_mirror, |it| it.get("bootstrap.servers"));
        let servers = match (&self.source, named) {
            (Some(servers), _) => Ok(servers.clone()),
            (None, Some(text)) => parse_servers(text),
            (None, None) => Err(
                "Name the source with --source, or with bootstrap.servers in the \
                                 file of --source-config."
                    .to_owned(),
            ),
        };
        let servers = servers.map_err(MirrorFailure::Stopped)?;
        let mut settings = connection::settings(CLIENT_ID, file, &servers);
        if !self.uses_iam() {
            return settings
                .build(ClientConfig::from_properties)
                .map_err(MirrorFailure::Stopped);
        }
        let list = servers.list();
        let value = |key: &str| {
            if key == "bootstrap.servers" {
                Some(list.as_str())
            } else {
                self.value(key)
            }
        };
        let login = iam::login(value).map_err(MirrorFailure::Stopped)?;
        for key in iam::KEYS.map(|it| it.0).into_iter().chain(JAVA_IAM_KEYS) {
            settings = settings.without(key);
        }
        let protocol = self
            .value("security.protocol")
            .unwrap_or_default()
            .to_ascii_uppercase();
        let Some(transport) = protocol.strip_prefix("SASL_") else {
            return Err(MirrorFailure::Stopped(
                "IAM needs security.protocol=SASL_SSL.".to_owned(),
            ));
        };
        let config = settings
            .with("security.protocol", transport)
            .build(ClientConfig::from_properties);
        let mut config = config.map_err(MirrorFailure::Stopped)?;
        config.security.login = Some(Arc::new(login));
        Ok(config)
    }

    /// Like [`Self::config`], if a server accepts it. The error names the cause, as a broker would.
    pub(super) async fn working_config(
        &self,
        of_mirror: Option<&str>,
    ) -> Result<ClientConfig, MirrorFailure> {
        let config = self.config(of_mirror)?;
        let mut failure = None::<SourceError>;
        let name = self
            .source_config
            .as_ref()
            .map_or("a file for --source-config", |it| &it.name);
        for address in &config.bootstrap_servers {
            match Box::pin(first_request(address, &config, name)).await {
                Ok(()) => return Ok(config),
                Err(error) if failure.as_ref().is_none_or(SourceError::is_outage) => {
                    failure = Some(error);
                }
                Err(_) => {}
            }
        }
        let unused = client_file::unused_keys(|key| self.value(key));
        let lines: Vec<_> = failure
            .map(|it| it.to_string())
            .into_iter()
            .chain(unused)
            .collect();
        Err(MirrorFailure::Stopped(lines.join("\n")))
    }

    pub(super) fn uses_iam(&self) -> bool {
        client_file::uses_iam(|key| self.value(key))
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.source_config.as_ref()?.get(key)
    }
}

async fn first_request(
    address: &Address,
    config: &ClientConfig,
    file: &str,
) -> Result<(), SourceError> {
    let options = ConnectionOptions {
        connect_timeout: config.connect_timeout,
        request_timeout: config.request_timeout,
        security: config.security.clone(),
        ..ConnectionOptions::named(CLIENT_ID)
    };
    let refused = |error| SourceError::Connect {
        error: Arc::new(error),
        config: file.to_owned(),
    };
    let connection = Connection::open(address, &options).await.map_err(refused)?;
    let request = MetadataRequest {
        topics: Some(Vec::new()),
        ..MetadataRequest::default()
    };
    match connection.call(&request).await {
        Ok(_) => Ok(()),
        Err(error) if config.security.login.is_some() => Err(error.into()),
        Err(error) => Err(SourceError::of_first_call(error, file.to_owned())),
    }
}
