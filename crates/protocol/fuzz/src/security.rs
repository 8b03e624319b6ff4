//! Checks of logins, tokens, keystores and mapping rules: no input causes a panic, or logs in an
//! unknown user.
//!
//! Each check returns `Some` if its input was accepted to the end. The integration test
//! `fuzz_seeds` demands this of every seed.

use std::{env, fs, process, sync::LazyLock};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use bytes::Bytes;
use odradek_protocol::{
    Decoder, Message, RequestHeader,
    frame::frame_len,
    messages::{sasl_authenticate::SaslAuthenticateRequest, sasl_handshake::SaslHandshakeRequest},
};
use odradek_security::{
    distinguished_name,
    exchange::{Accounts, Exchange, ExchangeStep},
    mapping_rules::MappingRules,
    mechanism::Mechanism,
    oauth::{
        keys::KeySet,
        token::{Claims, TokenError, TokenRules},
    },
    scram::{Credential, Hash, ITERATIONS_MIN, client::Introduction},
    secret::Secret,
    tls::stores::Store,
};
use ring::signature::{Ed25519KeyPair, KeyPair as _};

const USER: &str = "alice";
const PASSWORD: &str = "secret";
const NOW_MS: i64 = 1_000_000;

/// The only user, and the identity provider.
struct Known {
    password: Secret,
    credentials: [(Hash, Credential); 2],
    signer: Ed25519KeyPair,
    keys: KeySet,
    rules: TokenRules,
}

