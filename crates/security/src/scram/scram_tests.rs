//! Exchanges between both sides, the example of RFC 7677, and invalid messages.
#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::{client::Introduction, message::encoded, server::Challenge, *};

const SALT: &[u8] = b"salt";

fn credential(hash: Hash, password: &str) -> Credential {
    let salted = hash.salted_password(password, SALT, ITERATIONS_MIN);
    Credential::new(hash, &salted, SALT, ITERATIONS_MIN)
}

fn begin(hash: Hash, message: &[u8]) -> Result<(Challenge, Vec<u8>), ScramError> {
    let find = |user: &str| (user == "al,i=ce").then(|| credential(hash, "secret"));
    let decoy = |user: &str| Credential::decoy(hash, b"key", user);
    Challenge::begin(hash, message, "theirs", find, decoy)
}

/// Logs a client in. Returns the user name that the server has authenticated.
fn log_in(hash: Hash, user: &str, password: &str) -> Result<String, ScramError> {
    let (client, first) = Introduction::new(hash, user, password.into(), "mine".to_owned());
    let (server, answer) = begin(hash, &first)?;
    let (client, proof) = client.prove(&answer)?;
    let (name, answer) = server.finish(&proof)?;
    client.verify(&answer)?;
    Ok(name)
}

#[test]
fn both_sides_know_each_other_by_the_password() {
    for hash in [Hash::Sha256, Hash::Sha512] {
        assert_eq!(log_in(hash, "al,i=ce", "secret").unwrap(), "al,i=ce");
        for (user, password) in [("al,i=ce", "Secret"), ("bob", "secret"), ("al,i=ce", "")] {
            assert_eq!(log_in(hash, user, password), Err(ScramError::WrongProof));
        }
    }
}

