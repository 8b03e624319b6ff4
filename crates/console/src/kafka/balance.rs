//! Plans a rebalance, for the page that previews it and for the change that begins it.

use odradek_placement::{
    load::{self, By, Cluster, Options},
    moves::{Goal, Move},
};

use crate::{show::text::sentence, web::problem::Problem};

/// The values of the parameter `by`, as in `odradek rebalance`. `None` balances counts.
pub(crate) const GOALS: [(&str, Option<By>); 4] = [
    ("load", Some(By::Load)),
    ("disk", Some(By::Disk)),
    ("traffic", Some(By::Traffic)),
    ("count", None),
];

/// The reassignments, and the brokers that stay overloaded.
pub(crate) fn plan(
    cluster: &Cluster,
    by: Option<By>,
) -> Result<(Vec<Move<'_>>, Vec<i32>), Problem> {
    let Some(by) = by else {
        let moves = cluster.plan_by_count(Goal::Even, |it| Some(it.replicas.len()));
        return Ok((moves.map_err(conflict)?, Vec::new()));
    };
    let options = Options {
        by,
        ..Options::default()
    };
    let moves = load::plan(cluster, options).map_err(conflict)?;
    let overloaded = load::overloaded(cluster, &moves, options).map_err(conflict)?;
    Ok((moves, overloaded))
}

fn conflict(error: impl std::error::Error) -> Problem {
    Problem::conflict(sentence(&error.to_string()))
}
