//! Asks all brokers whether their requests make progress, and makes the condition for that.
//!
//! Invariant: a stall only shows in the status. The operator restarts no broker for it, because the
//! load would move to the other brokers.

use futures_util::future::join_all;
use odradek_admin_api::broker::Stall;

use super::bucket::unknown;
use crate::{
    brokers::Brokers,
    cluster::{
        Context,
        observe::{addresses::admin_address, objects::Observed, pods::BrokerPod},
    },
    crd::conditions::Finding,
};

/// `RequestsProgressing`: no broker has requests that wait without progress.
pub const REQUESTS_PROGRESSING: &str = "RequestsProgressing";

enum Answer {
    Stalls(Vec<Stall>),
    ImageTooOld,
    Silent,
}

/// Also asks the brokers that are not ready, because a stall can get a broker fenced.
pub(super) async fn enquire<B: Brokers>(context: &Context<B>, observed: &Observed) -> Finding {
    let pods = observed.pods.iter();
    let answers = pods.map(|pod| async move { (pod.name.as_str(), ask(context, pod).await) });
    finding(&join_all(answers).await)
}

async fn ask<B: Brokers>(context: &Context<B>, pod: &BrokerPod) -> Answer {
    let runs = pod.running_since.is_some() && !pod.terminating && !pod.is_on_silent_node();
    let Some(address) = admin_address(pod).filter(|_| runs) else {
        return Answer::Silent;
    };
    match context.brokers.stalls(&address).await {
        Ok(stalls) => stalls.map_or(Answer::ImageTooOld, Answer::Stalls),
        Err(_) => Answer::Silent,
    }
}

fn finding(answers: &[(&str, Answer)]) -> Finding {
    let mut stalled = answers.iter().filter_map(|(pod, answer)| match answer {
        Answer::Stalls(stalls) => Some((*pod, stalls.first()?)),
        Answer::ImageTooOld | Answer::Silent => None,
    });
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
    let unknown = |message: &str| unknown(REQUESTS_PROGRESSING, message);
    match answers.iter().find(|it| !matches!(it.1, Answer::Stalls(_))) {
        Some((pod, Answer::ImageTooOld)) => Finding {
            reason: "ImageTooOld".into(),
            ..unknown(&format!("the image of {pod} does not detect stalls"))
        },
        Some((pod, _)) => unknown(&format!("{pod} does not report its state")),
        None if answers.is_empty() => unknown("no broker runs"),
        None => {
            let message = "no broker reports stalled requests";
            Finding::new(REQUESTS_PROGRESSING, true, "NoStalls", message)
        }
    }
}
