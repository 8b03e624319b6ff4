//! Reads JKS, the keystore format that `keytool` wrote by default up to Java 8.
//!
//! A file has a magic number, a version, a list of entries and a SHA-1 checksum. Numbers are
//! big-endian. OpenJDK defines the format in `JavaKeyStore` and `KeyProtector`.

use pkcs8::der::{Decode, Reader, SliceReader, asn1::AnyRef};
use sha1::{Digest, Sha1};
use subtle::ConstantTimeEq;

/// The first bytes of a JKS file.
pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

/// The checksum covers the password, these words and the file.
const CHECKSUM_WORDS: &[u8] = b"Mighty Aphrodite";

const SHA1_BYTES: usize = 20;
const PRIVATE_KEY_TAG: u32 = 1;
const TRUSTED_CERTIFICATE_TAG: u32 = 2;

/// The entries of a file, in their order.
#[derive(Debug)]
pub(super) struct JavaKeystore(Vec<Entry>);

#[derive(Debug)]
enum Entry {
    PrivateKey(KeyEntry),
    TrustedCertificate(Vec<u8>),
}

/// A private key that is still encrypted, and its certificates.
#[derive(Debug)]
pub(super) struct KeyEntry {
    /// An `EncryptedPrivateKeyInfo` of PKCS#8.
    encrypted: Vec<u8>,
    chain: Vec<Vec<u8>>,
}

impl JavaKeystore {
    /// `None` if the file is corrupt or the password is wrong. Without a password the checksum is
    /// not compared, as in Java: many truststores are configured without one.
    pub(super) fn open(bytes: &[u8], password: Option<&str>) -> Option<Self> {
        let (content, checksum) = bytes.split_last_chunk::<SHA1_BYTES>()?;
        if let Some(password) = password {
            let expected = sha1(&[&utf16(password), CHECKSUM_WORDS, content]);
            if !bool::from(expected.ct_eq(checksum)) {
                return None;
            }
        }
        let mut input = Input(content.strip_prefix(&MAGIC)?);
        let version = input.u32().filter(|it| matches!(it, 1 | 2))?;
        let entries = (0..input.u32()?).map(|_| input.entry(version));
        entries.collect::<Option<_>>().map(Self)
    }

    /// The first private key.
    pub(super) fn key(&self) -> Option<&KeyEntry> {
        self.0.iter().find_map(|entry| match entry {
            Entry::PrivateKey(key) => Some(key),
            Entry::TrustedCertificate(_) => None,
        })
    }

    /// The trusted entries, and the first certificate of each key, as in Java.
    pub(super) fn trusted(&self) -> impl Iterator<Item = Vec<u8>> {
        self.0.iter().filter_map(|entry| match entry {
            Entry::PrivateKey(key) => key.chain().next(),
            Entry::TrustedCertificate(certificate) => Some(certificate.clone()),
        })
    }
}

impl KeyEntry {
    pub(super) fn chain(&self) -> impl Iterator<Item = Vec<u8>> {
        self.chain.iter().cloned()
    }

    /// The key in the format of PKCS#8; `None` if the password is wrong.
    pub(super) fn decrypt(&self, password: &str) -> Option<Vec<u8>> {
        let mut info = SliceReader::new(AnyRef::from_der(&self.encrypted).ok()?.value()).ok()?;
        let _algorithm: AnyRef<'_> = info.decode().ok()?;
        let data: AnyRef<'_> = info.decode().ok()?;
        let (salt, rest) = data.value().split_first_chunk::<SHA1_BYTES>()?;
        let (encrypted, checksum) = rest.split_last_chunk::<SHA1_BYTES>()?;
        let password = utf16(password);
        // Each block of the key stream is the hash of the password and the block before it.
        let blocks = std::iter::successors(Some(*salt), |block| Some(sha1(&[&password, block])));
        let stream = blocks.skip(1).flatten();
        let key: Vec<u8> = encrypted.iter().zip(stream).map(|(a, b)| a ^ b).collect();
        bool::from(sha1(&[&password, &key]).ct_eq(checksum)).then_some(key)
    }
}

/// The unread rest of a file. Each method returns `None` if the file ends too early.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn entry(&mut self, version: u32) -> Option<Entry> {
        let tag = self.u32()?;
        let _alias = self.text()?;
        let _created_ms = self.take(8)?;
        match tag {
            PRIVATE_KEY_TAG => {
                let encrypted = self.bytes()?;
                let chain = (0..self.u32()?).map(|_| self.certificate(version));
                let chain = chain.collect::<Option<_>>()?;
                Some(Entry::PrivateKey(KeyEntry { encrypted, chain }))
            }
            TRUSTED_CERTIFICATE_TAG => self.certificate(version).map(Entry::TrustedCertificate),
            _ => None,
        }
    }

    fn certificate(&mut self, version: u32) -> Option<Vec<u8>> {
        if version == 2 {
            let _certificate_type = self.text()?;
        }
        self.bytes()
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let len = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(len.into())
    }

    fn bytes(&mut self) -> Option<Vec<u8>> {
        let len = self.u32()?.try_into().ok()?;
        self.take(len).map(<[u8]>::to_vec)
    }

    fn u32(&mut self) -> Option<u32> {
        self.take(4)?.try_into().ok().map(u32::from_be_bytes)
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.0.split_off(..len)
    }
}

fn sha1(parts: &[&[u8]]) -> [u8; SHA1_BYTES] {
    let hasher = parts.iter().fold(Sha1::new(), Digest::chain_update);
    hasher.finalize().into()
}

/// A password as Java holds it.
fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYSTORE: &[u8] = include_bytes!("test_data/keystore.jks");

    #[test]
    fn a_file_that_is_cut_off_is_refused_even_without_a_password() {
        assert!(JavaKeystore::open(KEYSTORE, None).is_some());
        for len in 0..KEYSTORE.len() {
            assert!(JavaKeystore::open(&KEYSTORE[..len], None).is_none());
        }
    }

    #[test]
    fn a_changed_byte_never_gives_another_key() {
        let key = |bytes: &[u8]| JavaKeystore::open(bytes, None)?.key()?.decrypt("keysecret");
        let original = key(KEYSTORE).unwrap();
        for at in 0..KEYSTORE.len() {
            let mut changed = KEYSTORE.to_vec();
            changed[at] ^= 0xff;
            assert!(key(&changed).is_none_or(|it| it == original), "{at}");
        }
    }
}
