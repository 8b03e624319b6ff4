#![allow(clippy::unwrap_used)]
use std::{fs, io::Read, path::PathBuf, time::Instant};

use odradek_protocol::acl::Operation;
use rustix::fs::{CWD, Mode, mkfifoat};
use serde_json::Value;
use tempfile::TempDir;

use super::{
    event::{Actor, EventOutcome},
    merge::Accesses,
    *,
};

fn start(folder: &TempDir, name: &str, more: &str) -> (AuditService, PathBuf) {
    let path = folder.path().join(name);
    let config = Config::for_test(
        folder.path(),
        &format!("audit.output={}\n{more}", path.display()),
    );
    let service = AuditService::start(&config, &Machine::real(), &mut Registry::default());
    (service.unwrap(), path)
}

fn actor(name: &str) -> Actor {
    Actor::new(name, ([127, 0, 0, 1], 1).into(), "TEST")
}

async fn delete(log: &AuditLog, topic: &str) -> bool {
    let event = Event::new(Kind::Change, actor("User:a"), "DeleteTopics");
    let mut change = log.change(event.on(Operation::Delete, "TOPIC", topic));
    let attempt = log.attempt(vec![&mut change]).await;
    attempt
        .map(|()| change.end(EventOutcome::Success, None))
        .is_ok()
}

fn parse(text: &str) -> Vec<Value> {
    text.lines()
        .map(|it| serde_json::from_str(it).unwrap())
        .collect()
}

fn finish(service: AuditService, path: PathBuf) -> Vec<Value> {
    // A busy machine may need longer than a stop waits.
    service.log.0.as_ref().unwrap().queue.close();
    service
        .ended
        .recv_timeout(Duration::from_mins(1))
        .unwrap()
        .unwrap();
    drop(service);
    parse(&fs::read_to_string(path).unwrap())
}

fn outcomes<'a>(events: &'a [Value], kind: &str) -> Vec<&'a str> {
    let events = events.iter().filter(|it| it["unmapped"]["kind"] == kind);
    events
        .map(|it| it["unmapped"]["outcome"].as_str().unwrap())
        .collect()
}

fn total(events: &[Value], kind: &str) -> u64 {
    let events = events.iter().filter(|it| it["unmapped"]["kind"] == kind);
    events.map(|it| it["count"].as_u64().unwrap_or(1)).sum()
}

#[tokio::test]
async fn a_flood_of_failed_logins_is_counted_in_few_lines_beside_a_deletion() {
    let folder = TempDir::new().unwrap();
    let (service, path) = start(&folder, "log", "");
    for number in 0..100_000 {
        service.log.record(Event::login(
            actor(&number.to_string()),
            "PLAIN",
            Some("wrong"),
        ));
    }
    assert!(delete(&service.log, "orders").await);
    let events = finish(service, path);
    assert_eq!(outcomes(&events, "change"), ["attempt", "success"]);
    assert_eq!(
        (outcomes(&events, "login").len(), total(&events, "login")),
        (102, 100_000)
    );
}

#[tokio::test]
async fn a_hanging_sink_blocks_nobody_keeps_changes_and_announces_its_gap_once() {
    let folder = TempDir::new().unwrap();
    mkfifoat(CWD, folder.path().join("pipe"), Mode::RWXU).unwrap();
    let (service, path) = start(&folder, "pipe", "");
    for number in 0..20_000 {
        service
            .log
            .record(Event::login(actor(&format!("{number:255}")), "PLAIN", None));
    }
    service.log.set_kinds("");
    service.log.set_kinds("change");
    assert!(delete(&service.log, "orders").await);
    service.log.0.as_ref().unwrap().queue.close();
    let mut text = String::new();
    fs::File::open(path)
        .unwrap()
        .read_to_string(&mut text)
        .unwrap();
    let events = parse(&text);
    assert_eq!(outcomes(&events, "change"), ["attempt", "success"]);
    let gaps = events
        .iter()
        .filter_map(|it| it["unmapped"]["data"]["login"].as_u64());
    assert_eq!(gaps.collect::<Vec<_>>(), [20_000 - total(&events, "login")]);
    assert!(
        events
            .iter()
            .zip(1..)
            .all(|(it, number)| it["metadata"]["sequence"] == number)
    );
}

