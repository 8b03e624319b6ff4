//! The tools read files as people save and share them.

use std::fs;

use odradek_harness::broker::Broker;
use tempfile::TempDir;

use super::said_by;

/// A text as Windows PowerShell saves it: UTF-16 with a byte order mark, and `\r\n`.
fn saved(folder: &TempDir, name: &str, text: &str) -> String {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let bytes: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let path = folder.path().join(name);
    fs::write(&path, bytes).unwrap();
    path.display().to_string()
}

#[test]
fn one_client_file_and_files_from_windows_work_with_the_tools() {
    let broker = Broker::start();
    let folder = TempDir::new().unwrap();
    let shared = "acks=all\nclient.dns.lookup=use_all_dns_ips\nenable.auto.commit=true\n\
                  key.deserializer=org.apache.kafka.common.serialization.StringDeserializer\n";
    let client = saved(&folder, "client.properties", shared);
    let ok = |arguments: &str, input: &str| {
        let address = format!("PLAINTEXT://{}", broker.bootstrap());
        let arguments = format!("{arguments} --command-config {client}");
        let (code, out, error) = said_by(&address, &arguments, input);
        assert_eq!(code, 0, "{arguments}: {out}{error}");
        assert!(!error.contains("Warning"), "{arguments}: {error}");
        out
    };
    ok("topics --create --topic t --partitions 1", "");
    ok("console-producer --topic t", "\u{feff}one\rtwo\r\nthree");
    let consume = "console-consumer --topic t --partition 0 --offset 0 --max-messages 3";
    assert_eq!(ok(consume, ""), "one\ntwo\nthree\n");

    let reset = "consumer-groups --reset-offsets --group==g --group h --export --dry-run";
    let both = saved(&folder, "both.csv", "'=g;t;0;2\nh;t;0;1\n");
    let exported = ok(&format!("{reset} --from-file {both}"), "");
    assert_eq!(exported, "'=g,t,0,2\nh,t,0,1\n\n");

    let json = "{\"partitions\": [\n{\"topic\": \"t\", \"partition\": 0, \"offset\": 1}]}\n";
    let json = saved(&folder, "delete.json", json);
    let deleted = ok(&format!("delete-records --offset-json-file {json}"), "");
    assert!(deleted.ends_with("low_watermark: 1\n"), "{deleted}");
}

#[test]
fn an_error_in_a_file_names_the_value() {
    let broker = Broker::start();
    let folder = TempDir::new().unwrap();
    let run = |arguments: &str| said_by(&broker.bootstrap(), arguments, "");
    assert_eq!(run("topics --create --topic t --partitions 1").0, 0);
    let reset = "consumer-groups --reset-offsets --group g --dry-run --from-file";
    let reassign = "reassign-partitions --execute --reassignment-json-file";
    let plan = r#"{"partitions": [{"topic": "oders", "partition": 0, "replicas": [1]}]}"#;
    for (tool, text, value) in [
        (reset, "t,0,1.2E+11", "1.2E+11"),
        (reset, "t,0,0\noders,0,0", "oders"),
        (reset, "or ders,0,0", "or ders"),
        (reset, "t,7,0", "t-7"),
        (reset, "biling,t,0,0", "biling"),
        (reassign, plan, "oders"),
        (reassign, &plan.replace('0', "1.2E+11"), "1.2E+11"),
        (
            "configs --alter --topic t --add-config-file",
            "retention.ms=1.2E+11",
            "1.2E+11",
        ),
    ] {
        let (code, out, error) = run(&format!("{tool} {}", saved(&folder, "file", text)));
        let said = out + &error;
        assert!(code != 0 && said.contains(value), "{text}: {code}: {said}");
    }
}
