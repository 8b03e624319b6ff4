//! Finds the ways around the escaping of the console's templates. Records and names come from
//! strangers, so every value must reach a page as text.

use std::sync::LazyLock;

use regex::Regex;

use super::{File, Findings};

const CONSOLE: &str = "crates/console/";

/// The ending of a file's name, a pattern, and the remedy.
const RULES: [(&str, &str, &str); 6] = [
    (
        ".html",
        r"(\|\s*|\bfilter\s+)(safe|escape|e)\b",
        "this filter bypasses the escaping: use a macro or an include for markup",
    ),
    (
        ".html",
        r"\s[\w-]+=\{\{",
        "a space in the value would begin another attribute: put quotes around it",
    ),
    (
        ".html",
        r#"<(script|style)\b[^>]*>[^<]*\{\{|\s(on[a-z]+|style|srcdoc)="[^"]*\{\{"#,
        "escaping does not protect code: pass the value in a data attribute",
    ),
    (
        ".rs",
        r"\b(HtmlSafe(Output)?|MaybeSafe)\b|\bfilters::(\{[^}]*)?\b[Ss]afe\b",
        "this type bypasses the escaping: write the markup in a template",
    ),
    (
        ".rs",
        r"#\[template\([^\]]*\b(escape|ext|source|in_doc|config)\s*=",
        "use a file of the folder templates, with the usual escaping",
    ),
    (
        "askama.toml",
        r"\baskama::|\bdirs\b",
        "keep the console's escaper, and the folder templates",
    ),
];

static PATTERNS: LazyLock<[Regex; RULES.len()]> =
    LazyLock::new(|| RULES.map(|(_, pattern, _)| Regex::new(pattern).expect("a valid pattern")));

pub(super) fn check(file: &File, findings: &mut Findings) {
    let Some(path) = file.path.strip_prefix(CONSOLE) else {
        return;
    };
    if path.starts_with("templates/") && !path.ends_with(".html") {
        findings.add(file, 0, "the ending chooses the escaping: use .html");
    }
    let rules = RULES.iter().zip(&*PATTERNS);
    for ((_, _, remedy), pattern) in rules.filter(|((ending, ..), _)| path.ends_with(ending)) {
        for found in pattern.find_iter(&file.text) {
            findings.add(file, file.text[..found.end()].matches('\n').count(), remedy);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_around_the_escaping_is_found() {
        for (path, text, expected) in [
            (
                "templates/a.html",
                r#"<a href="/?q={{ q|urlencode }}">{{ safe }}"#,
                0,
            ),
            (
                "templates/a.html",
                "{{ a|safe }} {{ b |\n escape(\"none\") }}",
                2,
            ),
            ("templates/a.html", "{% filter safe %}", 1),
            ("templates/a.html", "<a title={{ a }}>", 1),
            ("templates/a.html", "<script>f({{ a }})</script>", 1),
            ("askama.toml", "path = \"askama::filters::Text\"", 1),
            ("templates/a.txt", "{{ a }}", 1),
            ("src/a.rs", r#"#[template(path = "a.html")]"#, 0),
            (
                "src/a.rs",
                r#"#[template(path = "a.html", escape = "none")]"#,
                1,
            ),
            (
                "src/a.rs",
                "use askama::filters::Safe; impl HtmlSafe for A {}",
                2,
            ),
        ] {
            let path = format!("{CONSOLE}{path}");
            let mut findings = Findings::default();
            check(
                &File {
                    path,
                    text: text.to_owned(),
                },
                &mut findings,
            );
            assert_eq!(findings.0.len(), expected, "{text}");
        }
    }
}
