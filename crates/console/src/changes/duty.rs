//! Cordons and drains brokers.
//!
//! This is the only change that is no Kafka request. The rule of its route is its only check.

use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::restart_safety::RestartSafety;
use odradek_client::ChangeOutcome;

use super::plan::Plan;
use crate::{
    broker::{Document, DutyChange},
    show::{command::Command, text::sentence, units::plural},
    visit::Visit,
    web::problem::Problem,
};

const ACTIONS: [(&str, DutyChange); 3] = [
    ("cordon", DutyChange::Cordon),
    ("drain", DutyChange::Drain),
    ("undrain", DutyChange::Undrain),
];

pub(super) async fn change<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let id: i32 = visit.params.required_number("broker")?;
    let (name, change) = visit.params.choice("action", &ACTIONS)?;
    let duty: BrokerDuty = visit.document(Document::Duty(id)).await?;
    let safety: RestartSafety = visit.document(Document::RestartSafety(id)).await?;
    let (verb, tool, effect) = match change {
        DutyChange::Cordon => (
            "Cordon",
            "broker cordon",
            format!(
                "It keeps its {}, and gets no new ones.",
                plural(duty.replicas, "replica")
            ),
        ),
        DutyChange::Drain => {
            let led = plural(duty.leaders, "partition");
            (
                "Drain",
                "broker drain",
                format!("It hands the lead of {led} to other brokers, and gets no new replicas."),
            )
        }
        DutyChange::Undrain => {
            let effect = "It leads partitions and gets replicas again. A removal is cancelled.";
            ("Undrain", "broker undrain", effect.to_owned())
        }
    };
    let action = async move {
        let changed = visit
            .broker
            .change_duty(visit.person.at(visit.peer), id, change)
            .await;
        changed.map_err(|(outcome, reason)| match outcome {
            ChangeOutcome::Unknown => Problem::doubtful(sentence(&reason)),
            ChangeOutcome::NotDone | ChangeOutcome::Done => Problem::conflict(sentence(&reason)),
        })?;
        Ok(format!(
            "The cluster has accepted the {name} of broker {id}."
        ))
    };
    let command = Command::new(tool).word(&id.to_string());
    let mut plan = Plan::new(format!("{verb} broker {id}"), command, action).effect(effect);
    if change == DutyChange::Drain && !safety.single_replica.is_empty() {
        let alone = plural(safety.single_replica.len(), "partition");
        plan.effects
            .push(format!("It still leads {alone} without another replica."));
        plan.command = plan.command.map(|it| it.word("--force"));
    }
    Ok(plan)
}
