//! The offsets that a reset or a purge names.
//!
//! **Invariant:** a confirmed change uses the offsets of its preview, also if records have arrived
//! since then. It is refused if a topic was replaced.

use std::fmt;

use http::StatusCode;
use odradek_client::{Error, TopicPartition, admin::group_offsets::ByPartition, uuid_text};

use super::plan::{PINNED, worst};
use crate::{
    kafka::topics::{self, Figures, OffsetSpec, Topic},
    show::units::{self, plural},
    visit::Visit,
    web::{params::Params, problem::Problem},
};

pub(super) const TARGETS: [(&str, &str); 4] = [
    ("earliest", "The earliest offset"),
    ("latest", "The latest offset"),
    ("time", "A time"),
    ("offset", "An offset"),
];

#[derive(Debug, Clone, Copy)]
pub(super) enum Target {
    Earliest,
    Latest,
    Time(i64),
    Offset(i64),
}

pub(super) type Offsets = ByPartition<i64>;

impl Target {
    pub(super) fn parse(
        params: &Params,
        choices: &[(&'static str, &str)],
    ) -> Result<Self, Problem> {
        Ok(match params.choice("to", choices)?.0 {
            "earliest" | "latest" if params.trimmed("at").is_some() => {
                return Err(Problem::invalid(
                    "Choose “A time” or “An offset” to use the value.",
                ));
            }
            "earliest" => Self::Earliest,
            "latest" => Self::Latest,
            "time" => Self::Time(params.time("at")?),
            _ => Self::Offset(params.required_number("at")?),
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Earliest => f.write_str("the earliest offset"),
            Self::Latest => f.write_str("the latest offset"),
            Self::Time(ms) => write!(f, "{}Z", units::time(*ms).replace(' ', "T")),
            Self::Offset(offset) => write!(f, "offset {offset}"),
        }
    }
}

/// The offsets that the person has seen, or else `fresh` ones; and the text that pins them.
pub(super) async fn pinned_or(
    visit: &Visit<'_>,
    fresh: impl Future<Output = Result<Offsets, Problem>>,
) -> Result<(Offsets, String), Problem> {
    let seen = visit.params.optional(PINNED);
    let offsets = match seen {
        Some(pinned) => unpin(pinned).ok_or_else(|| Problem::invalid("The preview is invalid."))?,
        None => fresh.await?,
    };
    let names = offsets.keys().map(|it| &*it.topic).collect();
    let pinned = pin(&topics::list(&visit.admin, Some(names)).await?, &offsets);
    if seen.is_some_and(|seen| seen != pinned) {
        return Err(Problem::conflict(
            "A topic of the preview was deleted. Nothing was changed.",
        ));
    }
    Ok((offsets, pinned))
}

/// The notice after a change of several partitions. `done` begins the sentence.
pub(super) fn report<T>(
    done: &str,
    results: ByPartition<Result<T, Error>>,
) -> Result<String, Problem> {
    let changed = results.values().flatten().count();
    let all = plural(results.len(), "partition");
    match worst(results.into_values()) {
        Some(problem) => Err(Problem {
            status: StatusCode::CONFLICT,
            ..problem.reworded(|cause| format!("{done} {changed} of {all}. {cause}"))
        }),
        None => Ok(format!("{done} {all}.")),
    }
}

/// An offset outside of a partition becomes its start or its end.
pub(super) async fn resolve(
    visit: &Visit<'_>,
    partitions: &[TopicPartition],
    target: Target,
) -> Result<Offsets, Problem> {
    let names = partitions.iter().map(|it| &*it.topic).collect();
    let topics = topics::list(&visit.admin, Some(names)).await?;
    let offsets = |place| topics::offsets(&visit.admin, &topics, place);
    let (starts, ends) = tokio::join!(offsets(OffsetSpec::Start), offsets(OffsetSpec::End));
    let by_time = match target {
        Target::Time(ms) => offsets(OffsetSpec::Time(ms)).await,
        _ => Figures::default(),
    };
    let each = partitions.iter().map(|it| {
        let silent = || Problem::unavailable(format!("The leader of {it} does not answer."));
        let get = |figures: &Figures| figures.get(&it.topic, it.partition).ok_or_else(silent);
        let offset = match target {
            Target::Earliest => get(&starts)?,
            Target::Offset(offset) => offset.max(get(&starts)?).min(get(&ends)?),
            Target::Time(_) if 0 <= get(&by_time)? => get(&by_time)?,
            Target::Latest | Target::Time(_) => get(&ends)?,
        };
        Ok((it.clone(), offset))
    });
    each.collect()
}

/// The ids of the topics as one word, and then a word for each partition.
fn pin(topics: &[Topic], offsets: &Offsets) -> String {
    let ids: String = topics.iter().map(|it| uuid_text(it.id)).collect();
    let each = offsets
        .iter()
        .map(|(it, offset)| format!("{}*{}*{offset}", it.topic, it.partition));
    format!("{ids} {}", each.collect::<Vec<_>>().join(" "))
}

fn unpin(pinned: &str) -> Option<Offsets> {
    let each = pinned.split_once(' ')?.1.split(' ').map(|entry| {
        let (topic, numbers) = entry.split_once('*')?;
        let (partition, offset) = numbers.split_once('*')?;
        let offset = offset.parse().ok().filter(|it| 0 <= *it)?;
        Some((TopicPartition::new(topic, partition.parse().ok()?), offset))
    });
    each.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offsets_of_a_preview_come_back_exactly() {
        let offsets = Offsets::from([
            (TopicPartition::new("a-1", 2), 9_007_199_254_740_993),
            (TopicPartition::new("b", 0), 0),
        ]);
        assert_eq!(unpin(&pin(&[], &offsets)), Some(offsets));
        assert_eq!(unpin("id a*0*-1"), None);
    }
}
