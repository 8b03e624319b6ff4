//! Tokens of another implementation, and tokens of attackers.
#![allow(clippy::unwrap_used)]

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use ring::{
    hmac,
    signature::{Ed25519KeyPair, KeyPair as _},
};
use serde_json::{Value, json};

use super::{
    Login,
    keys::KeySet,
    token::{TokenError, TokenRules},
};

/// The time of the tests, in seconds.
const NOW: i64 = 1000;

fn rules() -> TokenRules {
    TokenRules {
        issuer: "provider".to_owned(),
        audiences: vec!["kafka".to_owned()],
        subject_claim: "sub".to_owned(),
        groups_claim: None,
        clock_skew_ms: 30_000,
    }
}

fn verify(token: &str, keys: &Value) -> Result<String, TokenError> {
    let keys = KeySet::parse(keys.to_string().as_bytes()).unwrap();
    Ok(rules().verify(token, &keys, NOW * 1000)?.subject)
}

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn key_set(seed: u8) -> Value {
    let x = BASE64.encode(key(seed).public_key());
    json!({"keys": [
        {"kty": "OKP", "crv": "Ed25519", "x": x, "kid": "good"},
        {"kty": "OKP", "crv": "Ed25519", "x": x, "kid": "for encryption", "use": "enc"},
        {"kty": "OKP", "crv": "Ed25519", "x": x, "kid": "for ES256", "alg": "ES256"},
        {"kty": "oct", "k": x, "kid": "symmetric"},
        {"kty": 7},
    ]})
}

fn claims() -> Value {
    json!({"iss": "provider", "aud": "kafka", "sub": "alice", "exp": NOW + 60})
}

fn token<S: AsRef<[u8]>>(header: &Value, claims: &Value, sign: impl Fn(&[u8]) -> S) -> String {
    let signed = [header, claims]
        .map(|it| BASE64.encode(it.to_string()))
        .join(".");
    format!("{signed}.{}", BASE64.encode(sign(signed.as_bytes())))
}

/// The module `crypto` of Node.js made the keys and the signatures.
#[test]
fn every_algorithm_accepts_a_token_of_another_implementation() {
    let signed: Value = serde_json::from_str(include_str!("signed_by_node.json")).unwrap();
    let tokens = signed["tokens"].as_object().unwrap();
    assert_eq!(tokens.len(), 9);
    for (algorithm, token) in tokens {
        let token = token.as_str().unwrap();
        assert_eq!(
            verify(token, &signed).as_deref(),
            Ok("alice"),
            "{algorithm}"
        );
        let changed = token.replacen('.', ".ICAg", 1);
        assert_eq!(verify(&changed, &signed), Err(TokenError::Signature));
    }
}

#[test]
fn every_claim_is_checked() {
    use TokenError::{Audience, Early, Expired, Issuer, Subject};
    for (claim, value, expected) in [
        ("exp", json!(NOW - 29), None),
        ("exp", json!(1e300), None),
        ("exp", json!(NOW - 30), Some(Expired)),
        ("exp", json!(null), Some(Expired)),
        ("nbf", json!(NOW + 30), None),
        ("nbf", json!(NOW + 31), Some(Early)),
        ("nbf", json!("soon"), Some(Early)),
        ("iss", json!("provider.evil"), Some(Issuer)),
        ("iss", json!(null), Some(Issuer)),
        ("aud", json!(["mail", "kafka"]), None),
        ("aud", json!("mail"), Some(Audience)),
        ("aud", json!([]), Some(Audience)),
        ("aud", json!(null), Some(Audience)),
        ("sub", json!(" "), Some(Subject)),
        ("sub", json!(7), Some(Subject)),
    ] {
        let mut claims = claims();
        claims[claim] = value;
        let token = token(&json!({"alg": "EdDSA"}), &claims, |text| key(1).sign(text));
        assert_eq!(verify(&token, &key_set(1)).err(), expected, "{claims}");
    }
}

#[test]
fn a_refused_token_names_its_user_only_with_a_correct_signature() {
    let keys = KeySet::parse(key_set(1).to_string().as_bytes()).unwrap();
    let expired = json!({"sub": "alice", "exp": 1});
    let users = [1, 2].map(|signer| {
        let token = token(&json!({"alg": "EdDSA"}), &expired, |it| {
            key(signer).sign(it)
        });
        rules().signed_user(&token, &keys)
    });
    assert_eq!(users, [Some("alice".to_owned()), None]);
}

#[test]
fn only_a_signing_key_of_the_key_set_makes_a_valid_token() {
    use TokenError::{Malformed, Signature, UnknownKey};
    let own_key = &key_set(2)["keys"][0];
    for (header, signer, expected) in [
        (json!({"alg": "EdDSA", "kid": "good"}), 1, None),
        (json!({"alg": "EdDSA", "kid": "good"}), 2, Some(Signature)),
        (json!({"alg": "EdDSA", "jwk": own_key}), 2, Some(Signature)),
        (json!({"alg": "RS256", "kid": "good"}), 1, Some(Signature)),
        (
            json!({"alg": "EdDSA", "kid": "for ES256"}),
            1,
            Some(Signature),
        ),
        (json!({"alg": "EdDSA", "kid": "other"}), 1, Some(UnknownKey)),
        (
            json!({"alg": "EdDSA", "kid": "for encryption"}),
            1,
            Some(UnknownKey),
        ),
        (json!({"alg": "EdDSA", "crit": ["b64"]}), 1, Some(Malformed)),
    ] {
        let token = token(&header, &claims(), |text| key(signer).sign(text));
        assert_eq!(verify(&token, &key_set(1)).err(), expected, "{header}");
    }
}

#[test]
fn unsigned_and_symmetric_tokens_are_refused() {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, key(1).public_key().as_ref());
    let unsigned = ["none", "nOnE"].map(|alg| token(&json!({"alg": alg}), &claims(), |_| ""));
    let symmetric = ["good", "symmetric"].map(|kid| {
        let header = json!({"alg": "HS256", "kid": kid});
        token(&header, &claims(), |text| hmac::sign(&secret, text))
    });
    for token in unsigned.iter().chain(&symmetric) {
        assert_eq!(verify(token, &key_set(1)), Err(TokenError::Algorithm));
    }
}

#[test]
fn the_message_has_the_token_and_may_have_more() {
    let message = Login::encode(&"t".into(), &[("pool".to_owned(), "7".to_owned())]);
    assert_eq!(message, b"n,,\x01auth=Bearer t\x01pool=7\x01\x01");
    assert!(Login::decode(&message).unwrap().token.is("t"));
    let login = Login::decode(b"n,a=a=2Cb,\x01host=h\x01auth=bearer t\x01\x01").unwrap();
    assert_eq!(login.act_for.as_deref(), Some("a,b"));
    for bad in [
        "",
        "\x01",
        "n,,\x01auth=Basic t\x01\x01",
        "n,,\x01auth=Bearer t",
    ] {
        assert!(Login::decode(bad.as_bytes()).is_none(), "{bad:?}");
    }
}

#[test]
fn a_key_may_have_null_members_and_standard_base64() {
    let key = json!({"kty": "RSA", "n": "+/+/", "e": "AQAB", "x": null, "crv": null});
    let keys = KeySet::parse(json!({"keys": [key]}).to_string().as_bytes());
    assert_eq!(keys.unwrap().count(), 1);
}
