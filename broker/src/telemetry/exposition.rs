//! The two text formats of metrics, and the choice between them.
//!
//! Metrics are first written as OpenMetrics. Prometheus' older text format is made from that,
//! because most tools read it, and some, such as `promtool check metrics`, read nothing else. The
//! formats differ in the descriptions of metrics with a suffix, in the types that exist, and in the
//! last line.

use std::fmt::Write;

/// A text format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// Prometheus' text format, version 0.0.4.
    Prometheus,
    /// OpenMetrics 1.0.0.
    OpenMetrics,
}

impl Format {
    /// The preferred format in the HTTP header `Accept`. Without a preference, Prometheus' format.
    pub(crate) fn accepted(header: &str) -> Self {
        let open_metrics = weight(header, "application/openmetrics-text");
        if 0.0 < open_metrics && weight(header, "text/plain") <= open_metrics {
            Self::OpenMetrics
        } else {
            Self::Prometheus
        }
    }

    /// The `Content-Type` of the response.
    pub(crate) const fn content_type(self) -> &'static str {
        match self {
            Self::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Converts metrics from OpenMetrics to this format.
    pub(crate) fn render(self, open_metrics: String) -> String {
        match self {
            Self::Prometheus => prometheus(&open_metrics),
            Self::OpenMetrics => open_metrics,
        }
    }
}

/// How much the client wants a media type: from 0 (not at all, or not named) to 1 (RFC 9110).
fn weight(header: &str, media_type: &str) -> f32 {
    let mut weight: f32 = 0.0;
    for range in header.split(',') {
        let mut parts = range.split(';').map(str::trim);
        if parts
            .next()
            .is_some_and(|name| name.eq_ignore_ascii_case(media_type))
        {
            let quality = parts.find_map(|part| part.strip_prefix("q="));
            weight = weight.max(quality.map_or(1.0, |quality| quality.parse().unwrap_or(0.0)));
        }
    }
    weight
}

fn prometheus(open_metrics: &str) -> String {
    let mut text = String::with_capacity(open_metrics.len());
    let mut help = "";
    for line in open_metrics.lines() {
        if let Some(described) = line.strip_prefix("# HELP ") {
            help = described.split_once(' ').map_or("", |(_, help)| help);
        } else if let Some(typed) = line.strip_prefix("# TYPE ") {
            let (name, kind) = typed.split_once(' ').unwrap_or((typed, "unknown"));
            let (suffix, kind) = match kind {
                "counter" => ("_total", kind),
                "info" => ("_info", "gauge"),
                "unknown" => ("", "untyped"),
                _ => ("", kind),
            };
            write!(
                text,
                "# HELP {name}{suffix} {help}\n# TYPE {name}{suffix} {kind}\n"
            )
            .expect("a string takes everything");
        } else if !line.starts_with('#') {
            text.push_str(line);
            text.push('\n');
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scraper_gets_the_format_that_it_prefers() {
        let prometheus_2 = "application/openmetrics-text;version=1.0.0,\
                            application/openmetrics-text;version=0.0.1;q=0.75,\
                            text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
        for (header, expected) in [
            ("", Format::Prometheus),
            ("*/*", Format::Prometheus),
            ("text/plain", Format::Prometheus),
            (prometheus_2, Format::OpenMetrics),
            ("Application/OpenMetrics-Text", Format::OpenMetrics),
            (
                "text/plain, application/openmetrics-text; q=0.5",
                Format::Prometheus,
            ),
            ("application/openmetrics-text;q=0", Format::Prometheus),
            ("application/openmetrics-text;q=x", Format::Prometheus),
        ] {
            assert_eq!(Format::accepted(header), expected, "{header}");
        }
    }

    #[test]
    fn the_older_format_names_a_metric_as_its_lines_do_and_knows_fewer_types() {
        let open_metrics = "\
# HELP requests Requests.
# TYPE requests counter
requests_total{api=\"Fetch\"} 3
# HELP build Version.
# TYPE build info
build_info{version=\"1\"} 1
# HELP took_seconds Time.
# TYPE took_seconds histogram
# UNIT took_seconds seconds
took_seconds_sum 1.5
# EOF
";
        let expected = "\
# HELP requests_total Requests.
# TYPE requests_total counter
requests_total{api=\"Fetch\"} 3
# HELP build_info Version.
# TYPE build_info gauge
build_info{version=\"1\"} 1
# HELP took_seconds Time.
# TYPE took_seconds histogram
took_seconds_sum 1.5
";
        assert_eq!(Format::Prometheus.render(open_metrics.to_owned()), expected);
        assert_eq!(
            Format::OpenMetrics.render(open_metrics.to_owned()),
            open_metrics
        );
    }
}