/// The example of RFC 7677, section 3.
#[test]
fn the_example_of_the_standard_comes_out() {
    let password = "pencil".into();
    let nonce = "rOprNGfwEbeRWgbNEkqO".to_owned();
    let (client, first) = Introduction::new(Hash::Sha256, "user", password, nonce);
    assert_eq!(first, b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    let answer = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                   s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    let (client, proof) = client.prove(answer).unwrap();
    let expected = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    assert_eq!(String::from_utf8(proof).unwrap(), expected);
    client
        .verify(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        .unwrap();
    assert!(
        client
            .verify(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G5=")
            .is_err()
    );
}

#[test]
fn a_proof_of_another_exchange_is_refused() {
    let (client, first) = Introduction::new(Hash::Sha256, "al,i=ce", "secret".into(), "a".into());
    let (_, answer) = begin(Hash::Sha256, &first).unwrap();
    let (_, proof) = client.prove(&answer).unwrap();
    let (_, other) = Introduction::new(Hash::Sha256, "al,i=ce", "secret".into(), "b".into());
    let (server, _) = begin(Hash::Sha256, &other).unwrap();
    assert_eq!(server.finish(&proof), Err(ScramError::Nonce));
}

#[test]
fn a_client_may_repeat_its_own_nonce_in_front_and_nothing_else() {
    for (prefix, is_accepted) in [("own", true), ("other", false)] {
        let (_, first) = Introduction::new(Hash::Sha256, "al,i=ce", "secret".into(), "own".into());
        let (server, answer) = begin(Hash::Sha256, &first).unwrap();
        let answer = String::from_utf8(answer).unwrap();
        let nonce = answer["r=".len()..].split(',').next().unwrap();
        let last = format!("c=biws,r={prefix}{nonce},p=AAAA");
        let error = server.finish(last.as_bytes()).unwrap_err();
        assert_eq!(error == ScramError::WrongProof, is_accepted, "{error}");
    }
}

#[test]
fn an_unknown_user_is_answered_like_a_known_one_and_always_alike() {
    let answer = |user: &str| {
        let (_, first) = Introduction::new(Hash::Sha512, user, "x".into(), "mine".to_owned());
        String::from_utf8(begin(Hash::Sha512, &first).unwrap().1).unwrap()
    };
    assert_eq!(answer("bob"), answer("bob"));
    assert_ne!(answer("bob"), answer("eve"));
    assert!(answer("bob").starts_with("r=minetheirs,s="));
    assert!(answer("bob").ends_with(",i=4096"));
    let salt = Credential::decoy(Hash::Sha256, b"key", "bob").salt;
    assert!((25..=26).contains(&salt.len()) && salt.iter().all(u8::is_ascii_alphanumeric));
}

#[test]
fn first_messages_that_do_not_belong_are_refused() {
    for (message, expected) in [
        ("", ScramError::Malformed),
        ("n,,", ScramError::Malformed),
        ("n,,n=al", ScramError::Malformed),
        ("n,,n=,r=x", ScramError::Malformed),
        ("n,,n=a=b,r=x", ScramError::Malformed),
        ("n,,n=al,r=", ScramError::Malformed),
        ("n,,r=x,n=al", ScramError::Malformed),
        ("x,,n=al,r=x", ScramError::Malformed),
        ("p=tls-unique,,n=al,r=x", ScramError::Extension),
        ("n,,m=more,n=al,r=x", ScramError::Extension),
        ("n,a=admin,n=al,r=x", ScramError::ForSomebodyElse),
        ("n,,n=al,r=x,tokenauth=true", ScramError::DelegationToken),
    ] {
        let refused = begin(Hash::Sha256, message.as_bytes());
        assert_eq!(refused.unwrap_err(), expected, "{message}");
    }
    assert!(begin(Hash::Sha256, b"y,a=al,n=al,r=x,other=1").is_ok());
}

#[test]
fn last_messages_that_do_not_belong_are_refused() {
    let proof = encoded(&[0; 32]);
    for (message, expected) in [
        (String::new(), ScramError::Malformed),
        (
            format!("c=biws,r=xtheirs,p={proof}"),
            ScramError::WrongProof,
        ),
        (format!("c=biws,r=theirs,p={proof}"), ScramError::Nonce),
        (format!("c=eSws,r=xtheirs,p={proof}"), ScramError::Extension),
        ("c=biws,r=xtheirs,p=".to_owned(), ScramError::WrongProof),
        ("c=biws,r=xtheirs".to_owned(), ScramError::Malformed),
    ] {
        let (server, _) = begin(Hash::Sha256, b"n,,n=al=2Ci=3Dce,r=x").unwrap();
        assert_eq!(
            server.finish(message.as_bytes()).unwrap_err(),
            expected,
            "{message}"
        );
    }
}

#[test]
fn a_server_cannot_weaken_the_hash_or_keep_the_client_busy() {
    for (answer, expected) in [
        ("r=minex,s=c2FsdA==,i=1", ScramError::Iterations(1)),
        (
            "r=minex,s=c2FsdA==,i=4000000000",
            ScramError::Iterations(4_000_000_000),
        ),
        ("r=mine,s=c2FsdA==,i=4096", ScramError::Nonce),
        ("r=other,s=c2FsdA==,i=4096", ScramError::Nonce),
        ("e=no", ScramError::Refused("no".to_owned())),
    ] {
        let client = Introduction::new(Hash::Sha256, "al", "x".into(), "mine".to_owned()).0;
        assert_eq!(client.prove(answer.as_bytes()).unwrap_err(), expected);
    }
}

proptest! {
    #[test]
    fn no_message_is_too_strange(
        message in "[ny],(a=)?[a-c=,]{0,9}(n=|r=|p=|c=|[,=a-z0-9é]){0,9}",
    ) {
        let _ = begin(Hash::Sha256, message.as_bytes());
        let (server, _) = begin(Hash::Sha256, b"n,,n=al,r=x").unwrap();
        let _ = server.finish(message.as_bytes());
    }
}
