//! Tests from configuration text to the resulting configuration or error messages.
#![allow(clippy::unwrap_used)]

use crate::{problem::Problems, *};

fn surroundings() -> Surroundings {
    Surroundings {
        home: Some("/home/someone".into()),
        ..Surroundings::default()
    }
}

fn load_text(text: &str) -> Result<Loaded, Problems> {
    load::build(
        raw::parse_properties("f", text).unwrap(),
        check::Checked::lenient(),
        &surroundings(),
    )
}

fn config(text: &str) -> Config {
    load_text(text).unwrap().config
}

/// The problems of a text, one line each.
fn problems(text: &str) -> Vec<String> {
    load_text(text)
        .unwrap_err()
        .0
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[track_caller]
fn check_refused(text: &str, words: &[&str]) {
    let problems = problems(text);
    assert_eq!(problems.len(), 1, "{problems:#?}");
    for word in words {
        assert!(
            problems[0].contains(word),
            "{word:?} is not in {:?}",
            problems[0]
        );
    }
}

#[test]
fn a_bad_entry_of_the_subnets_is_named() {
    for (entry, what) in [
        ("10.1.0.0/16", "is not RACK=CIDR"),
        ("b=10.1.0.0/16;c=10.2.0.0/16", "is not RACK=CIDR"),
        ("b=10.1.0.0", "no valid CIDR"),
        ("b=10.1.0.0/33", "no valid CIDR"),
        ("b=10.9.9.9/8", "another rack"),
    ] {
        let text = format!("client.rack.subnets=a=10.0.0.0/8,{entry}");
        check_refused(&text, &["entry 2", what]);
    }
}

#[test]
fn no_configuration_at_all_runs_a_laptop() {
    let loaded = load(None, &[], &surroundings()).unwrap();
    assert_eq!(loaded.warnings, []);
    let config = loaded.config;
    assert_eq!(config.node_id, BrokerId(1));
    assert_eq!(config.listeners.open[0].bind.to_string(), "127.0.0.1:9092");
    assert_eq!(
        config.listeners.open[0].advertised_on(9092).to_string(),
        "127.0.0.1:9092"
    );
    assert_eq!(config.listeners.inter_broker, "PLAINTEXT");
    assert_eq!(config.admin_listener.unwrap().to_string(), "127.0.0.1:9644");
    assert_eq!(
        config.storage.directory,
        PathBuf::from("/home/someone/.local/share/odradek")
    );
    assert_eq!(config.network.idle_timeout, Some(Duration::from_mins(10)));
    assert!(config.topics.auto_create);
}

#[test]
fn the_shipped_file_says_what_the_defaults_are() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../config/server.properties"
    );
    let loaded = load(Some(path.as_ref()), &[], &surroundings()).unwrap();
    assert_eq!(loaded.warnings, []);
    for setting in loaded.config.settings.iter() {
        let written = setting.origin != raw::Origin::Default;
        assert!(
            !written || setting.shown_value() == setting.key.default,
            "{setting:?}"
        );
    }
}

#[test]
fn the_data_folder_is_the_written_one_or_one_in_the_home_folder() {
    assert_eq!(config("log.dirs=/d").storage.directory, PathBuf::from("/d"));
    assert_eq!(config("log.dir=/e").storage.directory, PathBuf::from("/e"));
    assert_eq!(
        config("log.dir=/e\nlog.dirs=/d").storage.directory,
        PathBuf::from("/d")
    );
    check_refused(
        "log.dirs=/a, /b",
        &["f:1: log.dirs", "2 folders", "keep one"],
    );

    let nowhere = Surroundings::default();
    let error = load(None, &[], &nowhere).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("log.dirs: there is no home folder"),
        "{error}"
    );
    let with_home = Surroundings {
        data_home: Some("/data".into()),
        ..surroundings()
    };
    let loaded = load(None, &[], &with_home).unwrap();
    assert_eq!(
        loaded.config.storage.directory,
        PathBuf::from("/data/odradek")
    );
}

#[test]
fn an_override_wins_over_the_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "num.partitions=3\nnode.id=4\n").unwrap();
    let overrides = ["num.partitions=6".to_owned(), "broker.rack = a".to_owned()];
    let config = load(Some(file.path()), &overrides, &surroundings())
        .unwrap()
        .config;
    assert_eq!((config.topics.partitions, config.node_id), (6, BrokerId(4)));
    assert_eq!(config.rack.as_deref(), Some("a"));
}

