//! Provides AWS credentials for signing requests to services other than S3. They come from the same
//! sources as those for the bucket: a file of static keys, or an IAM role.

use object_store::aws::AwsCredentialProvider;

use super::{client, describe, keys::Keys, read_keys};
use crate::settings::{Credentials, SettingError, StoreSettings};

/// The keys that sign a request. They are secrets.
#[derive(Clone)]
pub struct AwsKeys {
    /// The access key id.
    pub id: String,
    /// The secret access key.
    pub secret: String,
    /// The session token of temporary keys.
    pub token: Option<String>,
}

/// A source of AWS credentials.
#[derive(Debug)]
pub struct AwsIdentity {
    settings: StoreSettings,
    /// `None` for keys in a file.
    provider: Option<AwsCredentialProvider>,
}

impl AwsIdentity {
    /// Checks the credentials of `settings`. Reads files, and sends no request.
    pub fn open(settings: StoreSettings) -> Result<Self, SettingError> {
        read_keys(&settings)?;
        let mut provider = None;
        if !matches!(settings.credentials, Credentials::File(_)) {
            let built = client::s3(&settings, None, client::connector(&settings)?);
            let refused = |error| {
                SettingError::new("tier.credentials", describe(&error), "check the identity")
            };
            provider = Some(built.map_err(refused)?.credentials().clone());
        }
        Ok(Self { settings, provider })
    }

    /// The current keys. A file is read again, and temporary keys are renewed before they expire.
    pub async fn keys(&self) -> Result<AwsKeys, String> {
        if let Some(provider) = &self.provider {
            let found = provider
                .get_credential()
                .await
                .map_err(|it| describe(&it))?;
            let id = found.key_id.clone();
            let secret = found.secret_key.clone();
            return Ok(AwsKeys {
                id,
                secret,
                token: found.token.clone(),
            });
        }
        match read_keys(&self.settings).map_err(|it| it.what)? {
            Some(Keys::Aws { id, secret, token }) => Ok(AwsKeys { id, secret, token }),
            _ => Err("the credentials are not for AWS".to_owned()),
        }
    }
}
