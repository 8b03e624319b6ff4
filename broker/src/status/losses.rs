//! `/v1/lost-records` on the admin port.
//!
//! ```text
//! GET   /v1/lost-records                                   the reports that are not dismissed
//! POST  /v1/lost-records/dismiss                           dismisses all, and returns them
//! POST  /v1/lost-records/dismiss?topic=orders&partition=3  only these
//! ```

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::RawQuery,
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use odradek_admin_api::lost_records::LossReport;
use odradek_admin_api::lost_records::LostRecords;
use odradek_metadata::{
    MetadataImage, TopicImage,
    loss::{Loss, LossChange, LossStep},
};
use tokio::runtime::Handle;

use crate::{api::error_code, metadata::MetadataHandle, telemetry::permission::Permission};

/// The most dismissals in one entry of the metadata log.
const CHANGES_MAX: usize = 500;

type Placed<'a> = (&'a Arc<TopicImage>, i32, &'a Loss);

/// The reports that nobody has dismissed, at most `most`.
pub(crate) fn document(image: &MetadataImage, most: usize) -> LostRecords {
    describe(undismissed(image).collect(), most)
}

fn undismissed(image: &MetadataImage) -> impl Iterator<Item = Placed<'_>> {
    let losses = image.topics.iter().flat_map(|topic| {
        let partitions = (0..).zip(&topic.partitions);
        partitions
            .flat_map(move |(index, it)| it.losses.iter().map(move |loss| (topic, index, loss)))
    });
    losses.filter(|it| !it.2.is_dismissed)
}

fn describe(mut losses: Vec<Placed<'_>>, most: usize) -> LostRecords {
    losses.sort_by_key(|(topic, _, loss)| (loss.records() == 0, topic.is_internal()));
    let known = |offset: i64| (0 <= offset).then_some(offset);
    let reports = losses
        .iter()
        .take(most)
        .map(|&(topic, partition, loss)| LossReport {
            topic: topic.name.to_string(),
            partition,
            cause: loss.cause.name().to_owned(),
            first_offset: known(loss.first_offset),
            records: loss.records(),
            open_transactions_from: known(loss.open_from),
            time_ms: loss.is_settled().then_some(loss.time_ms),
            message: format!("{}-{partition}: {loss}", topic.name),
        });
    LostRecords {
        records: losses.iter().map(|it| it.2.records()).sum(),
        total: losses.len(),
        reports: reports.collect(),
    }
}

/// Changes run on `runtime`, so that the admin port can answer probes meanwhile.
pub(super) fn routes(
    metadata: &MetadataHandle,
    permission: Permission,
    runtime: &Handle,
) -> Router {
    let reading = metadata.clone();
    let changing = metadata.clone();
    let runtime = runtime.clone();
    let list = move || async move { Json(document(&reading.image(), usize::MAX)) };
    let dismiss = move |RawQuery(query): RawQuery, headers: HeaderMap| async move {
        if let Err(refusal) = permission.check(&headers) {
            return *refusal;
        }
        let dismissed = runtime
            .spawn(dismiss(changing, query.unwrap_or_default()))
            .await;
        dismissed.unwrap_or_else(|_| StatusCode::SERVICE_UNAVAILABLE.into_response())
    };
    Router::new()
        .route("/v1/lost-records", get(list))
        .route("/v1/lost-records/dismiss", post(dismiss))
}

/// The topic and the partition in a query; `None` if it has anything else.
fn selection(query: &str) -> Option<(Option<&str>, Option<i32>)> {
    let mut topic = None;
    let mut partition = None;
    for pair in query.split('&').filter(|it| !it.is_empty()) {
        match pair.split_once('=')? {
            ("topic", name) if topic.is_none() => topic = Some(name),
            ("partition", number) if partition.is_none() => partition = Some(number.parse().ok()?),
            _ => return None,
        }
    }
    (topic.is_some() || partition.is_none()).then_some((topic, partition))
}

async fn dismiss(metadata: MetadataHandle, query: String) -> Response {
    let Some((topic, partition)) = selection(&query) else {
        let reason = "select reports with ?topic=NAME or ?topic=NAME&partition=NUMBER\n";
        return (StatusCode::BAD_REQUEST, reason).into_response();
    };
    let image = metadata.image();
    let is_selected = |(of, index, loss): &Placed<'_>| {
        loss.is_settled()
            && topic.is_none_or(|it| *it == *of.name)
            && partition.is_none_or(|it| it == *index)
    };
    let selected: Vec<_> = undismissed(&image).filter(is_selected).collect();
    for losses in selected.chunks(CHANGES_MAX) {
        let mut changes = Vec::new();
        for &(topic, partition, loss) in losses {
            let topic_id = topic.id;
            let step = LossStep::Dismiss;
            let loss = loss.clone();
            changes.push(LossChange {
                topic_id,
                partition,
                step,
                loss,
            });
        }
        if let Err(error) = metadata.change_losses(changes).await {
            let reason = format!("{}\n", error_code::of_change(&error).message);
            return (StatusCode::SERVICE_UNAVAILABLE, reason).into_response();
        }
    }
    tracing::info!(
        reports = selected.len(),
        "dismissed reports of lost records"
    );
    Json(describe(selected, usize::MAX)).into_response()
}

#[cfg(test)]
mod tests {
    use super::selection;

    #[test]
    fn a_misspelled_selection_never_means_all() {
        assert_eq!(selection(""), Some((None, None)));
        assert_eq!(selection("topic=a&partition=3"), Some((Some("a"), Some(3))));
        for bad in [
            "topics=a",
            "topic",
            "partition=3",
            "topic=a&partition=x",
            "topic=a&topic=b",
        ] {
            assert_eq!(selection(bad), None, "{bad}");
        }
    }
}
