//! Times and ages for a terminal. Pure.

use jiff::Timestamp;

/// Milliseconds since 1970 in UTC. A number outside the calendar stays a number.
pub(super) fn time(ms: i64) -> String {
    match Timestamp::from_millisecond(ms) {
        Ok(time) => time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        Err(_) => ms.to_string(),
    }
}

/// The sentence about the age of a backup that is complete up to this time.
pub(super) fn completeness(complete_ms: Option<i64>) -> String {
    let Some(ms) = complete_ms else {
        return "The checkpoint does not say up to when it is complete.".to_owned();
    };
    let time = time(ms);
    let age = age(ms, Timestamp::now());
    format!("The checkpoint covers all that was committed before {time} ({age} ago).")
}

/// The two largest units, without a blank. The writer's clock may be ahead, which gives `0s`.
pub(super) fn age(then_ms: i64, now: Timestamp) -> String {
    let seconds = now.as_millisecond().saturating_sub(then_ms).max(0) / 1000;
    let minutes = seconds / 60;
    let hours = seconds / 3600;
    match seconds {
        ..60 => format!("{seconds}s"),
        60..3600 => format!("{minutes}m{}s", seconds % 60),
        3600..86_400 => format!("{hours}h{}m", minutes % 60),
        _ => format!("{}d{}h", hours / 24, hours % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_gives_a_time_and_an_age() {
        let ages = [5000, -59_999, -61_000, -3_660_000, -90_000_000];
        let ages = ages.map(|ms| age(ms, Timestamp::UNIX_EPOCH));
        assert_eq!(ages, ["0s", "59s", "1m1s", "1h1m", "1d1h"]);
        assert!(age(i64::MIN, Timestamp::UNIX_EPOCH).ends_with('h'));
        assert_eq!(time(86_400_999), "1970-01-02T00:00:00Z");
        assert_eq!(time(i64::MAX), i64::MAX.to_string());
    }
}
