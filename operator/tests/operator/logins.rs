//! Listeners whose clients get a token or a certificate from another system.
#![allow(clippy::unwrap_used)]

use odradek_client::Secret;
use odradek_operator::{
    kubernetes::secret::{encode, entry},
    pki::authority::Identity,
};
use odradek_security::{jaas::JaasConfig, mapping_rules::MappingRules, tls::TlsSettings};
use serde_json::{Value, json};

use super::{
    handshakes::{BEGIN, CORE, Company, Dial, secret},
    users::{protected, writer},
    world::World,
};

fn with_tokens() -> Value {
    json!({ "listeners": [{
        "name": "sso", "port": 9094, "tls": true, "authentication": "oauth",
        "oauth": {
            "issuer": "https://id.example.com", "audiences": ["kafka", "streams"],
            "jwksUrl": "https://id.example.com/keys", "userNameClaim": "client_id",
            "authority": { "secret": "provider", "key": "all.pem" },
        },
    }]})
}

/// Stores the provider's CA in one entry with its key, as some tools write it.
fn put_provider(world: &World, provider: &Company) {
    let text = format!("{}{}", provider.authority().key.reveal(), provider.root());
    let data = json!({ "all.pem": encode(&text) });
    world.put_certificate(json!({ "metadata": { "name": "provider" }, "data": data }));
}

#[tokio::test]
async fn a_listener_with_tokens_gets_the_providers_authority_as_text_and_never_its_key() {
    let world = World::new(json!({})).await;
    let provider = Company::new();
    world.change(with_tokens());
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidAuthority", "entry all.pem");
    put_provider(&world, &provider);
    assert_eq!(world.settle().await.len(), 3);

    let value = |key: &str| world.broker_property(&format!("listener.name.sso.{key}"));
    assert_eq!(value("sasl.enabled.mechanisms").unwrap(), "OAUTHBEARER");
    for (key, expected) in [
        ("expected.issuer", "https://id.example.com"),
        ("expected.audience", "kafka,streams"),
        ("jwks.endpoint.url", "https://id.example.com/keys"),
        ("sub.claim.name", "client_id"),
    ] {
        let key = format!("oauthbearer.sasl.oauthbearer.{key}");
        assert_eq!(value(&key).unwrap(), expected);
    }
    let text = value("oauthbearer.sasl.jaas.config").unwrap();
    assert!(!text.contains("PRIVATE KEY"));
    let jaas: JaasConfig = text.parse().unwrap();
    let option = |key: &str| jaas.option(key).map(Secret::reveal);
    assert_eq!(TlsSettings::read(option).unwrap().files().count(), 0);
    let dial = Dial {
        server: &provider.issue(None, "id", &["id.example.com"]),
        host: "id.example.com",
        trusted: option("ssl.truststore.certificates").unwrap(),
        client: None,
        at: BEGIN,
    };
    dial.run().unwrap();

    world.server.delete(&format!("{CORE}/secrets/provider"));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidAuthority", "Secret provider");
    put_provider(&world, &Company::new());
    assert_eq!(world.settle().await.len(), 3);
}

#[tokio::test]
async fn a_configuration_cannot_make_the_check_open_a_file() {
    let world = World::new(json!({})).await;
    for option in ["ssl.truststore.location", r#""ssl.keystore.\location""#] {
        let jaas = format!("OAuthBearerLoginModule required {option}=\"/no/such/file\";");
        let config = json!({ "listener.name.SSO.oauthbearer.sasl.jaas.config": jaas });
        world.change(json!({ "config": config }));
        assert!(world.settle().await.is_empty());
        world.assert_says("Stalled", "InvalidSpecification", "must not name a file");
    }
}

#[tokio::test]
async fn settings_that_protect_nothing_get_a_warning() {
    let mut spec = with_tokens();
    let oauth = &mut spec["listeners"][0]["oauth"];
    oauth["jwksUrl"] = json!("http://id.example.com/keys");
    oauth["authority"] = Value::Null;
    let world = World::new(spec).await;
    world.assert_says("Warning", "KeysWithoutTls", "listener sso");
    world.put_certificate(secret("company", &Company::new().authority()));
    world.change(json!({ "listeners": null, "certificates": { "authoritySecret": "company" } }));
    world.settle().await;
    world.assert_says("Warning", "AuthorityNotUsed", "add such a listener");
}

