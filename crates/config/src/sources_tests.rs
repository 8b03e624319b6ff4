//! Tests of the sources of a configuration other than its file: variables, providers, JAAS files.
#![allow(clippy::unwrap_used)]

use std::fs;

use crate::{problem::Problems, *};

fn surroundings(variables: &[(&str, &str)]) -> Surroundings {
    let variables = variables.iter();
    let variables = variables.map(|&(name, value)| (name.to_owned(), value.into()));
    Surroundings {
        home: Some("/home/someone".into()),
        host_name: Some("this.example".to_owned()),
        variables: variables.collect(),
        ..Surroundings::default()
    }
}

fn of_variables(variables: &[(&str, &str)]) -> Loaded {
    load(None, &[], &surroundings(variables)).unwrap()
}

fn of_file(text: &str, variables: &[(&str, &str)]) -> Result<Loaded, Problems> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    load(Some(file.path()), &[], &surroundings(variables))
}

/// Each listener as `bound>advertised`.
fn addresses(config: &Config) -> Vec<String> {
    let listeners = &config.listeners;
    let all = listeners.open.iter().chain(&listeners.controller);
    all.map(|it| format!("{}>{}", it.bind, it.advertised))
        .collect()
}

fn plain_users(config: &Config, listener: &str) -> Vec<String> {
    let users = &config.security[listener].sasl.as_ref().unwrap().plain_users;
    let users = users.iter();
    users
        .map(|(name, it)| format!("{name}={}", it.reveal()))
        .collect()
}

#[test]
fn variables_set_keys_by_the_rules_of_both_images() {
    let loaded = of_variables(&[
        ("KAFKA_NUM_PARTITIONS", "3"),
        ("KAFKA_BROKER_RACK", "old"),
        ("KAFKA_CFG_BROKER_RACK", "a\\\\b"),
        (
            "KAFKA_LISTENER_NAME_A__B_SCRAM___SHA___256_SASL_JAAS_CONFIG",
            "x",
        ),
        ("CLUSTER_ID", "ours"),
    ]);
    assert_eq!(loaded.warnings, []);
    assert_eq!(loaded.first_start.unwrap().cluster_id.unwrap(), "ours");
    let config = loaded.config;
    assert_eq!(config.topics.partitions, 3);
    assert_eq!(config.rack.as_deref(), Some("a\\b"));
    let key = "scram-sha-256.sasl.jaas.config";
    assert_eq!(config.settings.of_listener("A_B", key), Some("x"));
}

#[test]
fn variables_of_java_and_of_kubernetes_do_no_harm() {
    let loaded = of_variables(&[
        ("KAFKA_HEAP_OPTS", "-Xmx1g"),
        (
            "KAFKA_OPTS",
            "-Djava.security.auth.login.config=/no/such/file",
        ),
        ("KAFKA_JMX_PORT", "9101"),
        ("KAFKA_LOG4J_LOGGERS", "kafka=WARN"),
        ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
        ("KAFKA_PORT_9092_TCP_PROTO", "tcp"),
        ("KAFKA_SERVICE_HOST", "10.0.0.1"),
        ("KAFKA_SSL_SERVICE_PORT_CLIENTS", "9092"),
    ]);
    assert_eq!(loaded.warnings, []);
    assert!(loaded.first_start.is_none());
}

#[test]
fn only_the_image_listens_on_every_interface_by_default() {
    let image = ("ODRADEK_IMAGE", "true");
    let advertised = ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:1");
    for (variables, expected) in [
        (&[][..], "127.0.0.1:9092>127.0.0.1:9092"),
        (&[advertised], "127.0.0.1:1>kafka:1"),
        (&[image], ":9092>localhost:9092"),
        (&[image, advertised], ":1>kafka:1"),
    ] {
        assert_eq!(addresses(&of_variables(variables).config), [expected]);
    }
    let folder = |variables| of_variables(variables).config.storage.directory;
    let plain = [image];
    let bitnami = [image, ("KAFKA_CFG_NODE_ID", "0")];
    assert_eq!(folder(&plain[..]), PathBuf::from("/var/lib/kafka/data"));
    assert_eq!(folder(&bitnami[..]), PathBuf::from("/bitnami/kafka/data"));
}

#[test]
fn a_problem_with_a_default_of_the_image_blames_no_variable() {
    let settings = of_variables(&[("ODRADEK_IMAGE", "true")]).config.settings;
    let problem = settings.problem("log.dirs", "it is read-only".to_owned(), "change that");
    let text = problem.to_string();
    assert!(text.contains("default of the image"), "{text}");
}

