//! Decrypts a private key in the format of PKCS#8.
//!
//! OpenSSL encrypts with PBES2 by default. Kafka's documentation uses PBE-SHA1-3DES, a scheme of
//! PKCS#12 (RFC 7292, appendix C).

use cbc::cipher::{BlockModeDecrypt, KeyIvInit, block_padding::Pkcs7};
use des::TdesEde3;
use pkcs8::{EncryptedPrivateKeyInfoRef, PrivateKeyInfoRef, der::Decode};
use pkcs12::{
    PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC as PBE_SHA1_3DES,
    kdf::{Pkcs12KeyType, derive_key_utf8},
    pbe_params::{EncryptedPrivateKeyInfo, Pkcs12PbeParams},
};
use sha1::Sha1;

/// Java refuses more, too. A corrupt count must not keep the start busy for hours.
const ITERATIONS_MAX: i32 = 5_000_000;

/// Why a key stays encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Locked {
    Password,
    /// The scheme is not supported, or its description is corrupt.
    Scheme,
}

/// The key in the plain form of PKCS#8.
pub(super) fn decrypt(der: &[u8], password: &str) -> Result<Vec<u8>, Locked> {
    let info = EncryptedPrivateKeyInfo::from_der(der).map_err(|_| Locked::Scheme)?;
    let key = if info.encryption_algorithm.oid == PBE_SHA1_3DES {
        with_sha1_and_3des(&info, password)?
    } else {
        let info = EncryptedPrivateKeyInfoRef::try_from(der).map_err(|_| Locked::Scheme)?;
        if info.encryption_algorithm.pbes2().is_none() {
            return Err(Locked::Scheme);
        }
        let key = info.decrypt(password).map_err(|_| Locked::Password)?;
        key.as_bytes().to_vec()
    };
    // One wrong password in 256 gives a valid padding.
    if PrivateKeyInfoRef::try_from(key.as_slice()).is_err() {
        return Err(Locked::Password);
    }
    Ok(key)
}

fn with_sha1_and_3des(info: &EncryptedPrivateKeyInfo, password: &str) -> Result<Vec<u8>, Locked> {
    let parameters = info.encryption_algorithm.parameters.as_ref();
    let Pkcs12PbeParams { salt, iterations } = parameters
        .and_then(|any| any.decode_as::<Pkcs12PbeParams>().ok())
        .filter(|found| (1..=ITERATIONS_MAX).contains(&found.iterations))
        .ok_or(Locked::Scheme)?;
    let derive = |purpose, len| {
        derive_key_utf8::<Sha1>(password, salt.as_bytes(), purpose, iterations, len)
            .map_err(|_| Locked::Password)
    };
    let key = derive(Pkcs12KeyType::EncryptionKey, 24)?;
    let initial_vector = derive(Pkcs12KeyType::Iv, 8)?;
    cbc::Decryptor::<TdesEde3>::new_from_slices(&key, &initial_vector)
        .expect("the lengths are those of 3DES")
        .decrypt_padded_vec::<Pkcs7>(info.encrypted_data.as_bytes())
        .map_err(|_| Locked::Password)
}