static KNOWN: LazyLock<Known> = LazyLock::new(|| {
    let signer = Ed25519KeyPair::from_seed_unchecked(&[1; 32]).expect("any 32 bytes are a key");
    let x = BASE64.encode(signer.public_key());
    let keys = format!(r#"{{"keys":[{{"kty":"OKP","crv":"Ed25519","x":"{x}"}}]}}"#);
    Known {
        password: PASSWORD.into(),
        credentials: [Hash::Sha256, Hash::Sha512].map(|hash| {
            let salted = hash.salted_password(PASSWORD, b"salt", ITERATIONS_MIN);
            (
                hash,
                Credential::new(hash, &salted, b"salt", ITERATIONS_MIN),
            )
        }),
        signer,
        keys: KeySet::parse(keys.as_bytes()).expect("the text above is a key set"),
        rules: TokenRules {
            issuer: "provider".to_owned(),
            audiences: vec!["kafka".to_owned()],
            subject_claim: "sub".to_owned(),
            groups_claim: Some("realm.groups".to_owned()),
            clock_skew_ms: 30_000,
        },
    }
});

impl Accounts for Known {
    fn password(&self, user: &str) -> Option<&Secret> {
        (user == USER).then_some(&self.password)
    }

    fn credential(&self, hash: Hash, user: &str) -> Option<Credential> {
        let (_, credential) = self.credentials.iter().find(|it| it.0 == hash)?;
        (user == USER).then(|| credential.clone())
    }

    fn decoy_key(&self) -> &[u8] {
        b"decoy"
    }

    fn verify(&self, token: &str) -> Result<Claims, TokenError> {
        self.rules.verify(token, &self.keys, NOW_MS)
    }
}

/// The frames of a login: SaslHandshake, then SaslAuthenticate requests. If the handshake has
/// version 0, raw SASL messages follow instead.
pub fn sasl_frames(mut data: &[u8]) -> Option<()> {
    let mut frames = std::iter::from_fn(|| {
        let (prefix, rest) = data.split_first_chunk()?;
        let (frame, rest) = rest.split_at_checked(frame_len(*prefix, 512 * 1024).ok()?)?;
        data = rest;
        Some(Bytes::copy_from_slice(frame))
    });
    let (version, handshake) = request::<SaslHandshakeRequest>(&frames.next()?)?;
    let messages = frames.map_while(|frame| match version {
        0 => Some(frame),
        _ => Some(request::<SaslAuthenticateRequest>(&frame)?.1.auth_bytes),
    });
    log_in(handshake.mechanism.parse().ok()?, messages)
}

fn request<M: Message>(frame: &Bytes) -> Option<(i16, M)> {
    let mut decoder = Decoder::new(frame);
    let version = RequestHeader::decode(&mut decoder).ok()?.api_version;
    Some((version, <M as Message>::decode(&mut decoder, version).ok()?))
}

fn log_in(mechanism: Mechanism, messages: impl Iterator<Item: AsRef<[u8]>>) -> Option<()> {
    let mut exchange = Exchange::new(mechanism);
    for (number, message) in messages.enumerate() {
        assert!(number < 2, "an exchange has two messages at most");
        match exchange
            .advance(message.as_ref(), "server", &*KNOWN)
            .ok()?
            .0
        {
            ExchangeStep::Continue(next) => exchange = next,
            ExchangeStep::Done { user, .. } => {
                assert_eq!(user, USER);
                return Some(());
            }
        }
    }
    None
}

/// Two lines with SCRAM messages, either from a client or from a broker.
pub fn scram(data: &[u8]) -> Option<()> {
    let mut lines = data.split(|byte| *byte == b'\n');
    if !data.starts_with(b"r=") {
        return log_in(Mechanism::Scram(Hash::Sha256), lines);
    }
    let first = lines.next()?;
    // More iterations take time, and reach no other code.
    let text = String::from_utf8_lossy(first);
    let mut counts = text
        .split(',')
        .filter_map(|it| it.strip_prefix("i=")?.parse::<u32>().ok());
    if counts.any(|count| ITERATIONS_MIN < count) {
        return None;
    }
    let (client, _) = Introduction::new(Hash::Sha256, USER, PASSWORD.into(), "client".to_owned());
    client.prove(first).ok()?.0.verify(lines.next()?).ok()
}

/// Two lines: a key set and a token; or a header and claims, which this check signs. Without a good
/// signature the fuzzer would never reach the claims.
pub fn jwt(data: &[u8]) -> Option<()> {
    let (first, second) = str::from_utf8(data).ok()?.split_once('\n')?;
    if let Ok(keys) = KeySet::parse(first.as_bytes()) {
        return KNOWN
            .rules
            .verify(second.trim_end(), &keys, NOW_MS)
            .ok()
            .map(drop);
    }
    let signed = format!("{}.{}", BASE64.encode(first), BASE64.encode(second));
    assert!(KNOWN.verify(&format!("{signed}.")).is_err(), "no signature");
    let signature = BASE64.encode(KNOWN.signer.sign(signed.as_bytes()));
    let claims = KNOWN.verify(&format!("{signed}.{signature}")).ok()?;
    assert!(NOW_MS - KNOWN.rules.clock_skew_ms < claims.expires_at_ms);
    Some(())
}

/// Reads a file as a truststore and as a keystore. Most seeds have no MAC, because every mutation
/// would break it.
pub fn pkcs12(data: &[u8]) -> Option<()> {
    /// The object identifier of scrypt, with which a file may ask for 1 GiB.
    const SCRYPT: &[u8] = b"\x2b\x06\x01\x04\x01\xda\x47\x04\x0b";
    // A DER integer of three bytes may be a million iterations. The library refuses more.
    let is_slow = data.windows(3).any(|it| matches!(it, [2, 3, 0..=15]));
    if is_slow || data.windows(SCRYPT.len()).any(|it| it == SCRYPT) {
        return None;
    }
    let path = env::temp_dir().join(format!("odradek-fuzz-{}.p12", process::id()));
    fs::write(&path, data).expect("the temporary folder can be written");
    let store = Store::File {
        path: path.clone(),
        password: Some(PASSWORD.into()),
    };
    let trusted = store.trusted();
    let identity = store.identity(None);
    fs::remove_file(path).expect("the file was just written");
    for certificate in trusted.ok()? {
        distinguished_name::subject(&certificate).ok()?;
        distinguished_name::expiry(&certificate).ok()?;
    }
    assert!(!identity.ok()?.chain.is_empty());
    Some(())
}

/// Two lines: `ssl.principal.mapping.rules`, and a subject.
pub fn mapping_rules(data: &[u8]) -> Option<()> {
    // Long patterns and counted repetitions only keep the compiler of `regex` busy.
    if 256 < data.len() || data.windows(2).any(|it| matches!(it, [b'{', b'0'..=b'9'])) {
        return None;
    }
    let (rules, subject) = str::from_utf8(data).ok()?.split_once('\n')?;
    rules
        .parse::<MappingRules>()
        .ok()?
        .apply(subject.trim_end())
        .map(drop)
}
