//! Runs the health checks for Argo CD in Lua 5.1, the version that Argo CD has.

#![allow(clippy::unwrap_used)]

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};

fn read_yaml(path: impl AsRef<Path>) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    serde_yaml::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// The script of each kind in the folder `crds`, under the key at which Argo CD looks for it.
fn scripts() -> Vec<String> {
    let patch = read_yaml("packaging/argo-cd/health.yaml");
    let definitions = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../crds")).unwrap();
    let script = |file: fs::DirEntry| {
        let spec = &read_yaml(file.path())["spec"];
        let group = spec["group"].as_str();
        let kind = spec["names"]["kind"].as_str();
        let group = group.unwrap();
        let kind = kind.unwrap();
        let key = format!("resource.customizations.health.{group}_{kind}");
        let script = patch["data"][key].as_str();
        script.expect("each kind has a health check").to_owned()
    };
    definitions.flatten().map(script).collect()
}

fn lua(value: &Value) -> String {
    let parts: Vec<_> = match value {
        Value::Null => return "nil".to_owned(),
        Value::Array(items) => items.iter().map(lua).collect(),
        Value::Object(fields) => {
            let field = |(name, value)| format!("[{name:?}] = {}", lua(value));
            fields.iter().map(field).collect()
        }
        _ => return value.to_string(),
    };
    format!("{{{}}}", parts.join(", "))
}

/// Checks the status and the message that all scripts give. A script sees only `obj` and `ipairs`.
#[track_caller]
fn assert_health(object: &Value, expected: &str) {
    let scripts = scripts();
    assert!(!scripts.is_empty());
    for script in scripts {
        let program = format!(
            "local check = assert(loadstring([==[{script}]==]))
             debug.setmetatable('', nil)
             local health = setfenv(check, {{obj = {}, ipairs = ipairs}})()
             io.write(health.status, ' ', health.message)",
            lua(object)
        );
        let output = Command::new("lua5.1").args(["-e", &program]).output();
        let output = output.expect("lua5.1 is installed, for example by scripts/test");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            expected,
            "{errors}"
        );
    }
}

/// A resource whose conditions in `holding` are true.
fn resource(holding: &[&str], reason: &str) -> Value {
    let condition = |type_| {
        let status = if holding.contains(&type_) {
            "True"
        } else {
            "False"
        };
        json!({ "type": type_, "status": status, "reason": reason, "message": "why" })
    };
    let conditions = ["Spread", "Ready", "Reconciling", "Stalled"].map(condition);
    json!({
        "metadata": { "generation": 2 },
        "spec": {},
        "status": { "observedGeneration": 2, "conditions": conditions },
    })
}

#[test]
fn the_conditions_decide_the_health() {
    for (holding, reason, health) in [
        (&["Ready"][..], "TopicReady", "Healthy"),
        (&["Reconciling"], "Rolling", "Progressing"),
        (&["Ready", "Reconciling"], "Rolling", "Progressing"),
        (&[], "Deleting", "Progressing"),
        (&["Stalled"], "Conflict", "Degraded"),
        (&["Ready", "Stalled"], "InvalidConfig", "Degraded"),
        (&["Ready"], "Paused", "Suspended"),
        (&[], "Paused", "Suspended"),
    ] {
        let expected = format!("{health} {reason}: why");
        assert_health(&resource(holding, reason), &expected);
    }
}

#[test]
fn a_paused_rollout_suspends_only_a_cluster_that_is_rolling() {
    for (holding, reason, expected) in [
        ("Reconciling", "Rolling", "Suspended Rolling: why"),
        ("Ready", "AllBrokersReady", "Healthy AllBrokersReady: why"),
    ] {
        let mut cluster = resource(&[holding], reason);
        cluster["spec"]["rollout"] = json!({ "paused": true });
        assert_health(&cluster, expected);
    }
}

#[test]
fn a_status_that_is_missing_or_old_says_nothing() {
    let waiting = "Progressing Waiting for the operator";
    for holding in ["Ready", "Stalled"] {
        let mut changed = resource(&[holding], "Any");
        changed["metadata"]["generation"] = 3.into();
        assert_health(&changed, waiting);
    }
    for status in [Value::Null, json!({}), json!({ "observedGeneration": 1 })] {
        let new = json!({ "metadata": { "generation": 1 }, "status": status });
        assert_health(&new, waiting);
    }
}
