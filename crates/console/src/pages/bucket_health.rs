//! Says in words what is wrong with the bucket and the backup. Pure.
//!
//! **Invariant:** a sentence of a broker is shown only if `sees` accepts each topic and each group
//! that it names.

use std::collections::BTreeMap;

use odradek_admin_api::bucket::TierProblem;
use odradek_admin_api::bucket::TierState;
use odradek_admin_api::bucket::TierStatus;
use odradek_protocol::acl::ResourceType;

use crate::show::{
    Tone,
    table::Cell,
    text::{list, sentence},
    units::{duration, plural},
    view::Finding,
};

/// The id of a broker, and its report.
pub(super) type Report = (i32, TierStatus);

type Sees<'a> = &'a dyn Fn(ResourceType, &str) -> bool;

/// Brokers with the same problem share one finding.
pub(super) fn findings(reports: &[Report], sees: Sees<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let waiting: usize = reports.iter().map(|it| it.1.partitions_restoring).sum();
    if 0 < waiting {
        let verb = if waiting == 1 { "waits" } else { "wait" };
        let title = format!("{} {verb} for the bucket", plural(waiting, "partition"));
        let effect = "Clients cannot read or write there until the leaders have their records.";
        findings.push(Finding::new(Tone::Bad, title).detail(effect));
    }
    let mut by_reason = BTreeMap::<_, (Vec<_>, _)>::new();
    for (id, tier) in reports {
        if let Some(problem) = &tier.problem {
            let entry = by_reason.entry(&problem.reason);
            entry.or_insert((Vec::new(), problem)).0.push(id);
        }
    }
    for (reason, (ids, problem)) in by_reason {
        let who = if ids.len() == 1 { "broker" } else { "brokers" };
        let title = match reason.as_str() {
            // Every broker reports these, whichever causes them.
            "BackupLate" | "PartitionOffline" | "FirstBackup" => {
                format!("The backup is held up: {reason}")
            }
            _ => format!("The bucket has a problem on {who} {}: {reason}", list(ids)),
        };
        findings.push(Finding::new(Tone::Bad, title).detail(message(problem, sees)));
    }
    let late = reports.iter().filter(|it| it.1.is_backup_late());
    if let Some(age_ms) = late.filter_map(|it| it.1.backup_age_ms).max() {
        let title = format!("The backup is {} old", duration(age_ms as f64));
        let effect = "A disaster would lose the records and the changes of that time.";
        findings.push(Finding::new(Tone::Warning, title).detail(effect));
    }
    findings
}

/// The failure of a log has a path, which may name a topic in any form.
fn message(problem: &TierProblem, sees: Sees<'_>) -> String {
    if problem.reason == "LogFailed" || !may_show(&problem.message, sees) {
        return "The broker's log has the cause.".to_owned();
    }
    // The message may end with a value to copy, so it gets no full stop.
    problem.message.clone()
}

/// The age of the oldest backup of these brokers, or why there is none.
pub(super) fn backup_age(reports: &[Report]) -> Cell {
    let tiers = || {
        reports
            .iter()
            .map(|it| &it.1)
            .filter(|it| it.backup_enabled)
    };
    let ages: Option<Vec<_>> = tiers().map(|it| it.backup_age_ms).collect();
    match ages.map(|it| it.into_iter().max()) {
        None => Cell::badge(Tone::Warning, "No backup yet"),
        Some(None) => Cell::text("No backup"),
        Some(Some(ms)) if tiers().any(TierStatus::is_backup_late) => {
            Cell::badge(Tone::Warning, duration(ms as f64))
        }
        Some(Some(ms)) => Cell::text(duration(ms as f64)),
    }
}

pub(super) fn state(tier: &TierStatus) -> Cell {
    let tone = match tier.state {
        _ if tier.problem.is_some() => return Cell::badge(Tone::Bad, "Problem"),
        TierState::Active => Tone::Good,
        TierState::Rehearsal => Tone::Neutral,
        TierState::Fenced => Tone::Bad,
        _ => Tone::Warning,
    };
    Cell::badge(
        tone,
        sentence(&tier.state.to_string()).trim_end_matches('.'),
    )
}

