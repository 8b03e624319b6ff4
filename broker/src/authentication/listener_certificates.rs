//! The certificates of a listener, and its rules for the certificates of clients.

use std::sync::Arc;

use odradek_config::security::ListenerTls;
use odradek_security::{
    mapping_rules::MappingRules,
    tls::{
        crl::{CrlFile, SetupError},
        server::ServerTls,
    },
};

use super::certificates::Renewed;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct ListenerCertificates {
    pub(crate) own: Arc<Renewed<ServerTls>>,
    pub(crate) crls: Option<Arc<CrlFile>>,
    pub(crate) mapping_rules: MappingRules,
    pub(crate) accepts_plaintext: bool,
}

impl ListenerCertificates {
    /// Reads the files. `old_crls` are those that the listener uses now. Blocks.
    pub(crate) fn open(
        config: ListenerTls,
        old_crls: Option<&CrlFile>,
    ) -> Result<Self, SetupError> {
        let ListenerTls {
            settings,
            client_auth,
            crl_file,
            mapping_rules,
            accepts_plaintext,
        } = config;
        let crls = crl_file
            .map(|path| CrlFile::open(&path, &settings, old_crls))
            .transpose()?;
        let own = match crls.clone() {
            Some(crls) => Renewed::open(settings, move |it| crls.server(it, client_auth))?,
            None => Renewed::open(settings, move |settings| settings.server(client_auth))?,
        };
        Ok(Self {
            own: Arc::new(own),
            crls,
            mapping_rules,
            accepts_plaintext,
        })
    }
}
