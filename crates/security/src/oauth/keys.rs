//! The public keys of an identity provider: a JSON Web Key Set (RFC 7517).
//!
//! **Invariant:** the type of a key limits its algorithms. No key accepts `none` or a symmetric
//! algorithm, so nobody can use a public key as the secret of an HMAC.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;

/// A supported signature algorithm (RFC 7518, RFC 8037).
#[derive(Debug, Clone, Copy)]
pub(super) enum Algorithm {
    Rsa(&'static signature::RsaParameters),
    /// An elliptic curve algorithm, with the name of its curve.
    Curve(&'static str, &'static dyn VerificationAlgorithm),
}

/// The keys that may sign tokens. The default has none.
#[derive(Debug, Default)]
pub struct KeySet(Vec<Key>);

#[derive(Debug)]
pub(super) struct Key {
    id: Option<String>,
    /// The only algorithm for this key, if the provider names one.
    algorithm: Option<String>,
    material: Material,
}

#[derive(Debug)]
enum Material {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    Curve { name: String, point: Vec<u8> },
}

/// A key as it appears in the JSON document.
#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonKey {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    r#use: Option<String>,
    crv: String,
    n: String,
    e: String,
    x: String,
    y: String,
}

/// The document is not JSON, or has no list of keys.
#[derive(Debug, thiserror::Error)]
#[error("the document is not a JSON Web Key Set: {0}")]
pub struct KeySetError(serde_json::Error);

impl Algorithm {
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => Self::Curve("P-256", &signature::ECDSA_P256_SHA256_FIXED),
            "ES384" => Self::Curve("P-384", &signature::ECDSA_P384_SHA384_FIXED),
            "EdDSA" => Self::Curve("Ed25519", &signature::ED25519),
            _ => return None,
        })
    }
}

impl KeySet {
    /// Reads a document. Keys of other types and keys for encryption are left out (section 5).
    pub fn parse(document: &[u8]) -> Result<Self, KeySetError> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<serde_json::Value>,
        }
        let document: Document = serde_json::from_slice(document).map_err(KeySetError)?;
        let read = |mut key: serde_json::Value| {
            key.as_object_mut()?.retain(|_, it| !it.is_null());
            Key::read(serde_json::from_value(key).ok()?)
        };
        Ok(Self(document.keys.into_iter().filter_map(read).collect()))
    }

    /// The number of keys that can verify a token.
    pub const fn count(&self) -> usize {
        self.0.len()
    }

    /// The keys with this id. A token without a key id may have been signed by any key.
    pub(super) fn with_id(&self, id: Option<&str>) -> impl Iterator<Item = &Key> {
        let keys = self.0.iter();
        keys.filter(move |key| id.is_none() || key.id.as_deref() == id)
    }
}

impl Key {
    fn read(key: JsonKey) -> Option<Self> {
        /// Marks a point that has both coordinates (SEC 1, section 2.3.3).
        const UNCOMPRESSED: u8 = 4;
        if key.r#use.is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        // Kafka also reads standard Base64.
        let bytes = |text: &str| {
            let text = text.replace('+', "-").replace('/', "_");
            URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
        };
        // Providers written in Java often prepend a zero byte as a sign.
        let number = |text: &str| -> Option<Vec<u8>> {
            Some(bytes(text)?.into_iter().skip_while(|it| *it == 0).collect())
        };
        let material = match key.kty.as_str() {
            "RSA" => Material::Rsa(RsaPublicKeyComponents {
                n: number(&key.n)?,
                e: number(&key.e)?,
            }),
            "EC" => Material::Curve {
                name: key.crv,
                point: [vec![UNCOMPRESSED], bytes(&key.x)?, bytes(&key.y)?].concat(),
            },
            "OKP" => Material::Curve {
                name: key.crv,
                point: bytes(&key.x)?,
            },
            _ => return None,
        };
        Some(Self {
            id: key.kid,
            algorithm: key.alg,
            material,
        })
    }

    /// Whether this key has signed `text` with the algorithm of that name.
    pub(super) fn has_signed(&self, algorithm: &str, text: &[u8], signature: &[u8]) -> bool {
        if self.algorithm.as_ref().is_some_and(|own| own != algorithm) {
            return false;
        }
        match (&self.material, Algorithm::named(algorithm)) {
            (Material::Rsa(key), Some(Algorithm::Rsa(parameters))) => {
                key.verify(parameters, text, signature).is_ok()
            }
            (Material::Curve { name, point }, Some(Algorithm::Curve(curve, algorithm))) => {
                let key = UnparsedPublicKey::new(algorithm, point);
                name == curve && key.verify(text, signature).is_ok()
            }
            _ => false,
        }
    }
}