#[test]
fn a_file_switches_the_variables_off_with_a_warning() {
    let variables = [("KAFKA_NUM_PARTITIONS", "3"), ("CLUSTER_ID", "ours")];
    let loaded = of_file("", &variables).unwrap();
    assert_eq!(loaded.config.topics.partitions, 1);
    assert!(loaded.first_start.is_none());
    assert_eq!(loaded.warnings.len(), 1);
    assert_eq!(loaded.warnings[0].place, "KAFKA_NUM_PARTITIONS");
}

#[test]
fn a_file_that_includes_the_variables_overrides_them() {
    let variables = [("KAFKA_NUM_PARTITIONS", "3"), ("KAFKA_BROKER_RACK", "a")];
    let text = "\u{feff}#include KAFKA_*\r\nbroker.rack=b\r\n";
    let loaded = of_file(text, &variables).unwrap();
    assert_eq!(loaded.warnings, []);
    assert_eq!(loaded.config.topics.partitions, 3);
    assert_eq!(loaded.config.rack.as_deref(), Some("b"));
}

#[test]
fn a_health_check_needs_no_advertised_address() {
    let partial = surroundings(&[
        ("KAFKA_LISTENERS", "PLAINTEXT://0.0.0.0:9092"),
        ("KAFKA_ADMIN_LISTENER", ":1"),
    ]);
    assert!(load(None, &[], &partial).is_err());
    let config = load_admin_listener(None, &[], &partial).unwrap().config;
    assert_eq!(config.admin_listener.unwrap().port, 1);
    assert!(load_admin_listener(Some("missing".as_ref()), &[], &partial).is_err());
}

#[test]
fn a_listener_without_a_host_advertises_a_name_that_others_can_reach() {
    for (text, expected) in [
        ("listeners=PLAINTEXT://:1", &[":1>this.example:1"][..]),
        ("listeners=PLAINTEXT://[::]:1", &["[::]:1>this.example:1"]),
        ("listeners=PLAINTEXT://::1:1", &["[::1]:1>[::1]:1"]),
        (
            "listeners=PLAINTEXT://0.0.0.0:1\nadvertised.listeners=PLAINTEXT://:2",
            &["0.0.0.0:1>this.example:2"],
        ),
        (
            "advertised.listeners=PLAINTEXT://:2",
            &["127.0.0.1:9092>127.0.0.1:2"],
        ),
        (
            "listeners=PLAINTEXT://[a]:1,QUORUM://0.0.0.0:2\ncontroller.listener.names=QUORUM\n\
             controller.quorum.voters=2@b:4,1@a:3",
            &["a:1>a:1", "0.0.0.0:2>a:3"],
        ),
    ] {
        let config = of_file(text, &[]).unwrap().config;
        assert_eq!(addresses(&config), expected, "{text}");
    }
}

