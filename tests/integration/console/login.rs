//! Passwords, tokens and cookies. The unit tests of the console cover the rules that need a clock.

use std::time::UNIX_EPOCH;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use odradek_harness::{certificates::Authority, wait};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::{PASSWORD, protected, tool, visitor::Visitor};
use crate::broker::admin_port::metric;

#[test]
fn a_login_gets_a_new_protected_cookie_which_a_logout_makes_useless() {
    let broker = protected().start();
    let mut visitor = Visitor::new(&broker);
    visitor.get("/login");
    let mut earlier = visitor.clone();
    let response = visitor.log_in("admin", PASSWORD).expect(303);
    let cookie = response.header("set-cookie");
    assert!(
        cookie.contains("; HttpOnly") && cookie.contains("; SameSite=Strict"),
        "{cookie}"
    );
    assert!(!cookie.contains("Domain"), "{cookie}");
    let secret = visitor.cookie.split_once('=').unwrap().1.to_owned();
    assert!(
        43 <= secret.len(),
        "256 bits need 43 characters of base64: {secret}"
    );
    assert!(earlier.get("/brokers").leads_to_login());

    visitor
        .get("/brokers")
        .expect(200)
        .hides(&secret)
        .hides(PASSWORD);
    let mut copy = visitor.clone();
    visitor.post("/logout", "").expect(303);
    assert!(copy.get("/brokers").leads_to_login());
}

#[test]
fn a_get_logs_nobody_in_and_a_login_leads_only_to_the_console() {
    let broker = protected().start();
    for (next, expected) in [
        ("/topics%3Fq%3Da", "/topics?q=a"),
        ("https://example.com/", "/"),
        ("//example.com/", "/"),
        ("/%5Cexample.com/", "/"),
        ("/%09/example.com/", "/"),
    ] {
        let mut visitor = Visitor::new(&broker);
        let fields = format!("user=admin&password={PASSWORD}&next={next}");
        visitor.get(&format!("/login?{fields}")).hides(PASSWORD);
        assert!(visitor.get("/brokers").leads_to_login());
        assert_eq!(visitor.post("/login", &fields).header("location"), expected);
    }
}

#[test]
fn ten_failed_logins_block_an_address_but_not_its_open_logins() {
    let broker = protected().start();
    let mut admin = Visitor::logged_in(&broker, "admin");
    for user in ["admin", "unknown"].repeat(5) {
        // A success with another account must not reset the count.
        Visitor::logged_in(&broker, "nobody");
        Visitor::new(&broker)
            .log_in(user, "a-guess")
            .expect(401)
            .hides("a-guess");
    }
    Visitor::new(&broker).log_in("admin", PASSWORD).expect(429);
    admin.get("/brokers").expect(200);
}

#[test]
fn a_password_of_each_mechanism_works_until_its_user_is_deleted() {
    let mechanisms = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
    let broker = protected()
        .set("sasl.enabled.mechanisms", mechanisms)
        .start();
    Visitor::logged_in(&broker, "alice");
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let alter = "configs --alter --user bob";
        tool(
            &broker,
            &format!("{alter} --add-config {mechanism}=[password={PASSWORD}]"),
        );
        let failures = || metric(&broker, "odradek_authentication_failures_total");
        let before = failures() as u64;
        Visitor::logged_in(&broker, "bob");
        assert_eq!(failures() as u64, before, "a good login has no failure");
        tool(&broker, &format!("{alter} --delete-config {mechanism}"));
        Visitor::new(&broker).log_in("bob", PASSWORD).expect(401);
    }
}

/// The broker ends each connection early here, so the test need not wait five minutes.
#[test]
fn the_login_of_a_deleted_user_ends_with_its_connections() {
    let broker = protected()
        .set("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .set("connections.max.reauth.ms", "2000")
        .start();
    let alter = "configs --alter --user admin";
    tool(
        &broker,
        &format!("{alter} --add-config SCRAM-SHA-256=[password={PASSWORD}]"),
    );
    let mut admin = Visitor::logged_in(&broker, "admin");
    tool(&broker, &format!("{alter} --delete-config SCRAM-SHA-256"));
    wait::until("the login ends", || {
        admin.get("/topics").leads_to_login().then_some(())
    });
    assert!(admin.get("/access/why").leads_to_login());
}

fn token(key: &Ed25519KeyPair, user: &str) -> String {
    let end = UNIX_EPOCH.elapsed().unwrap().as_secs() + 3600;
    let mut claims = json!({"iss": "id", "aud": "kafka", "sub": "admin", "name": user, "exp": end});
    // The name of a user also lists its groups.
    claims["groups"] = user.split('-').collect();
    let parts = [json!({"alg": "EdDSA", "kid": "1"}), claims];
    let signed = parts.map(|it| BASE64.encode(it.to_string())).join(".");
    format!("{signed}.{}", BASE64.encode(key.sign(signed.as_bytes())))
}

#[test]
fn a_token_has_the_rights_of_the_principal_that_the_listener_gives_it() {
    let [key, other] = [1, 2].map(|it| Ed25519KeyPair::from_seed_unchecked(&[it; 32]).unwrap());
    let public = BASE64.encode(key.public_key());
    let keys = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": public}]});
    let files = Authority::new();
    let url = format!("file://{}", files.write("keys", &keys.to_string()));
    let broker = protected()
        .set("sasl.enabled.mechanisms", "OAUTHBEARER")
        .set("sasl.oauthbearer.jwks.endpoint.url", &url)
        .set("sasl.oauthbearer.expected.issuer", "id")
        .set("sasl.oauthbearer.expected.audience", "kafka")
        .set("sasl.oauthbearer.sub.claim.name", "name")
        .set("sasl.oauthbearer.groups.claim.name", "groups")
        .start();
    for acl in [
        "--allow-principal Group:ops",
        "--deny-principal Group:interns",
        "--deny-principal Group:remote --deny-host 127.0.0.2",
    ] {
        tool(
            &broker,
            &format!("acls --add {acl} --operation All --cluster"),
        );
    }
    for (token, login, page) in [
        (token(&other, "admin"), 401, 303),
        (token(&key, "admin"), 303, 200),
        (token(&key, "nobody"), 303, 403),
        (token(&key, "ops"), 303, 200),
        (token(&key, "ops-interns"), 303, 403),
        (token(&key, "ops-remote"), 403, 303),
    ] {
        let mut visitor = Visitor::new(&broker);
        visitor.get("/login").shows("name=\"token\"");
        visitor
            .post("/login", &format!("token={token}"))
            .expect(login);
        visitor.get("/brokers").expect(page);
    }
}
