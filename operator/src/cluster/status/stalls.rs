//! Asks all brokers whether their requests make progress and their disks keep up, and makes the
//! conditions for that.
//!
//! Invariant: a stall or a slow disk only shows in the status. The operator restarts no broker for
//! it, because the load would move to the other brokers.

use futures_util::future::join_all;
use odradek_admin_api::broker::{DiskSpeed, Stall};

use super::bucket::unknown;
use crate::{
    brokers::{Brokers, Holdups},
    cluster::{
        Context,
        observe::{addresses::admin_address, objects::Observed, pods::BrokerPod},
    },
    crd::conditions::Finding,
};

/// `RequestsProgressing`: no broker has requests that wait without progress.
pub const REQUESTS_PROGRESSING: &str = "RequestsProgressing";

/// `DisksKeepingUp`: no broker has a disk for which producers keep waiting.
pub const DISKS_KEEPING_UP: &str = "DisksKeepingUp";

/// The name of a pod, and its answer if it gave one.
pub(super) type Answer<'a> = (&'a str, Option<Holdups>);

/// Also asks the brokers that are not ready, because a stall can get a broker fenced.
pub(super) async fn enquire<'a, B: Brokers>(
    context: &Context<B>,
    observed: &'a Observed,
) -> Vec<Answer<'a>> {
    let pods = observed.pods.iter();
    let answers = pods.map(|pod| async move { (pod.name.as_str(), ask(context, pod).await) });
    join_all(answers).await
}

pub(super) fn findings(answers: &[Answer<'_>]) -> [Finding; 2] {
    [of_requests(answers), of_disks(answers)]
}

async fn ask<B: Brokers>(context: &Context<B>, pod: &BrokerPod) -> Option<Holdups> {
    let runs = pod.running_since.is_some() && !pod.terminating && !pod.is_on_silent_node();
    let address = admin_address(pod).filter(|_| runs)?;
    context.brokers.holdups(&address).await.ok()
}

fn of_requests(answers: &[Answer<'_>]) -> Finding {
    let mut stalled = answers
        .iter()
        .filter_map(|(pod, answer)| Some((*pod, answer.as_ref()?.stalls.as_ref()?.first()?)));
    if let Some((
        pod,
        Stall {
            reason, message, ..
        },
    )) = stalled.next()
    {
        let others: Vec<_> = stalled.map(|(pod, _)| pod).collect();
        let message = match others.join(", ").as_str() {
            "" => format!("{pod}: {message}"),
            others => format!("{pod}: {message}. Also stalled: {others}"),
        };
        let finding = Finding::new(REQUESTS_PROGRESSING, false, "RequestsStalled", message);
        return finding.with_reported_reason(reason);
    }
    let message = "no broker reports stalled requests";
    let doubt = doubt(REQUESTS_PROGRESSING, answers, "stalls", |it| {
        it.stalls.is_some()
    });
    doubt.unwrap_or_else(|| Finding::new(REQUESTS_PROGRESSING, true, "NoStalls", message))
}

fn of_disks(answers: &[Answer<'_>]) -> Finding {
    let slow_disk = |(pod, answer): &Answer<'_>| describe_if_slow(pod, answer.as_ref()?.disk?);
    let slow: Vec<_> = answers.iter().filter_map(slow_disk).collect();
    if !slow.is_empty() {
        let message = format!(
            "producers wait for the disk of {}, or its replicas have left their ISRs. Check the \
             volume, use a faster one, or add brokers",
            slow.join(", ")
        );
        return Finding::new(DISKS_KEEPING_UP, false, "DiskTooSlow", message);
    }
    let message = "no broker reports a slow disk";
    let doubt = doubt(DISKS_KEEPING_UP, answers, "a slow disk", |it| {
        it.disk.is_some()
    });
    doubt.unwrap_or_else(|| Finding::new(DISKS_KEEPING_UP, true, "NoSlowDisks", message))
}

/// The rate keeps only its first digit, so that the status does not change with each measurement.
fn describe_if_slow(pod: &str, disk: DiskSpeed) -> Option<String> {
    disk.slow_for_ms?;
    let Some(rate) = disk.bytes_per_second.filter(|it| 0 < *it) else {
        return Some(pod.to_owned());
    };
    let unit = 10_u64.pow(rate.ilog10());
    let megabytes = (rate as f64 / unit as f64).round() * unit as f64 / 1e6;
    Some(format!("{pod} (about {megabytes} MB/s)"))
}

/// An `Unknown` condition, unless every broker has answered and `detects` the `subject`.
fn doubt(
    type_: &'static str,
    answers: &[Answer<'_>],
    subject: &str,
    detects: fn(&Holdups) -> bool,
) -> Option<Finding> {
    match answers
        .iter()
        .find(|it| !it.1.as_ref().is_some_and(detects))
    {
        Some((pod, Some(_))) => Some(Finding {
            reason: "ImageTooOld".into(),
            ..unknown(
                type_,
                &format!("the image of {pod} does not detect {subject}"),
            )
        }),
        Some((pod, None)) => Some(unknown(type_, &format!("{pod} does not report its state"))),
        None => answers.is_empty().then(|| unknown(type_, "no broker runs")),
    }
}