#[test]
fn bitnamis_variables_name_the_users() {
    let loaded = of_variables(&[
        ("KAFKA_CFG_LISTENERS", "INTERNAL://:1,SASL_PLAINTEXT://:2"),
        (
            "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP",
            "INTERNAL:SASL_PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        ),
        ("KAFKA_CFG_INTER_BROKER_LISTENER_NAME", "INTERNAL"),
        ("KAFKA_CLIENT_USERS", "ann,bob"),
        ("KAFKA_CLIENT_PASSWORDS", "a\"1,b2"),
        ("KAFKA_INTER_BROKER_USER", "me"),
        ("KAFKA_INTER_BROKER_PASSWORD", "m,3"),
    ]);
    assert_eq!(loaded.warnings, []);
    let users = |listener| plain_users(&loaded.config, listener);
    assert_eq!(users("SASL_PLAINTEXT"), ["ann=a\"1", "bob=b2"]);
    assert_eq!(users("INTERNAL"), ["ann=a\"1", "bob=b2", "me=m,3"]);
    assert_eq!(loaded.first_start.as_ref().unwrap().users.len(), 4);
}

#[test]
fn only_variables_choose_the_listener_between_brokers_by_its_name() {
    let listeners = "HOST://h:1,PLAINTEXT://h:2";
    let map = "HOST:PLAINTEXT,PLAINTEXT:PLAINTEXT";
    let loaded = of_variables(&[
        ("KAFKA_LISTENERS", listeners),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", map),
    ]);
    assert_eq!(loaded.config.listeners.inter_broker, "PLAINTEXT");
    let text = format!("listeners={listeners}\nlistener.security.protocol.map={map}");
    assert_eq!(
        of_file(&text, &[]).unwrap().config.listeners.inter_broker,
        "HOST"
    );
}

#[test]
fn a_jaas_file_has_the_users_of_listeners_that_name_none() {
    let jaas = tempfile::NamedTempFile::new().unwrap();
    let sections = "KafkaServer { a.ScramLoginModule required; a.PlainLoginModule required \
                    user_all=\"1\"; }; b.KafkaServer { a.PlainLoginModule required user_b=x; };";
    fs::write(&jaas, sections).unwrap();
    let options = format!(
        "-Djava.security.auth.login.config={}",
        jaas.path().display()
    );
    let text = "listeners=A://h:1,B://h:2,C://h:3\ninter.broker.listener.name=A\n\
                listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT\n\
                sasl.enabled.mechanisms=PLAIN\n\
                listener.name.c.plain.sasl.jaas.config=PlainLoginModule required user_c=y;";
    let variables = [("KAFKA_OPTS", options.as_str())];
    let config = of_file(text, &variables).unwrap().config;
    for (listener, user) in [("A", "all=1"), ("B", "b=x"), ("C", "c=y")] {
        assert_eq!(plain_users(&config, listener), [user]);
    }
    fs::write(&jaas, "KafkaServer {").unwrap();
    let error = of_file(text, &variables).unwrap_err().to_string();
    assert!(error.contains("1 problem\n  - KAFKA_OPTS"), "{error}");
}

#[test]
fn a_missing_file_of_credentials_stops_only_a_broker_that_needs_it() {
    let missing = "no-such-file-of-credentials";
    for (variable, listeners, client_auth, is_named) in [
        (
            "KAFKA_SSL_KEY_CREDENTIALS",
            "PLAINTEXT://h:1",
            "none",
            false,
        ),
        ("KAFKA_SSL_KEY_CREDENTIALS", "SSL://h:1", "none", true),
        (
            "KAFKA_SSL_TRUSTSTORE_CREDENTIALS",
            "SSL://h:1",
            "none",
            false,
        ),
        (
            "KAFKA_SSL_TRUSTSTORE_CREDENTIALS",
            "SSL://h:1",
            "required",
            true,
        ),
    ] {
        let variables = [
            (variable, missing),
            ("KAFKA_LISTENERS", listeners),
            ("KAFKA_SSL_CLIENT_AUTH", client_auth),
        ];
        let error = load(None, &[], &surroundings(&variables)).err();
        let error = error.map_or_default(|it| it.to_string());
        assert_eq!(error.contains(missing), is_named, "{variable}: {error}");
    }
}

const PROVIDER: &str = "config.providers=env\n\
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";

#[test]
fn a_provided_value_is_used_and_never_shown() {
    let variables = [("WORD", "hunter2")];
    let loaded = of_file(&format!("{PROVIDER}broker.rack=${{env:WORD}}"), &variables).unwrap();
    assert_eq!(loaded.warnings, []);
    assert_eq!(loaded.config.rack.as_deref(), Some("hunter2"));
    let setting = loaded.config.settings.find("broker.rack").unwrap();
    assert_eq!(setting.shown_value(), None);
    assert!(setting.written().all(|(_, value)| value.is_none()));
    assert!(!format!("{setting:?}").contains("hunter2"));

    let sasl = "listeners=SASL_PLAINTEXT://h:1\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\n\
                sasl.enabled.mechanisms=PLAIN\nlistener.name.sasl_plaintext.plain.sasl.jaas.config";
    for key in [
        "num.partitions",
        "listeners",
        "inter.broker.listener.name",
        "metadata.log.dir",
        "listener.name.a.ssl.client.auth",
        sasl,
    ] {
        let error = of_file(&format!("{PROVIDER}{key}=${{env:WORD}}"), &variables).unwrap_err();
        let error = error.to_string().to_lowercase();
        assert!(error.contains("[hidden]"), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn a_reference_to_an_unknown_provider_does_not_become_a_password_in_silence() {
    let line = "ssl.key.password=${envs:WORD}";
    let error = of_file(&format!("{PROVIDER}{line}"), &[]).unwrap_err();
    assert!(
        error.to_string().contains("does not list the provider"),
        "{error}"
    );
    let warnings = of_file(line, &[]).unwrap().warnings;
    assert!(warnings.iter().any(|it| it.what.contains("stays as it is")));
    of_file(&format!("{PROVIDER}ssl.key.password=x${{y}}:z"), &[]).unwrap();
}

#[test]
fn a_reload_reads_the_secrets_again_and_not_the_configuration_file() {
    let secrets = tempfile::NamedTempFile::new().unwrap();
    let text = format!(
        "config.providers=file\nconfig.providers.file.class=\
         org.apache.kafka.common.config.provider.FileConfigProvider\n\
         broker.rack=${{file:{}:rack}}",
        secrets.path().display()
    );
    fs::write(&secrets, "rack=a").unwrap();
    let config = of_file(&text, &[]).unwrap().config;
    fs::write(&secrets, "rack=b").unwrap();
    assert_eq!(config.with_secrets_reloaded().unwrap().rack.unwrap(), "b");
    secrets.close().unwrap();
    config.with_secrets_reloaded().unwrap_err();
}

#[test]
fn token_checks_that_cannot_run_stop_the_start() {
    let oauth = "listeners=SASL_PLAINTEXT://h:1\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\n\
                 sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=file:/k\n\
                 sasl.oauthbearer.expected.issuer=i\nsasl.oauthbearer.expected.audience=a\n";
    of_file(oauth, &[]).unwrap();
    let jaas = "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=\
                org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                oauth.custom.claim.check=\"@.tenant == 'a'\";";
    for (line, named) in [
        (jaas, "oauth.custom.claim.check"),
        ("sasl.oauthbearer.jwt.validator.class=com.a.B", "Java class"),
        (
            "listener.name.sasl_plaintext.sasl.oauthbearer.jwt.validator.class=com.a.B",
            "Java class",
        ),
    ] {
        let error = of_file(&format!("{oauth}{line}"), &[]).unwrap_err();
        assert!(error.to_string().contains(named), "{error}");
    }
    for (option, key) in [
        ("oauth.username.claim=name", "sub.claim.name=name"),
        ("oauth.groups.claim=\"$.roles\"", "groups.claim.name=roles"),
    ] {
        let line = jaas.replace("oauth.custom.claim.check=\"@.tenant == 'a'\"", option);
        let error = of_file(&format!("{oauth}{line}"), &[]).unwrap_err();
        assert!(
            error.to_string().contains(".claim.name its value"),
            "{error}"
        );
        of_file(&format!("{oauth}{line}\nsasl.oauthbearer.{key}"), &[]).unwrap();
    }
}

#[test]
fn a_problem_of_one_key_hides_the_provided_value_of_another() {
    for (text, value) in [
        ("node.id=${env:WORD}\nbroker.id=2", "7171717"),
        ("group.min.session.timeout.ms=${env:WORD}", "7171717"),
    ] {
        let error = of_file(&format!("{PROVIDER}{text}"), &[("WORD", value)]).unwrap_err();
        let error = error.to_string();
        assert!(error.contains("[hidden]"), "{error}");
        assert!(!error.contains(value), "{error}");
    }
    let text = format!("{PROVIDER}log.dir=${{env:WORD}}");
    let config = of_file(&text, &[("WORD", "/srv/k")]).unwrap().config;
    let what = "/srv/k is full".to_owned();
    let problem = config.settings.problem("log.dirs", what, "empty /srv/k");
    let expected = "log.dirs: [hidden] is full; empty [hidden]";
    assert_eq!(problem.to_string(), expected);
}

#[test]
fn an_unknown_key_stops_only_a_check_unless_it_is_risky() {
    let overrides = ["num.partition=3".to_owned()];
    let loaded = load(None, &overrides, &surroundings(&[])).unwrap();
    let warning = loaded.warnings[0].to_string();
    assert!(
        warning.ends_with("did you mean num.partitions?"),
        "{warning}"
    );
    load_strictly(None, &overrides, &surroundings(&[])).unwrap_err();
    for key in ["ssl.client.auht", "listener.name.a.plain.sasl.jass.config"] {
        let error = of_file(&format!("{key}=x"), &[]).unwrap_err().to_string();
        assert!(error.contains("did you mean"), "{error}");
    }
}

#[test]
fn a_key_that_acts_in_kafka_and_not_here_warns() {
    for (text, part) in [
        (
            "group.coordinator.rebalance.protocols=classic,consumer,streams",
            "no effect",
        ),
        ("zookeeper.connect=z:1", "a cluster of its own"),
        ("ssl.key.password=${env:WORD}", "config.providers"),
        (
            "listeners=PLAINTEXT://h:1,A://h:2,B://h:3\ncontroller.listener.names=A,B",
            "B is not opened",
        ),
    ] {
        let warnings = of_file(text, &[]).unwrap().warnings;
        let is_told = warnings.iter().any(|it| it.what.contains(part));
        assert!(is_told, "{warnings:?}");
    }
}

#[test]
fn bitnamis_initial_controllers_are_a_static_quorum_without_directory_ids() {
    let controllers = "0@a:9093:AAAAAAAAAAAAAAAAAAAAAQ,1@b:9093:AAAAAAAAAAAAAAAAAAAAAg";
    let loaded = of_variables(&[
        ("KAFKA_CFG_NODE_ID", "0"),
        (
            "KAFKA_CFG_LISTENERS",
            "PLAINTEXT://:9092,CONTROLLER://:9093",
        ),
        ("KAFKA_INITIAL_CONTROLLERS", controllers),
    ]);
    let expected = [(0, "a:9093".to_owned()), (1, "b:9093".to_owned())];
    assert_eq!(quorum::voters(&loaded.config.settings), expected.into());
}

#[test]
fn a_data_folder_that_needs_a_shell_is_refused() {
    for folder in ["~/kafka", "$HOME/kafka", "\"/var/kafka\""] {
        let problems = of_file(&format!("log.dirs={folder}"), &[]).unwrap_err();
        assert!(problems.to_string().contains("no shell expands it"));
    }
}
