//! Numbers, sizes and times for people. Counts are exact, and all times are in UTC.

use std::fmt::Display;

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

/// A whole number, with commas between groups of three digits.
pub(crate) fn count(number: impl Display) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.char_indices() {
        if (digits.len() - index).is_multiple_of(3) && !matches!(text.as_str(), "" | "-") {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// "1 topic", "2 topics".
pub(crate) fn plural(number: impl Display, noun: &str) -> String {
    let number = count(number);
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// A size in powers of 1000.
pub(crate) fn bytes(mut size: f64) -> String {
    for unit in ["B", "kB", "MB", "GB", "TB"] {
        if size < 999.5 {
            return format!("{} {unit}", rounded(size));
        }
        size /= 1000.0;
    }
    format!("{} PB", rounded(size))
}

/// A duration, in the largest unit that fits.
pub(crate) fn duration(ms: f64) -> String {
    let units = [
        (86_400_000.0, "d"),
        (3_600_000.0, "h"),
        (60_000.0, "min"),
        (1000.0, "s"),
    ];
    let (size, unit) = units
        .into_iter()
        .find(|(size, _)| *size <= ms)
        .unwrap_or((1.0, "ms"));
    format!("{} {unit}", rounded(ms / size))
}

/// Events per second. Only a small rate has decimals.
pub(crate) fn rate(per_second: f64) -> String {
    match rounded(per_second) {
        small @ ..100.0 => format!("{small}/s"),
        large => format!("{}/s", count(large)),
    }
}

fn rounded(number: f64) -> f64 {
    let scale = match number {
        ..1.0 => 100.0,
        1.0..100.0 => 10.0,
        _ => 1.0,
    };
    (number * scale).round() / scale
}

/// Milliseconds since 1970 as a date and a time. A number outside the calendar stays a number.
pub(crate) fn time(ms: i64) -> String {
    match Timestamp::from_millisecond(ms) {
        Ok(time) if 0 <= ms => time.strftime("%Y-%m-%d %H:%M:%S%.3f").to_string(),
        _ => ms.to_string(),
    }
}

/// Reads a date, with or without time and zone, or seconds or milliseconds since 1970. A number
/// means seconds if these give a year from 1973 to 5138.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let text = text.strip_suffix("UTC").unwrap_or(&text).trim_end();
    let in_utc = || {
        TimeZone::UTC
            .to_timestamp(text.parse::<DateTime>().ok()?)
            .ok()
    };
    let number = || match text.parse().ok()? {
        seconds @ 100_000_000..100_000_000_000 => Timestamp::from_second(seconds).ok(),
        ms => Timestamp::from_millisecond(ms).ok(),
    };
    let time = text.parse().ok().or_else(in_utc).or_else(number);
    time.map(Timestamp::as_millisecond).filter(|ms| 0 <= *ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_exact_and_measures_are_rounded() {
        assert_eq!(count(9_007_199_254_740_993_i64), "9,007,199,254,740,993");
        assert_eq!([count(-100), count(100)], ["-100", "100"]);
        assert_eq!(
            [0.0, 1540.0, 999_999.0].map(bytes),
            ["0 B", "1.5 kB", "1 MB"]
        );
        assert_eq!([0.256, 90_000.0].map(duration), ["0.26 ms", "1.5 min"]);
    }

    #[test]
    fn a_shown_time_can_be_read_again() {
        let ms = 86_400_000;
        for text in [
            &time(ms),
            "1970-01-02",
            "1970-01-02T01:00+01:00",
            "86400000",
        ] {
            assert_eq!(parse_time(text), Some(ms), "{text}");
        }
        for text in [
            "1799107200",
            "1799107200000",
            "20270105",
            "2027-01-05 00:00 UTC",
        ] {
            let read = parse_time(text).map(time);
            assert_eq!(read.as_deref(), Some("2027-01-05 00:00:00.000"), "{text}");
        }
        assert_eq!(["-1", "soon", ""].map(parse_time), [None; 3]);
        assert_eq!(time(i64::MAX), i64::MAX.to_string());
    }
}
