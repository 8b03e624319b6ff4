//! The path of `console.public.url`, below which a proxy serves the console.
//!
//! **Invariant:** handlers never see it. The gate strips it from each request, and templates and
//! redirects add it to each URL.

use http::Uri;

/// The URI from the console's root. A proxy may have stripped `base` already.
pub(crate) fn strip(base: &str, uri: Uri) -> Uri {
    let target = uri.path_and_query().map_or("", |it| it.as_str());
    let stripped = match target.strip_prefix(base) {
        Some(rest) if rest.starts_with('/') => rest.parse().ok(),
        Some(rest) if uri.path() == base => format!("/{rest}").parse().ok(),
        _ => None,
    };
    stripped.unwrap_or(uri)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use regex::Regex;

    use super::*;

    #[test]
    fn only_whole_segments_are_stripped() {
        for (target, expected) in [
            ("/console/topic?topic=a", "/topic?topic=a"),
            ("/console/", "/"),
            ("/console?a=b", "/?a=b"),
            ("/console.css", "/console.css"),
            ("/topics", "/topics"),
        ] {
            assert_eq!(strip("/console", Uri::from_static(target)), expected);
            assert_eq!(strip("", Uri::from_static(target)), target);
        }
    }

    #[test]
    fn each_url_in_a_template_begins_with_the_base_path() {
        let attribute = Regex::new(r"(?:href|src|action)=(.{0,11})").unwrap();
        let mut urls = 0;
        for entry in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/templates")).unwrap() {
            let path = entry.unwrap().path();
            for found in attribute.captures_iter(&fs::read_to_string(&path).unwrap()) {
                let is_right = &found[1] == "\"{{ base }}" || found[1].starts_with("\"#");
                assert!(is_right, "{}: {}", path.display(), &found[0]);
                urls += 1;
            }
        }
        assert_ne!(urls, 0);
    }
}