#[test]
fn all_problems_come_at_once_each_with_its_place_and_a_remedy() {
    let overrides = ["oops".to_owned(), "listners=x".to_owned()];
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        "num.partitions=none\nlog.segment.bytes=14\nlog.dirs=/a,/b\n",
    )
    .unwrap();
    let error = load(Some(file.path()), &overrides, &surroundings()).unwrap_err();
    let shown = error.to_string();
    for part in [
        "cannot start: 5 problems",
        ":1: num.partitions: \"none\" is not a legal value; it must be a whole number, 1 or more",
        ":2: log.segment.bytes: \"14\" is not a legal value; it must be",
        ":3: log.dirs: it lists 2 folders",
        "--override oops: there is no key; write it as key=value",
        "--override: listners: there is no such key; did you mean listeners?",
    ] {
        assert!(shown.contains(part), "{part:?} is not in\n{shown}");
    }
}

#[test]
fn a_missing_file_says_what_to_do() {
    let error = load(Some("/nowhere/at.all".as_ref()), &[], &surroundings()).unwrap_err();
    assert!(error.to_string().contains("check the path"), "{error}");
}

#[test]
fn keys_of_kafka_without_effect_cost_one_warning_and_their_defaults_none() {
    let text = "zookeeper.set.acl=x\nbackground.threads=10\nbackground.threads=5\n\
                listener.name.plaintext.x=1";
    let warnings: Vec<_> = load_text(text)
        .unwrap()
        .warnings
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        warnings,
        [
            "f:1: zookeeper.set.acl: no effect. Apache Kafka removed it in version 4.0 or earlier.",
            "f:3: background.threads: already set on line 2; this later value is used",
            "f:3: background.threads: no effect. This broker has no such thread, queue or file.",
            "f:4: listener.name.plaintext.x: no effect. \
         Only TLS and SASL keys can be set for a single listener.",
        ]
    );
}

#[test]
fn an_authorizer_of_ones_own_is_refused_and_secrets_are_not_repeated() {
    check_refused(
        "authorizer.class.name=org.Acl",
        &["authorizer.class.name", "StandardAuthorizer"],
    );
    let loaded = load_text("sasl.jaas.config=hunter2\ndelegation.token.secret.key=hunter2");
    let loaded = loaded.unwrap();
    assert_eq!(loaded.warnings.len(), 2);
    assert!(!format!("{loaded:?}").contains("hunter2"));
}

#[test]
fn listeners_may_advertise_other_addresses_under_the_same_names() {
    let config = config(
        "listeners=INSIDE://0.0.0.0:9092,OUTSIDE://[::]:0\n\
         advertised.listeners=INSIDE://broker.local:9092,outside://[2001:db8::1]:0\n\
         listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:plaintext\n\
         inter.broker.listener.name=outside",
    );
    let [inside, outside] = &config.listeners.open[..] else {
        panic!("{config:?}")
    };
    assert_eq!(inside.bind.to_string(), "0.0.0.0:9092");
    assert_eq!(inside.advertised_on(9092).to_string(), "broker.local:9092");
    assert_eq!(
        outside.advertised_on(40000).to_string(),
        "[2001:db8::1]:40000"
    );
    assert_eq!(config.listeners.inter_broker, "OUTSIDE");
}

#[test]
fn the_files_that_kafka_ships_start_once_an_address_is_advertised() {
    let config = config(
        "process.roles=broker,controller\nnode.id=1\n\
         controller.quorum.bootstrap.servers=localhost:9093\n\
         listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
         inter.broker.listener.name=PLAINTEXT\n\
         advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
         controller.listener.names=CONTROLLER\nlog.dirs=/tmp/d\n",
    );
    let names: Vec<_> = config
        .listeners
        .open
        .iter()
        .map(|l| l.name.as_str())
        .collect();
    assert_eq!(names, ["PLAINTEXT"]);
}

#[test]
fn listening_everywhere_without_an_advertised_address_is_refused_with_the_remedy() {
    check_refused(
        "listeners=PLAINTEXT://0.0.0.0:9092",
        &["add advertised.listeners=PLAINTEXT://<host clients use>:9092"],
    );
    let text = "listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://0.0.0.0:9092";
    check_refused(
        text,
        &[
            "f:2: advertised.listeners",
            "not an address that clients can connect to",
        ],
    );
}

#[test]
fn contradictions_between_listener_keys_are_refused() {
    check_refused("listeners=localhost:9092", &["NAME://host:port"]);
    check_refused("listeners=PLAINTEXT://h:99999", &["NAME://host:port"]);
    check_refused(
        "listeners=SSL://h:9092",
        &["uses the protocol PLAINTEXT", "inter.broker.listener.name"],
    );
    check_refused("listeners=INSIDE://h:9092", &["add INSIDE:PLAINTEXT to"]);
    check_refused(
        "listeners=CONTROLLER://h:9093",
        &["no listener for clients"],
    );
    check_refused(
        "advertised.listeners=OTHER://h:1",
        &["no listener named OTHER"],
    );
    check_refused(
        "inter.broker.listener.name=CONTROLLER",
        &["not a listener of this broker"],
    );
    check_refused(
        "listeners=PLAINTEXT://h:1,CONTROLLER://h:1",
        &["PLAINTEXT and CONTROLLER both use port 1"],
    );
    check_refused(
        "inter.broker.listener.name=PLAINTEXT\nsecurity.inter.broker.protocol=PLAINTEXT",
        &["keep only one of the two"],
    );
}

