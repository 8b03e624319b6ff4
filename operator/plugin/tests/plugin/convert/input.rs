//! Files, folders, standard input and a running cluster.

use serde_json::json;

use super::{POOLS, ZOOKEEPER, convert, documents, edited, is, resources};
use crate::fake::Fake;

#[test]
fn the_way_of_saving_changes_nothing() {
    let expected = resources(&convert(POOLS));
    for text in [
        format!("\u{feff}{}", POOLS.replace('\n', "\r\n")),
        format!("---\n# empty\n---\n{POOLS}\n...\n---\n"),
        json!({ "kind": "List", "items": documents(POOLS) }).to_string(),
    ] {
        assert_eq!(resources(&convert(&text)), expected);
    }
    let fake = Fake::new();
    fake.answer("all.YML", POOLS);
    assert_eq!(resources(&fake.run("convert -f .")), expected);
    let piped = format!(
        "'{}' convert -f - <all.YML",
        env!("CARGO_BIN_EXE_kubectl-odradek")
    );
    assert_eq!(resources(&fake.shell(&piped)), expected);
}

#[test]
fn unusable_input_is_named() {
    for (text, message) in [
        ("", "no Kafka"),
        ("a: [\nb: c: d", "line 2"),
        ("a: 1\na: 2", "duplicate"),
        ("name: {{ .Values.name }}", "render templates"),
        ("kind: KafkaUser", "apiVersion"),
        (&POOLS.replace("KafkaUser", "KafkaUsers"), "no kind"),
        (&POOLS.replace("inside", "in side"), "letters and digits"),
        (&ZOOKEEPER.replace("v1beta2", "v1beta1"), "v1beta2 or v1"),
        (&format!("{POOLS}---\n{POOLS}"), "twice"),
    ] {
        convert(text).fails_with(message);
    }
    Fake::new()
        .run("convert -f gone")
        .fails_with("cannot read gone");
}

#[test]
fn the_command_names_the_cluster_if_the_input_leaves_doubt() {
    let fake = Fake::new();
    fake.answer("a", POOLS);
    fake.answer(
        "b",
        &edited(ZOOKEEPER, "  labels: {strimzi.io/cluster: mill}\n", ""),
    );
    fake.run("convert -f a -f b").fails_with("name one");
    fake.run("convert -f b").fails_with("no label");
    let named = fake.run("convert mill -f b");
    assert!(named.errors.contains("KafkaTopic/grain: it is converted"));
    fake.answer(
        "c",
        &edited(ZOOKEEPER, ", labels: {strimzi.io/cluster: mill}", ""),
    );
    fake.run("convert mill -f c")
        .fails_with("refused: KafkaUser/miller: it has no label");
    fake.run("convert dock -f a").fails_with("no resource");
    fake.run("convert -f a --name A").fails_with("--name");
    let all = resources(&fake.run("convert mill -f a -f b --name wheel -n farm"));
    assert_eq!(all.len(), 3);
    is(&all[0]["metadata"], "{name: wheel, namespace: farm}");
    is(&all[2]["spec"]["cluster"], "wheel");
}

#[test]
fn a_running_cluster_is_read_with_its_watched_namespace() {
    let fake = Fake::new();
    let mut all = documents(ZOOKEEPER);
    all[0]["metadata"] = json!({ "name": "mill", "namespace": "farm", "uid": "1" });
    all[0]["spec"]["entityOperator"]["userOperator"]["watchedNamespace"] = "staff".into();
    all[0]["spec"]["kafka"]["authorization"]["type"] = "simple".into();
    all[3]["metadata"]["namespace"] = "staff".into();
    all[3]["spec"]["authentication"]["type"] = "scram-sha-512".into();
    for (subject, at) in [("kafkas", 0), ("kafkatopics", 2), ("kafkausers", 3)] {
        fake.answer(subject, &json!({ "items": [all[at]] }));
    }
    let run = fake.run("convert");
    is(
        &resources(&run)[2]["metadata"],
        "{name: miller, namespace: farm}",
    );
    assert!(fake.calls("kafkausers")[0].contains("cluster=mill --namespace=staff"));
    assert!(
        run.errors
            .contains("copy staff farm miller-odradek-password")
    );
    assert!(fake.calls("secret").is_empty());
}

#[test]
fn invisible_characters_and_misspelled_keys_are_named() {
    let user = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaUser";
    for (old, new, message) in [
        ("  ", "\t", "Line 4 is indented with a tab"),
        ("  ", "\u{a0}\u{a0}", "no-break space"),
        (" ", "\u{a0}", "U+00A0"),
        ("  quotas", "  \u{200b}quotas", "U+200B"),
        ("kind: KafkaUser", "Kind: KafkaUser", "write kind"),
        ("items:", "Items:", "write items"),
        (
            user,
            "ApiVersion: kafka.strimzi.io/v1\nKind: KafkaUser",
            "write apiVersion",
        ),
        (
            user,
            "api: kafka.strimzi.io/v1\ntype: KafkaUser",
            "write apiVersion",
        ),
    ] {
        convert(&edited(POOLS, old, new)).fails_with(message);
    }
}

#[test]
fn no_wrapper_hides_a_resource() {
    let mut lists = documents(POOLS);
    for item in &mut lists {
        let head = ["kind", "apiVersion"].map(|it| item.as_object_mut().unwrap().remove(it));
        let [kind, version] = head.map(Option::unwrap_or_default);
        let kind = format!("{}List", kind.as_str().unwrap());
        *item = json!({ "kind": kind, "apiVersion": version, "items": [item] });
    }
    let converted = convert(&json!(lists).to_string());
    assert_eq!(resources(&converted), resources(&convert(POOLS)));
    let template = json!({ "kind": "Template", "objects": documents(POOLS) });
    convert(&template.to_string()).fails_with("oc process");
    let headless = json!({ "metadata": { "labels": { "strimzi.io/cluster": "shop" } } });
    convert(&headless.to_string()).fails_with("no kind");
}

#[test]
fn input_beyond_a_limit_is_refused_with_that_limit() {
    let aliases = |anchor: String| format!("a: &a {anchor}\nb: [{}]", "*a,".repeat(2000));
    for (text, message) in [
        ("{\"a\":".repeat(100_000), "100 levels"),
        (format!("a: {}", "[".repeat(1_000_000)), "100 levels"),
        ("- ".repeat(101), "100 levels"),
        ("&a [*a]".to_owned(), "100 levels"),
        (aliases("x".repeat(2000)), "aliases"),
        (
            aliases(format!("!tag [{}]", "x,1,-1,0.5,true,~,".repeat(100))),
            "aliases",
        ),
        (format!("[{}]", "x,".repeat(4_000_000)), "4 million"),
    ] {
        convert(&text).fails_with(message);
    }
    let program = env!("CARGO_BIN_EXE_kubectl-odradek");
    let endless = format!("'{program}' convert -f - </dev/zero");
    Fake::new().shell(&endless).fails_with("64 MiB");
}

#[test]
fn odd_characters_in_a_comment_and_cyclic_links_change_nothing() {
    let fake = Fake::new();
    fake.answer(
        "all.yaml",
        &format!("#\t\u{a0}{}\n{POOLS}", "[".repeat(1000)),
    );
    fake.shell("ln -s . a && ln -s . b").succeeds_with("");
    assert_eq!(
        resources(&fake.run("convert -f .")),
        resources(&convert(POOLS))
    );
}