#[tokio::test]
async fn a_certificate_of_a_client_authority_is_any_user_but_no_super_user() {
    let world = World::new(json!({})).await;
    let company = Company::new();
    world.put_certificate(secret("company", &company.authority()));
    let super_users = ["User:CN=admin ", r"User:CN=a.b/ü,O=Acme\, Inc"];
    world.change(json!({
        "authorization": { "enabled": true, "superUsers": super_users },
        "listeners": [{
            "name": "staff", "port": 9094, "tls": true, "authentication": "tls",
            "clientAuthority": { "secret": "company" },
        }],
    }));
    assert_eq!(world.settle().await.len(), 3);
    let mounted = world.mounted_secret("listener.name.staff.ssl.truststore.location");
    assert_eq!(mounted["secretName"], "company");
    assert_eq!(
        mounted["items"],
        json!([{ "key": "ca.crt", "path": "ca.crt" }])
    );

    let rules = world.broker_property("listener.name.staff.ssl.principal.mapping.rules");
    let rules: MappingRules = rules.unwrap().parse().unwrap();
    let server = Identity {
        bundle: company.root(),
        ..world.presented("staff")
    };
    for (organization, name, expected) in [
        (Some("odradek"), "broker", None),
        (Some("odradek"), "operator", None),
        (None, "admin", None),
        (None, "admin\n", None),
        (Some("Acme, Inc"), "a.b/ü", None),
        (Some("Acme, Inc"), "axb/ü", Some(r"CN=axb/ü,O=Acme\, Inc")),
        (Some("Acme"), "admin", Some("CN=admin,O=Acme")),
    ] {
        let dial = Dial {
            server: &server,
            host: "demo-kafka",
            trusted: &world.client_bundle(),
            client: Some(&company.issue(organization, name, &[])),
            at: BEGIN,
        };
        let subject = dial.run().unwrap().unwrap();
        assert_eq!(rules.apply(&subject).as_deref(), expected, "{subject}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_user_with_a_certificate_is_not_sent_to_a_listener_of_another_authority() {
    let mut spec = protected();
    let world = World::new(spec.clone()).await;
    world.put_certificate(secret("company", &Company::new().authority()));
    spec["listeners"][1]["clientAuthority"] = json!({ "secret": "company" });
    world.change(spec);
    world.settle().await;
    world.put_user("alice", &writer("tls"));
    world.run_operator().await;
    world.assert_user_stalled("alice", "NoListener", "without clientAuthority");
}

#[tokio::test(start_paused = true)]
async fn a_listener_can_trust_both_authorities_and_admit_super_users() {
    let mut spec = protected();
    let company = Company::new();
    spec["replicas"] = json!(3);
    let world = World::new(spec.clone()).await;
    world.put_certificate(secret("company", &company.authority()));
    spec["authorization"]["superUsers"] = json!(["User:CN=admin"]);
    spec["listeners"][1]["name"] = json!("both");
    spec["listeners"][1]["clientAuthority"] =
        json!({ "secret": "company", "trustClusterAuthority": true, "allowSuperUsers": true });
    world.change(spec);
    world.settle().await;
    world.put_user("alice", &writer("tls"));
    world.run_operator().await;

    let key = |key: &str| {
        world
            .broker_property(&format!("listener.name.both.ssl.{key}"))
            .unwrap()
    };
    let rules: MappingRules = key("principal.mapping.rules").parse().unwrap();
    let file = key("truststore.location").replace(&(key("keystore.location") + "/"), "");
    let user_of = |client: &Identity| {
        let mounted = world
            .server
            .get(&format!("{CORE}/secrets/demo-brokers-certificate"));
        let bundle = entry(&mounted.unwrap(), &file).unwrap();
        let dial = Dial {
            server: &Identity {
                bundle,
                ..world.presented("both")
            },
            host: "demo-kafka",
            trusted: &world.client_bundle(),
            client: Some(client),
            at: BEGIN,
        };
        rules.apply(&dial.run().ok()??)
    };
    let admin = company.issue(None, "admin", &[]);
    assert_eq!(user_of(&admin).unwrap(), "CN=admin");
    assert_eq!(user_of(&world.identity("alice")).unwrap(), "CN=alice");
    assert_eq!(
        user_of(&company.issue(Some("odradek"), "operator", &[])),
        None
    );

    world.server.delete(&format!("{CORE}/secrets/company"));
    world.settle().await;
    assert!(user_of(&admin).is_some());
    world.put_certificate(secret("company", &Company::new().authority()));
    assert!(world.settle().await.is_empty());
    assert_eq!(user_of(&admin), None);
}