#[test]
fn a_controller_only_node_needs_no_keys_of_a_broker() {
    const ROLE: &str = "process.roles=controller\nlisteners=CONTROLLER://:9093";
    let with = |more: &str| Config::for_test("logs".as_ref(), &format!("{ROLE}\n{more}"));
    let plain = with("metadata.log.dir=metadata");
    assert!(plain.is_controller_only() && plain.console.is_none());
    assert_eq!(plain.storage.directory.to_str(), Some("metadata"));
    assert_eq!(plain.admin_listener.map(|it| it.port), Some(9643));
    for (name, probed) in [
        ("", ""),
        ("plaintext", "PLAINTEXT"),
        ("UNMAPPED", ""),
        ("SSL", ""),
        ("SASL_PLAINTEXT", ""),
    ] {
        let config = with(&format!("inter.broker.listener.name={name}"));
        assert_eq!(config.listeners.inter_broker, probed);
    }
    check_refused(&format!("{ROLE},PLAINTEXT://:9092"), &["and no other"]);
    let restore = format!("{ROLE}\ntier.url=file:///b\ntier.restore.cluster.id=c");
    check_refused(&restore, &["set tier.restore.brokers"]);
}

#[test]
fn a_node_of_a_quorum_has_a_listener_for_the_others() {
    check_refused(
        "process.roles=controller",
        &["process.roles=broker,controller"],
    );
    let quorum = "controller.quorum.bootstrap.servers=a:1,b:1";
    check_refused(quorum, &["add a controller listener"]);
    let listeners = "listeners=PLAINTEXT://a:2,CONTROLLER://a:1";
    let config = config(&format!("{quorum}\n{listeners}"));
    assert_eq!(config.quorum, QuorumRole::WithPeers);
    let controller = config.listeners.controller.unwrap();
    assert_eq!(controller.advertised.to_string(), "a:1");
}

/// A node that wrongly believes it is the only controller would create a new cluster on an empty
/// disk.
#[test]
fn whoever_names_another_controller_is_not_alone() {
    let role = |key: &str, value: &str| {
        let listeners = "node.id=3\nlisteners=PLAINTEXT://c:2,CONTROLLER://c:1";
        config(&format!("{listeners}\ncontroller.quorum.{key}={value}")).quorum
    };
    for (key, value) in [
        ("bootstrap.servers", "a:1"),
        ("bootstrap.servers", "localhost:3"),
        ("voters", "1@c:1"),
    ] {
        assert_eq!(role(key, value), QuorumRole::WithPeers, "{value}");
    }
    for (key, value) in [
        ("bootstrap.servers", "c:1"),
        ("bootstrap.servers", "localhost:1"),
        ("voters", "3@localhost:1"),
    ] {
        assert_eq!(role(key, value), QuorumRole::Alone, "{value}");
    }
}

#[test]
fn other_controllers_on_the_same_machine_or_in_the_older_key_count() {
    let servers = "controller.quorum.bootstrap.servers";
    let listeners = "listeners=PLAINTEXT://127.0.0.2:2,CONTROLLER://127.0.0.2:1";
    for keys in [
        format!("{servers}=127.0.0.1:1,127.0.0.2:1"),
        format!("{servers}=127.0.0.2:1\ncontroller.quorum.voters=1@127.0.0.2:1,2@b:1"),
    ] {
        let role = config(&format!("{listeners}\n{keys}")).quorum;
        assert_eq!(role, QuorumRole::WithPeers, "{keys}");
    }
    let several = format!("{servers}=localhost:9093,localhost:9094");
    check_refused(&several, &["add a controller listener"]);
}