#[tokio::test]
async fn changes_are_refused_until_a_sink_that_never_worked_recovers() {
    let folder = TempDir::new().unwrap();
    let (service, path) = start(&folder, "missing/log", "audit.failure=refuse-changes");
    service.log.set_kinds("");
    assert!(!delete(&service.log, "orders").await);
    fs::create_dir(path.parent().unwrap()).unwrap();
    let began = Instant::now();
    while !delete(&service.log, "orders").await {
        assert!(began.elapsed() < Duration::from_mins(1));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let events = finish(service, path);
    let outcomes = outcomes(&events, "change");
    assert!(
        outcomes.starts_with(&["attempt", "failure"])
            && outcomes.ends_with(&["attempt", "success"])
    );
}

#[tokio::test]
async fn a_dropped_change_has_an_unknown_outcome_and_a_name_stays_one_string() {
    let folder = TempDir::new().unwrap();
    let (service, path) = start(&folder, "log", "");
    let name = format!("a\n\"}}\u{2028}\u{85}{}", "ä".repeat(500));
    let mut change = service
        .log
        .change(Event::new(Kind::Change, actor(&name), "DeleteTopics"));
    service.log.attempt(vec![&mut change]).await.unwrap();
    drop(change);
    let events = finish(service, path.clone());
    assert_eq!(outcomes(&events, "change"), ["attempt", "unknown"]);
    let [attempt, outcome] = [1, 2].map(|it| events[it]["metadata"]["correlation_uid"].as_str());
    assert_eq!(attempt.unwrap(), outcome.unwrap());
    assert_eq!(events[1]["actor"]["user"]["name"], name[..255]);
    assert!(
        !fs::read_to_string(path)
            .unwrap()
            .contains(['\u{2028}', '\u{85}'])
    );
}

#[test]
fn a_connection_counts_its_accesses_and_begins_again_in_the_next_interval() {
    let accesses = Accesses::default();
    let event = Event::new(Kind::Access, actor("a"), "Fetch");
    for _ in 0..2 {
        let mut merger = Merger::default();
        let mut calls = 0;
        for _ in 0..10 {
            accesses.note("orders", || {
                calls += 1;
                merger.add(event.clone(), |_| true)
            });
        }
        let repeats: Vec<_> = merger.close(7).map(|it| it.repeats).collect();
        assert_eq!((calls, repeats), (1, vec![Some((9, 0))]));
    }
}

#[test]
fn files_rotate_between_lines_and_survive_a_cut_line_and_a_deletion() {
    let folder = TempDir::new().unwrap();
    let config = Config::for_test(folder.path(), "audit.output=stdout")
        .audit
        .unwrap();
    let path = folder.path().join("audit.log");
    fs::write(&path, "cu").unwrap();
    let file = Some(path.clone());
    let mut sink = sink::Sink::new(AuditConfig {
        file,
        file_bytes: 5,
        file_count: 3,
        ..config
    });
    let mut write = |number| {
        sink.write(format!("{number}\n").as_bytes(), &mut 0)
            .unwrap();
    };
    let read = |end| fs::read_to_string(format!("{}{end}", path.display())).unwrap_or_default();
    write(1);
    assert_eq!(read(""), "cu\n1\n");
    (2..=6).for_each(&mut write);
    assert_eq!(
        ["", ".1", ".2", ".3"].map(read),
        ["6\n", "4\n5\n", "2\n3\n", ""]
    );
    fs::remove_file(&path).unwrap();
    write(7);
    assert_eq!(read(""), "7\n");
}

#[tokio::test]
async fn a_large_request_of_a_user_with_many_groups_loses_no_event() {
    let folder = TempDir::new().unwrap();
    let (service, path) = start(&folder, "log", "");
    let groups = vec!["x".repeat(10_000); 10].into();
    let event = Event::new(
        Kind::Change,
        Actor {
            groups,
            ..actor("a")
        },
        "CreateAcls",
    );
    let mut changes: Vec<_> = (0..600)
        .map(|_| service.log.change(event.clone()))
        .collect();
    service
        .log
        .attempt(changes.iter_mut().collect())
        .await
        .unwrap();
    drop(changes);
    assert_eq!(total(&finish(service, path), "change"), 1200);
}

#[tokio::test]
async fn changes_that_keep_failing_are_counted_in_few_lines_and_a_success_has_its_own() {
    for (mode, names, lines_max) in [("continue", 5000, 300), ("refuse-changes", 1, 6)] {
        let folder = TempDir::new().unwrap();
        let (service, path) = start(&folder, "log", &format!("audit.failure={mode}"));
        let outcomes_of_client = [EventOutcome::Failure; 5000]
            .into_iter()
            .chain([EventOutcome::Success]);
        for (number, outcome) in outcomes_of_client.enumerate() {
            let event = Event::new(Kind::Change, actor("User:a"), "CreateTopics");
            let name = (number % names).to_string();
            let mut change = service
                .log
                .change(event.on(Operation::Create, "TOPIC", &name));
            service.log.attempt(vec![&mut change]).await.unwrap();
            change.end(outcome, None);
        }
        let mut events = finish(service, path);
        assert!(outcomes(&events, "change").len() <= lines_max, "{mode}");
        events.retain(|it| it["unmapped"]["outcome"] != "attempt");
        assert_eq!(total(&events, "change"), 5001);
        assert!(outcomes(&events, "change").contains(&"success"));
    }
}

#[test]
fn many_groups_and_many_addresses_leave_room_for_the_denials_of_others() {
    let mut merger = Merger::default();
    let mut written = Vec::new();
    let mut refuse = |event: Event| {
        merger.add(event, |it| {
            written.push(it);
            true
        });
    };
    let denial = |actor, name: &str| {
        Event::new(Kind::Denial, actor, "Metadata").on(Operation::Describe, "TOPIC", name)
    };
    let groups: Arc<[String]> = vec!["x".repeat(40); 150].into();
    for number in 0..20_000_u32 {
        let mut analyst = actor(&format!("analyst-{}", number % 4));
        analyst.groups = Arc::clone(&groups);
        analyst
            .address
            .set_ip(std::net::Ipv4Addr::from(number % 50).into());
        refuse(denial(analyst, &number.to_string()));
        let mut stranger = actor("stranger");
        stranger
            .address
            .set_ip(std::net::Ipv4Addr::from(number).into());
        refuse(Event::login(stranger, "PLAIN", Some("wrong")));
    }
    refuse(denial(actor("bob"), "payroll"));
    let last = written.pop().unwrap();
    assert_eq!(last.actor.unwrap().principal.0, "bob");
    assert_eq!(last.resource.unwrap().1.0, "payroll");
}