/// The brokers write a group in quotes, a topic after the word "topic", and a partition as
/// `orders-2`. The form decides, because the topic or the group may be deleted by now.
pub(super) fn may_show(text: &str, sees: Sees<'_>) -> bool {
    let quoted = text.strip_prefix("The group \"");
    let (group, text) = match quoted.and_then(|it| it.rsplit_once('"')) {
        Some((group, rest)) => (Some(group), rest),
        None => (None, text),
    };
    let unescaped =
        |it: &str| serde_json::from_str(&format!("\"{it}\"")).unwrap_or_else(|_| it.to_owned());
    let topics = text.strip_prefix("The topic ").into_iter();
    let topics = topics.filter_map(|rest| rest.split(' ').next());
    let of_partitions = text.split(' ').filter_map(|word| {
        let (topic, index) = word.trim_end_matches([',', '.', ':']).rsplit_once('-')?;
        // The name of an object has a slash, and no topic has one.
        (index.parse::<u32>().is_ok() && !topic.contains('/')).then_some(topic)
    });
    let mut topics = topics.chain(of_partitions);
    group.is_none_or(|it| sees(ResourceType::Group, &unescaped(it)))
        && topics.all(|it| sees(ResourceType::Topic, it))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backed_up(age_ms: Option<u64>, backup_interval_ms: u64) -> Report {
        let tier = TierStatus {
            backup_enabled: true,
            backup_age_ms: age_ms,
            backup_interval_ms,
            ..TierStatus::default()
        };
        (1, tier)
    }

    fn titles(reports: &[Report]) -> Vec<String> {
        let found = findings(reports, &|_, _| true).into_iter();
        found.map(|it| it.title).collect()
    }

    #[test]
    fn the_oldest_backup_counts_and_is_late_after_six_intervals() {
        let good = [(29_000, 100), (60_000, 10_000)];
        let mut reports = Vec::from(good.map(|(age, every)| backed_up(Some(age), every)));
        assert!(titles(&reports).is_empty());
        assert_eq!(backup_age(&reports).text, "1 min");
        reports.push(backed_up(Some(90_000), 10_000));
        assert_eq!(titles(&reports), ["The backup is 1.5 min old"]);
        reports.push(backed_up(None, 10_000));
        assert_eq!(backup_age(&reports).text, "No backup yet");
        assert_eq!(backup_age(&[(1, TierStatus::default())]).text, "No backup");
    }

    #[test]
    fn brokers_share_a_finding_and_no_path_is_shown() {
        let report = |id, reason: &str| {
            let reason = reason.to_owned();
            let message = "/data/secret-0/0.log".to_owned();
            let tier = TierStatus {
                problem: Some(TierProblem { reason, message }),
                partitions_restoring: 2,
                ..TierStatus::default()
            };
            (id, tier)
        };
        let reports = [report(1, "LogFailed"), report(3, "LogFailed")];
        let expected = [
            "4 partitions wait for the bucket",
            "The bucket has a problem on brokers 1, 3: LogFailed",
        ];
        assert_eq!(titles(&reports), expected);
        assert!(!format!("{:?}", findings(&reports, &|_, _| true)).contains("secret"));
    }

    #[test]
    fn a_sentence_is_hidden_if_it_names_a_hidden_topic_or_group() {
        let sees = |_, name: &str| matches!(name, "open" | "a \"b-1\"");
        for (text, expected) in [
            ("The offsets 1 to 1 of open-0 are lost: why.", true),
            ("The offsets 1 to 1 of open-1-0 are lost: why.", false),
            ("The transaction in secret-0, from offset 3 on.", false),
            ("The topic secret has remote.log.copy.disable=true.", false),
            ("The object checkpoints/000001-000000000002 is lost.", true),
            (r#"The group "a \"b-1\"" goes back in open-0, so."#, true),
            (r#"The group "open" goes back in secret-0, so."#, false),
            (r#"The group "secret" goes back in open-0, so."#, false),
        ] {
            assert_eq!(may_show(text, &sees), expected, "{text}");
        }
    }
}