#[test]
fn a_broker_that_does_not_vote_knows_where_the_controllers_are() {
    let role = "process.roles=broker\n";
    check_refused(role, &["set controller.quorum.bootstrap.servers"]);
    for keys in [
        "controller.quorum.bootstrap.servers=a:1,[::1]:2",
        "controller.quorum.voters=1@a:1,2@[::1]:2\nnode.id=3",
    ] {
        let QuorumRole::Follower(controllers) = config(&format!("{role}{keys}")).quorum else {
            panic!("{keys} makes it a voter");
        };
        let controllers: Vec<_> = controllers.iter().map(ToString::to_string).collect();
        assert_eq!(controllers, ["a:1", "[::1]:2"]);
    }
    for (keys, problem) in [
        (
            "controller.quorum.bootstrap.servers=a",
            "write it as host:port",
        ),
        ("controller.quorum.voters=a:x", "write it as id@host:port"),
        ("controller.quorum.voters=1@a:1", "listed as a voter"),
        (
            "controller.quorum.bootstrap.servers=a:1\nlisteners=PLAINTEXT://a:2,CONTROLLER://a:1",
            "CONTROLLER is for controllers",
        ),
    ] {
        check_refused(&format!("{role}{keys}"), &[problem]);
    }
}

#[test]
fn whoever_waits_to_be_told_its_cluster_can_be_told() {
    let listeners = "listeners=PLAINTEXT://a:2,CONTROLLER://a:1\nadmin.bootstrap=true";
    check_refused(listeners, &["set admin.token.file"]);
    let token = "admin.token.file=/t\nadmin.bootstrap=true";
    check_refused(token, &["add a controller listener"]);
    assert!(config(&format!("{listeners}\nadmin.token.file=/t")).admin_bootstrap);
}

#[test]
fn the_older_name_of_the_node_id_still_works() {
    assert_eq!(config("broker.id=7").node_id, BrokerId(7));
    assert_eq!(config("broker.id=7\nnode.id=7").node_id, BrokerId(7));
    check_refused("broker.id=7\nnode.id=8", &["keep only node.id"]);
}

#[test]
fn unbounded_and_automatic_values_become_none() {
    let config = config(
        "queued.max.request.bytes=-1\nconnections.max.idle.ms=-1\nsocket.send.buffer.bytes=-1\n\
         admin.listener=",
    );
    assert_eq!(config.network.request_bytes_budget, None);
    assert_eq!(config.network.idle_timeout, None);
    assert_eq!(config.network.send_buffer_bytes, None);
    assert_eq!(config.admin_listener, None);
}

#[test]
fn the_relay_borrows_the_store_of_the_backup_except_in_a_rehearsal() {
    let tier = "tier.url=file:///a\n";
    let own = "tier.relay.url=file:///b\n";
    let rehearsal = "tier.restore.cluster.id=x\ntier.restore.rehearsal=true\n";
    for (lines, expected) in [
        (["", "", ""], None),
        ([tier, "", ""], Some("/a")),
        (["", own, ""], Some("/b")),
        ([tier, own, ""], Some("/b")),
        ([tier, "", rehearsal], None),
        ([tier, own, rehearsal], Some("/b")),
    ] {
        let folder = config(&lines.concat()).relay.store.map(|it| it.bucket);
        assert_eq!(folder.as_deref(), expected, "{lines:?}");
    }
    assert!(config(own).tier.store.is_none());
}

#[test]
fn a_mistake_in_the_store_of_the_relay_names_its_key_once() {
    check_refused("tier.relay.url=ftp://a", &["tier.relay.url", "unknown"]);
    check_refused("tier.relay.url=s3://a", &["tier.relay.url needs"]);
    check_refused(
        "tier.relay.url=s3://a\ntier.url=s3://b",
        &["tier.credentials"],
    );
}

#[test]
fn the_times_of_the_relay_stay_far_below_the_lag_limit() {
    for (text, expected) in [
        ("", (250, 1000)),
        ("replica.lag.time.max.ms=1200", (100, 200)),
    ] {
        let found = config(text).relay;
        assert_eq!(
            (found.interval.as_millis(), found.wait.as_millis()),
            expected
        );
    }
}

#[test]
fn a_near_miss_of_a_key_that_protects_something_prevents_the_start() {
    for (line, remedy) in [
        ("listener.name.ssl.crl.location=/a", "NAME.ssl.crl.location"),
        ("listener.name.a.crl.location=/a", "ssl.crl.location?"),
        ("listener.name.a.client.auth=required", "ssl.client.auth?"),
        ("ssl.crl.file=/a", "there is no such key"),
        ("audit.ouput=stdout", "audit.output?"),
        ("audit.enable=true", "there is no such key"),
        ("console.readonly=true", "console.read.only?"),
        ("console.ssl.enabled=true", "console.ssl.enable?"),
        ("sasl.oauthbearer.group.claim.name=a", "groups.claim.name?"),
    ] {
        check_refused(line, &[remedy]);
    }
}

#[test]
fn a_pasted_private_key_is_in_no_warning() {
    let warnings = load_text("MIGHAgEAMBMGByqGSM49AgEG").unwrap().warnings;
    assert!(warnings[0].place.ends_with("[hidden]"), "{warnings:?}");
}
