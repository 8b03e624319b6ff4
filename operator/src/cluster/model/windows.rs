//! Maintenance windows, as Quartz cron expressions in UTC. Pure.
//!
//! The dialect is Quartz's, so that Strimzi's windows keep their meaning: Sunday is 1, and a range
//! such as `22-2` wraps around. A window consists of whole minutes, because a reconciliation would
//! miss single seconds.

use std::collections::BTreeSet;

use k8s_openapi::jiff::{Timestamp, ToSpan, civil::Date, tz::TimeZone};

/// How far ahead a window is searched. This reaches the next 29 February.
const DAYS_AHEAD: usize = 4 * 366;

/// The entries of `spec.maintenanceTimeWindows`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Windows(Vec<Window>);

impl Windows {
    /// The error names the entry and its mistake.
    pub fn parse(expressions: &[String]) -> Result<Self, String> {
        let windows = expressions.iter().enumerate().map(|(index, text)| {
            Window::parse(&text.to_ascii_uppercase()).map_err(|mistake| {
                format!(
                    "spec.maintenanceTimeWindows[{index}]: {mistake}. Write a Quartz cron \
                     expression, such as \"* * 0-3 ? * SAT,SUN\""
                )
            })
        });
        windows.collect::<Result<_, _>>().map(Self)
    }

    /// Whether the cluster has no windows.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The begin of the next window. `None` if one is open now, or none is to come.
    pub fn closed_until(&self, now: Timestamp) -> Option<Timestamp> {
        let next = self.0.iter().filter_map(|it| it.next_minute(now)).min();
        next.filter(|next| now < *next)
    }
}

type Values = BTreeSet<i16>;

#[derive(Debug, Clone, PartialEq, Eq)]
struct Window {
    minutes: Values,
    hours: Values,
    days: Days,
    months: Values,
    years: Values,
}

impl Window {
    fn parse(text: &str) -> Result<Self, String> {
        let mut fields: Vec<&str> = text.split_whitespace().collect();
        if fields.len() == 6 {
            fields.push("*");
        }
        let [seconds, minutes, hours, days, months, weekdays, years] = fields[..] else {
            return Err("it needs 6 or 7 fields, the seconds first".to_owned());
        };
        SECOND.values(seconds)?;
        Ok(Self {
            minutes: MINUTE.values(minutes)?,
            hours: HOUR.values(hours)?,
            days: match (days, weekdays) {
                (_, "?" | "*") => Days::of_month(days)?,
                ("?" | "*", _) => Days::of_week(weekdays)?,
                _ => return Err("the day of the month or of the week must be ?".to_owned()),
            },
            months: MONTH.values(months)?,
            years: YEAR.values(years)?,
        })
    }

