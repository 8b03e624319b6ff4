//! Checks the dependencies (arrows) between the modules of one crate. No module may use a module of
//! a higher layer, and modules may not form a cycle.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Findings,
    modules::{Arrow, Modules},
};

/// Folders whose modules form layers, one line for each layer, highest first. A module may use the
/// modules of lower lines. Modules of one line may not use each other.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "broker/src",
        &[
            "process simulation",
            "node",
            "status",
            "network",
            "api",
            "mirror",
            "share",
            "fetch coordinator liveness quota",
            "tier relay",
            "replica",
            "metadata",
            "preparation",
            "peer",
            "telemetry",
            "audit authentication",
            "disk",
            "machine",
            "diagnostics",
        ],
    ),
    (
        "broker/src/replica",
        &[
            "manager",
            "apply gauges loss_reports",
            "background",
            "replication",
            "cuts hand_over unrecovered",
            "replicas",
            "checkpoints",
            "catalog deletions",
            "slow_disk",
            "partition",
            "log_dirs compaction_debt cold_cache flow hung_disk lost_leaders",
        ],
    ),
    (
        "crates/console/src",
        &[
            "server",
            "gate",
            "changes",
            "pages",
            "records",
            "visit",
            "login",
            "kafka documents",
            "web",
            "show",
            "broker routes settings",
        ],
    ),
    (
        "operator/src",
        &[
            "run",
            "connector",
            "connect",
            "mirror",
            "user",
            "topic",
            "cluster",
            "brokers",
            "credentials",
            "pki",
            "kubernetes",
            "crd",
        ],
    ),
    (
        "operator/src/cluster",
        &[
            "reconcile",
            "decide",
            "gather survey",
            "status",
            "upkeep",
            "operate",
            "quorum",
            "protection",
            "tls",
            "confine",
            "confine",
            "error",
            "resources input",
            "observe",
            "context",
            "model",
        ],
    ),
];

pub(super) fn check(modules: &Modules<'_>, findings: &mut Findings) {
    let arrows = modules.arrows();
    for (folder, layers) in LAYERS {
        check_layers(folder, layers, modules, &arrows, findings);
    }
    let mut by_folder: BTreeMap<&str, Vec<&Arrow<'_>>> = BTreeMap::new();
    for arrow in arrows.iter().filter(|arrow| arrow.from != arrow.to) {
        by_folder.entry(arrow.folder).or_default().push(arrow);
    }
    for (folder, arrows) in by_folder {
        check_circles(folder, arrows, findings);
    }
}

fn check_layers(
    folder: &str,
    layers: &[&str],
    modules: &Modules<'_>,
    arrows: &[Arrow<'_>],
    findings: &mut Findings,
) {
    let layer = |module: &str| {
        let has_module = |line: &&str| line.split(' ').any(|name| name == module);
        layers.iter().position(has_module)
    };
    for module in modules.in_folder(folder) {
        if layer(module).is_none() {
            let what = "add this module to xtask/src/tidy/layers.rs";
            findings.add_whole(format!("{folder}/{module}: {what}"));
        }
    }
    for arrow in arrows.iter().filter(|arrow| arrow.folder == folder) {
        let Arrow {
            from, to, place, ..
        } = arrow;
        if from != to && layer(to) <= layer(from) {
            findings.add_whole(format!("{place}: {from} may not use {to}"));
        }
    }
}

fn check_circles(folder: &str, mut arrows: Vec<&Arrow<'_>>, findings: &mut Findings) {
    while let Some(circle) = circle(&arrows) {
        let steps = circle.iter().map(|arrow| {
            let Arrow {
                from, to, place, ..
            } = arrow;
            format!("{from} uses {to} ({place})")
        });
        let steps: Vec<_> = steps.collect();
        findings.add_whole(format!("{folder}: a circle: {}", steps.join(", ")));
        // Look for other cycles without this one.
        arrows.retain(|arrow| !circle.iter().any(|step| step.from == arrow.from));
    }
}

/// A shortest cycle through the first module that is part of one.
fn circle<'a, 'f>(arrows: &[&'a Arrow<'f>]) -> Option<Vec<&'a Arrow<'f>>> {
    let modules: BTreeSet<&str> = arrows.iter().map(|arrow| arrow.from).collect();
    modules
        .iter()
        .find_map(|module| way(module, module, arrows))
}

/// The shortest path from one module to another, arrow by arrow.
fn way<'a, 'f>(start: &str, end: &str, arrows: &[&'a Arrow<'f>]) -> Option<Vec<&'a Arrow<'f>>> {
    // The arrow by which each module was reached first.
    let mut reached_by: BTreeMap<&str, &'a Arrow<'f>> = BTreeMap::new();
    let mut outermost = vec![start];
    while !outermost.is_empty() && !reached_by.contains_key(end) {
        let mut next = Vec::new();
        for arrow in arrows
            .iter()
            .filter(|arrow| outermost.contains(&arrow.from))
        {
            if !reached_by.contains_key(arrow.to) {
                reached_by.insert(arrow.to, arrow);
                next.push(arrow.to);
            }
        }
        outermost = next;
    }
    let mut way = vec![*reached_by.get(end)?];
    while let Some(first) = way.last().filter(|arrow| arrow.from != start) {
        way.push(reached_by.get(first.from)?);
    }
    way.reverse();
    Some(way)
}

#[cfg(test)]
mod tests {
    use super::{
        super::{File, syntax},
        *,
    };

    /// The findings for a folder `a/src` with these files.
    fn findings(files: &[(&str, &str)], layers: &[&str]) -> Vec<String> {
        let files: Vec<File> = files
            .iter()
            .map(|(name, text)| File {
                path: format!("a/src/{name}.rs"),
                text: (*text).to_owned(),
            })
            .collect();
        let sources: Vec<_> = files
            .iter()
            .map(|file| (file, syntax::read(&file.text).expect("the text is Rust")))
            .collect();
        let modules = Modules::new(&sources);
        let arrows = modules.arrows();
        let mut findings = Findings::default();
        if !layers.is_empty() {
            check_layers("a/src", layers, &modules, &arrows, &mut findings);
        }
        let arrows: Vec<_> = arrows
            .iter()
            .filter(|arrow| arrow.folder == "a/src")
            .collect();
        check_circles("a/src", arrows, &mut findings);
        findings.0
    }

    #[test]
    fn upper_modules_use_lower_ones_and_never_the_other_way() {
        let files = [
            ("api", "use crate::{disk::Pool, fetch};"),
            ("fetch", "use crate::disk::Pool;"),
            ("disk", ""),
        ];
        assert_eq!(findings(&files, &["api", "fetch", "disk"]), [""; 0]);
        let expected = ["a/src/fetch.rs:1: fetch may not use disk"];
        assert_eq!(findings(&files, &["api", "fetch disk"]), expected);
        let expected = ["a/src/disk: add this module to xtask/src/tidy/layers.rs"];
        let without_disk = findings(&files[..1], &["api"]);
        assert_eq!(without_disk, [""; 0]);
        assert_eq!(findings(&files[2..], &["api"]), expected);
    }

    #[test]
    fn a_circle_is_found_through_names_that_the_folder_re_exports() {
        let files = [
            ("lib", "pub use manager::Manager;"),
            ("manager", "use crate::partition::Partition;"),
            ("partition/mod", "mod queue;"),
            ("partition/queue", "fn f(manager: &crate::Manager) {}"),
        ];
        let circle = "a/src: a circle: manager uses partition (a/src/manager.rs:1), partition uses \
                      manager (a/src/partition/queue.rs:1)";
        assert_eq!(findings(&files, &[]), [circle]);
    }
}
