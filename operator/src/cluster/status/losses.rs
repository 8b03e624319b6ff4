//! Shows the records that the brokers report as lost, until a person dismisses the reports.

use crate::{
    brokers::Brokers,
    cluster::{
        Context,
        observe::{addresses::admin_address, objects::Observed},
    },
    crd::conditions::{Condition, Finding},
};

/// `RecordsLost`: acknowledged records are lost, or may be. It is absent until the first report.
pub const RECORDS_LOST: &str = "RecordsLost";

const DISMISSED: &str = "Dismissed";

/// The message names only the first reports.
const REPORTS_MAX: usize = 3;

/// The condition. It stays as in `earlier` while no broker can tell.
pub(crate) async fn enquire<B: Brokers>(
    context: &Context<B>,
    observed: &Observed,
    earlier: &[Condition],
) -> Option<Finding> {
    let mut serving = observed.pods.iter().filter(|pod| pod.ready);
    let pod = serving.find(|pod| !pod.terminating && !pod.is_on_silent_node());
    let lost = match pod.and_then(admin_address) {
        Some(address) => context.brokers.lost_records(&address).await.ok(),
        None => None,
    };
    let (is_certain, message) = match lost {
        Some(lost) if lost.total == 0 => return find(earlier).map(|_| dismissed()),
        Some(lost) => {
            let first = lost.reports.iter().take(REPORTS_MAX);
            let mut parts: Vec<_> = first.map(|it| it.message.clone()).collect();
            parts.push(format!(
                "odradek lost-records lists and dismisses the reports ({})",
                lost.total
            ));
            (0 < lost.records, parts.join(". "))
        }
        None => return None,
    };
    let reason = if is_certain {
        RECORDS_LOST
    } else {
        "RecordsMayBeLost"
    };
    Some(Finding::new(RECORDS_LOST, true, reason, message))
}

/// The condition, if it is new or has another message. That is worth an event.
pub(crate) fn news<'a>(earlier: &[Condition], present: &'a [Condition]) -> Option<&'a Condition> {
    find(present).filter(|it| {
        it.reason != DISMISSED && find(earlier).is_none_or(|known| known.message != it.message)
    })
}

fn dismissed() -> Finding {
    Finding::new(
        RECORDS_LOST,
        false,
        DISMISSED,
        "all reports of lost records are dismissed",
    )
}

fn find(conditions: &[Condition]) -> Option<&Condition> {
    conditions.iter().find(|it| it.type_ == RECORDS_LOST)
}