    /// The begin of the first matching minute that has not ended.
    fn next_minute(&self, now: Timestamp) -> Option<Timestamp> {
        let today = TimeZone::UTC.to_datetime(now).date();
        let dates = today.series(1.day()).take(DAYS_AHEAD).filter(|date| {
            self.years.contains(&date.year())
                && self.months.contains(&date.month().into())
                && self.days.contains(*date)
        });
        let hours = dates.flat_map(|date| self.hours.iter().map(move |hour| (date, *hour)));
        let minutes = hours.flat_map(|(date, hour)| {
            let minutes = self.minutes.iter();
            minutes.map(move |minute| date.at(hour as i8, *minute as i8, 0, 0))
        });
        minutes
            .filter_map(|minute| TimeZone::UTC.to_timestamp(minute).ok())
            .find(|minute| now.duration_since(*minute).as_secs() < 60)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Days {
    OfMonth(Values),
    OfWeek(Values),
    /// `L-2`: so many days before the last one of the month.
    BeforeLast(i16),
    /// `15W`: the day from Monday to Friday that is nearest to this day, in the same month.
    WorkdayNear(Box<Self>),
    /// `FRI#3`.
    Nth {
        weekday: i16,
        week: i16,
    },
    /// `FRIL`: the last such weekday of the month.
    Last(i16),
}

impl Days {
    fn of_month(text: &str) -> Result<Self, String> {
        Ok(
            if let Some(day) = text.strip_suffix('W').filter(|it| !it.contains('W')) {
                Self::WorkdayNear(Box::new(Self::of_month(day)?))
            } else if let Some(days) = text.strip_prefix("L-") {
                Self::BeforeLast(DAY.value(days)?)
            } else if text == "L" {
                Self::BeforeLast(0)
            } else {
                Self::OfMonth(DAY.values(text)?)
            },
        )
    }

    fn of_week(text: &str) -> Result<Self, String> {
        if let Some((weekday, week)) = text.split_once('#') {
            let weekday = WEEKDAY.value(weekday)?;
            let week = WEEK.value(week)?;
            return Ok(Self::Nth { weekday, week });
        }
        Ok(match text.strip_suffix('L') {
            Some("") => Self::OfWeek([WEEKDAY.last].into()),
            Some(weekday) => Self::Last(WEEKDAY.value(weekday)?),
            None => Self::OfWeek(WEEKDAY.values(text)?),
        })
    }

    fn contains(&self, date: Date) -> bool {
        let day = i16::from(date.day());
        let last = i16::from(date.days_in_month());
        let day_of_week = i16::from(date.weekday().to_sunday_one_offset());
        match self {
            Self::OfMonth(days) => days.contains(&day),
            Self::OfWeek(days) => days.contains(&day_of_week),
            Self::BeforeLast(days) => day == last - days,
            Self::Nth { weekday, week } => day_of_week == *weekday && (day + 6) / 7 == *week,
            Self::Last(weekday) => day_of_week == *weekday && last < day + 7,
            Self::WorkdayNear(days) => {
                month_of(date).any(|it| days.contains(it) && nearest_workday(it) == Some(date))
            }
        }
    }
}

fn month_of(date: Date) -> impl Iterator<Item = Date> {
    let days = date.first_of_month().series(1.day());
    days.take_while(move |it| it.month() == date.month())
}

fn nearest_workday(date: Date) -> Option<Date> {
    let workdays = month_of(date).filter(|it| it.weekday().to_monday_one_offset() <= 5);
    workdays.min_by_key(|it| it.day().abs_diff(date.day()))
}

/// The values that one field of an expression may have.
struct Field {
    name: &'static str,
    first: i16,
    last: i16,
    /// The names of the values, from the first.
    words: &'static str,
}

const SECOND: Field = Field::new("second", 0, 59);
const MINUTE: Field = Field::new("minute", 0, 59);
const HOUR: Field = Field::new("hour", 0, 23);
const DAY: Field = Field::new("day of the month", 1, 31);
const WEEK: Field = Field::new("week of the month", 1, 5);
const YEAR: Field = Field::new("year", 1970, 2199);
const MONTH: Field = Field {
    words: "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC",
    ..Field::new("month", 1, 12)
};
const WEEKDAY: Field = Field {
    words: "SUN MON TUE WED THU FRI SAT",
    ..Field::new("day of the week", 1, 7)
};

impl Field {
    const fn new(name: &'static str, first: i16, last: i16) -> Self {
        Self {
            name,
            first,
            last,
            words: "",
        }
    }

    fn value(&self, text: &str) -> Result<i16, String> {
        let Self {
            name,
            first,
            last,
            words,
        } = *self;
        let named = (first..)
            .zip(words.split_whitespace())
            .find(|it| it.1 == text);
        let value = named.map(|it| it.0).or_else(|| text.parse().ok());
        value
            .filter(|it| (first..=last).contains(it))
            .ok_or_else(|| format!("{text:?} is no {name} from {first} to {last}"))
    }

    /// Reads a list of values and ranges, each with an optional step.
    fn values(&self, text: &str) -> Result<Values, String> {
        let mut values = Values::new();
        for item in text.split(',') {
            let (range, step) = item.split_once('/').unwrap_or((item, "1"));
            let has_step = range != item;
            let (from, to) = match range.split_once('-') {
                Some((from, to)) => (self.value(from)?, self.value(to)?),
                None if matches!((range, has_step), ("*" | "?", _) | ("", true)) => {
                    (self.first, self.last)
                }
                None if has_step => (self.value(range)?, self.last),
                None => (self.value(range)?, self.value(range)?),
            };
            let Ok(step @ 1..) = step.parse::<usize>() else {
                return Err(format!("the step in {item:?} must be a number above 0"));
            };
            let count = self.last - self.first + 1;
            let offsets = (0..=(to - from).rem_euclid(count)).step_by(step);
            values.extend(offsets.map(|it| self.first + (from - self.first + it) % count));
        }
        Ok(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next window after Thursday, 1 January 2026, 01:30:20.
    fn next(expressions: &str) -> Result<String, String> {
        let expressions: Vec<_> = expressions.split(';').map(str::to_owned).collect();
        let now = "2026-01-01T01:30:20Z".parse().unwrap();
        let next = Windows::parse(&expressions)?.closed_until(now);
        Ok(next.map_or_else(
            || "no wait".to_owned(),
            |it| it.strftime("%F %R").to_string(),
        ))
    }

    #[test]
    fn expressions_have_the_meaning_of_quartz() {
        for (expressions, expected) in [
            ("* * 0-1 ? * SUN,MON,TUE,WED,THU *", "no wait"),
            ("0 30 1 * * ?", "no wait"),
            ("* * 22-2 * * ?", "no wait"),
            ("* * * * * ? 2020", "no wait"),
            ("* * * 30 FEB ?", "no wait"),
            ("* * 22-0 * * ?", "2026-01-01 22:00"),
            ("* 5/20 * * * ?", "2026-01-01 01:45"),
            ("* 29 1 * * ?", "2026-01-02 01:29"),
            (" *  * 3 ? * sat-mon ", "2026-01-03 03:00"),
            ("* * 3 ? * 1", "2026-01-04 03:00"),
            ("* * 3 ? * 1;* * 4 ? * L", "2026-01-03 04:00"),
            ("* * * ? * WED#2", "2026-01-14 00:00"),
            ("* * * ? * 7L", "2026-01-31 00:00"),
            ("* * * L-2 * ?", "2026-01-29 00:00"),
            ("* * * LW * ?", "2026-01-30 00:00"),
            ("* * * 4W * ?", "2026-01-05 00:00"),
            ("* * * 1W AUG ?", "2026-08-03 00:00"),
            ("* * * 29 2 ?", "2028-02-29 00:00"),
        ] {
            assert_eq!(next(expressions).unwrap(), expected, "{expressions}");
        }
    }

    #[test]
    fn a_mistake_is_named() {
        for (expressions, expected) in [
            ("* * * * * ?;0 2 * * *", "[1]: it needs 6 or 7 fields"),
            ("* * 0-24 * * ?", "\"24\" is no hour"),
            ("* * 1, * * ?", "\"\" is no hour"),
            ("* * * ? * 0", "no day of the week from 1 to 7"),
            ("* */0 * * * ?", "above 0"),
            ("* * * 1 * MON", "must be ?"),
            ("* * * 1WW * ?", "no day of the month"),
        ] {
            let mistake = next(expressions).unwrap_err();
            assert!(mistake.contains(expected), "{mistake}");
        }
    }
}
