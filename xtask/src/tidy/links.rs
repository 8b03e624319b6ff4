//! Finds links, anchors and names of files that lead nowhere.
//!
//! - In Markdown, each relative link must lead to a file, and its anchor to a heading. The
//!   documents about the whole repository must also name real paths in backticks.
//! - In every file, each name of a page below `docs` must be real, and so must a quoted heading
//!   before it. Error messages and comments send people to these pages.
//!
//! Internet addresses are not followed.

use std::collections::{BTreeMap, BTreeSet};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use regex::Regex;

use super::{File, Findings};

/// A page with its anchor, maybe after a quoted heading. The start of a longer path is matched
/// too, so that pages of other projects can be left out.
const PAGE: &str = r#"(?x)
    (?: "(?<heading> [A-Z][^"\\\n]* ) \\?" \s (?: in | of ) \s `? )?
    (?<start> [\w/.-]*? ) \b (?<page> docs/[\w/-]+\.md (?: \#[\w-]+ )? )
"#;

/// The folders whose paths are checked in backticks.
const FOLDERS: [&str; 10] = [
    "bin/",
    "broker/",
    "charts/",
    "config/",
    "crates/",
    "crds/",
    "docs/",
    "operator/",
    "tests/",
    "xtask/",
];

/// `paths` are all files of the repository, and `files` those that are text.
pub(super) fn check(paths: &[String], files: &[File], findings: &mut Findings) {
    let pages = files.iter().filter(|file| file.is_markdown());
    let anchors = pages.map(|file| (file.path.as_str(), anchors(&file.text)));
    let targets = Targets {
        paths,
        anchors: anchors.collect(),
    };
    let page = Regex::new(PAGE).expect("the pattern is valid");
    for file in files {
        let mut references = named_pages(&page, &file.text);
        if file.is_markdown() {
            references.extend(links(file));
        }
        let broken = references.into_iter().filter(|(_, it)| !targets.has(it));
        for (line, target) in broken.collect::<BTreeSet<_>>() {
            findings.add(file, line, format!("there is no {target}"));
        }
    }
}

/// Everything to which a link may lead.
struct Targets<'a> {
    paths: &'a [String],
    anchors: BTreeMap<&'a str, BTreeSet<String>>,
}

impl Targets<'_> {
    /// `target` is a file or a folder, relative to the root, maybe with an anchor.
    fn has(&self, target: &str) -> bool {
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        let path = path.trim_end_matches('/');
        match self.anchors.get(path) {
            Some(anchors) => anchor.is_empty() || anchors.contains(anchor),
            None => self.paths.iter().any(|file| {
                let rest = file.strip_prefix(path);
                path.is_empty() || rest.is_some_and(|it| it.is_empty() || it.starts_with('/'))
            }),
        }
    }
}

/// The pages that any text names, each with the number of its line.
fn named_pages(page: &Regex, text: &str) -> Vec<(usize, String)> {
    let mut pages = Vec::new();
    for (number, line) in text.lines().enumerate().filter(|it| it.1.contains("docs/")) {
        let found = page.captures_iter(line);
        let ours = found.filter(|it| !it["start"].contains(char::is_alphanumeric));
        pages.extend(ours.map(|it| match it.name("heading") {
            Some(title) => (
                number,
                format!("{}#{}", &it["page"], anchor(title.as_str())),
            ),
            None => (number, it["page"].to_owned()),
        }));
    }
    pages
}

/// The targets of a page's links and pictures, and the paths in its backticks, each with its line.
fn links(file: &File) -> Vec<(usize, String)> {
    let is_about_the_whole = !file.path.contains('/') || file.path.starts_with("docs/");
    let line = |at: usize| file.text[..at].matches('\n').count();
    let mut found = Vec::new();
    for (event, range) in Parser::new_ext(&file.text, Options::ENABLE_TABLES).into_offset_iter() {
        match event {
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. })
                if !dest_url.contains(':') =>
            {
                found.push((line(range.start), resolve(&file.path, &dest_url)));
            }
            Event::Code(code) if is_about_the_whole && is_path(&code) => {
                found.push((line(range.start), code.into_string()));
            }
            _ => {}
        }
    }
    found
}

fn is_path(code: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/_-.".contains(c);
    FOLDERS.iter().any(|folder| code.starts_with(folder)) && code.chars().all(is_plain)
}

/// Makes the link of a page relative to the root.
fn resolve(page: &str, link: &str) -> String {
    if link.starts_with('#') {
        return format!("{page}{link}");
    }
    let mut parts: Vec<_> = page.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        match part {
            "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => {
                parts.pop();
            }
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

/// The anchors of a page's headings. A repeated heading gets a number, as on GitHub.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let mut heading = String::new();
    for event in Parser::new_ext(page, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading.push_str(&text),
            Event::End(TagEnd::Heading(_)) => {
                let first = anchor(&heading);
                let mut name = first.clone();
                let mut number = 0;
                while !anchors.insert(name) {
                    number += 1;
                    name = format!("{first}-{number}");
                }
            }
            _ => {}
        }
    }
    anchors
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
    anchor
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings for one file. `D` stands for `docs`, so that this file passes the check.
    fn findings(path: &str, text: &str) -> Vec<String> {
        let guide = "# A `full` disk, again?\n## Steps\n## Steps\n```\n# Comment\n```\n";
        let files = [("D/a/guide.md", guide), (path, text)].map(|(path, text)| File {
            path: path.replace("D/", "docs/"),
            text: text.replace("D/", "docs/"),
        });
        let paths: Vec<_> = files.iter().map(|file| file.path.clone()).collect();
        let mut findings = Findings::default();
        check(&paths, &files, &mut findings);
        let short = |finding: &String| finding.replace("docs/", "D/");
        findings.0.iter().map(short).collect()
    }

    #[test]
    fn links_to_files_folders_and_headings_pass() {
        let text = "# Top\n[a](../a/guide.md#a-full-disk-again) [b](../a/guide.md#steps-1)\n\
                    [c](../a/) [d](#top) [e](https://example.org/D/e.md) `[f](f.md)` `crates/*`";
        assert_eq!(findings("D/b/page.md", text), [""; 0]);
    }

    #[test]
    fn a_missing_file_or_heading_is_found_with_its_line() {
        let text = "[a](a/guide.md#comment)\n![b](b.svg) [c\nd](#top)\n`xtask/gone.rs` [e][f]\n\n\
                    [f]: ../../D/a";
        let expected = [
            "D/page.md:1: there is no D/a/guide.md#comment",
            "D/page.md:2: there is no D/b.svg",
            "D/page.md:2: there is no D/page.md#top",
            "D/page.md:4: there is no ../D/a",
            "D/page.md:4: there is no xtask/gone.rs",
        ];
        assert_eq!(findings("D/page.md", text), expected);
    }

    #[test]
    fn code_names_only_real_pages_and_headings() {
        let text = r#"// D/a/guide.md#steps, "Steps" in D/a/guide.md
            include_str!("../../D/gone.md");
            "see \"Tokens\" in D/a/guide.md""#;
        let expected = [
            "main.rs:2: there is no D/gone.md",
            "main.rs:3: there is no D/a/guide.md#tokens",
        ];
        assert_eq!(findings("main.rs", text), expected);
    }
}
