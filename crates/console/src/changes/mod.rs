//! Changes of the cluster. Each has up to three stages: a form, a confirmation, and the change.
//!
//! - [`plan`]: the description of a change, with the action that makes it
//! - [`offsets`], [`partitioning`]: find the offsets and the partitions that a plan names
//! - the other modules: the forms and the plans
//! - [`redrive`]: the same for dead letters
//!
//! **Invariant:** making a plan changes nothing. Only [`carry_out`] runs an action, and logs it.

mod acls;
mod duty;
mod groups;
mod offsets;
mod partitioning;
mod plan;
mod produce;
mod purge;
mod rebalance;
mod redrive;
mod resend;
mod restore;
mod topics;
mod users;

use std::rc::Rc;

use futures_util::FutureExt;

use self::plan::Plan;
use crate::{
    records::pace::Searches,
    routes::Change,
    show::{
        Link, Tone,
        form::{Field, Form},
        view::{Block, Finding, View},
    },
    visit::{Reply, Visit},
    web::{
        params::{CARRIED, Params, group_url, topic_url},
        problem::Problem,
    },
};

const TOPIC_OPERATOR: &str = "If a KafkaTopic manages this topic, change that resource: the \
    operator undoes other changes to the values that it sets.";
const USER_OPERATOR: &str = "If a KafkaUser manages this user, change that resource: the operator \
    undoes other changes to the values that it sets.";

/// The fixed parts of the pages of one change.
struct Dialog {
    title: &'static str,
    /// The page that leads to the change.
    back: Link,
    /// A change without fields begins with its confirmation.
    fields: Vec<Field>,
    note: Option<&'static str>,
}

pub(crate) async fn handle(
    change: Change,
    visit: &Visit<'_>,
    searches: &Rc<Searches>,
    is_post: bool,
) -> Result<Reply, Problem> {
    let dialog = Dialog::of(change, &visit.params);
    if !is_post && !dialog.fields.is_empty() {
        return Ok(Reply::page(dialog.form(visit, None)));
    }
    let result = match plan(change, visit, searches).await {
        Ok(plan) if is_post && visit.params.text("confirmed") == "yes" => {
            carry_out(plan, visit, &dialog.back).await
        }
        Ok(plan) => return Ok(Reply::page(dialog.confirmation(visit, plan))),
        Err(problem) => Err(problem),
    };
    result.or_else(|problem| {
        if dialog.fields.is_empty() {
            return Err(Problem {
                link: Some(Link::new("Go back", dialog.back.url)),
                ..problem
            });
        }
        if let Some(missing) = &problem.missing {
            visit
                .broker
                .record_denial(visit.person.at(visit.peer), missing);
        }
        Ok(Reply::Page(
            problem.status,
            Box::new(dialog.form(visit, Some(&problem))),
        ))
    })
}

async fn plan<'a>(
    change: Change,
    visit: &'a Visit<'a>,
    searches: &Rc<Searches>,
) -> Result<Plan<'a>, Problem> {
    match change {
        Change::Duty => duty::change(visit).await,
        Change::Rebalance => rebalance::rebalance(visit).boxed_local().await,
        Change::CreateTopic => topics::create(visit).boxed_local().await,
        Change::Config => topics::configure(visit).boxed_local().await,
        Change::Partitions => topics::add_partitions(visit).await,
        Change::DeleteTopic => topics::delete(visit).await,
        Change::RestoreTopic => restore::restore(visit).boxed_local().await,
        Change::Produce => produce::produce(visit, searches).boxed_local().await,
        Change::Resend => resend::resend(visit, searches).boxed_local().await,
        Change::Purge => purge::purge(visit).boxed_local().await,
        Change::DeleteOffsets => groups::delete_offsets(visit).boxed_local().await,
        Change::Redrive => redrive::redrive(visit).boxed_local().await,
        Change::Reset => groups::reset(visit).await,
        Change::DeleteGroup => groups::delete(visit).await,
        Change::AddAcl => acls::add(visit),
        Change::DeleteAcl => acls::delete(visit),
        Change::SetUser => users::set_password(visit).await,
        Change::DeleteUser => users::delete_password(visit),
        Change::Quota => users::set_quota(visit).boxed_local().await,
    }
}

async fn carry_out(plan: Plan<'_>, visit: &Visit<'_>, back: &Link) -> Result<Reply, Problem> {
    let principal = &visit.person.principal;
    let change = &plan.summary;
    // The line comes first, because the browser may leave before the result is known.
    let detail = (!plan.pinned.is_empty()).then_some(plan.pinned.as_str());
    tracing::info!(?principal, peer = %visit.peer, ?change, detail, "console change");
    let notice = plan.action.await.inspect_err(|problem| {
        tracing::info!(?principal, ?change, reason = ?problem.message, "console change failed");
    })?;
    Ok(Reply::Redirect {
        url: plan.next_url.unwrap_or_else(|| back.url.clone()),
        notice: Some(notice),
    })
}

fn note(change: Change, back: &Link) -> Option<&'static str> {
    match change {
        Change::Config | Change::Partitions | Change::DeleteTopic => Some(TOPIC_OPERATOR),
        Change::RestoreTopic => Some("For the topic of a KafkaTopic, use its spec.restore."),
        Change::Duty => Some("The command uses the admin port, and may need --token-file."),
        _ if back.url.starts_with("/access") => Some(USER_OPERATOR),
        _ => None,
    }
}

impl Dialog {
    fn of(change: Change, params: &Params) -> Self {
        let topic = params.text("topic");
        let group = params.text("group");
        let topic = Link::new(topic, topic_url(topic));
        let group = Link::new(group, group_url(group));
        let acls = Link::new("ACLs", "/access");
        let users = Link::new("Users", "/access/users");
        let (title, back, fields) = match change {
            Change::Duty => (
                "Change a broker's duty",
                Link::new("Brokers", "/brokers"),
                vec![],
            ),
            Change::Rebalance => (
                "Rebalance",
                Link::new("Balance", "/brokers/balance"),
                rebalance::fields(),
            ),
            Change::CreateTopic => (
                "Create a topic",
                Link::new("Topics", "/topics"),
                topics::create_fields(),
            ),
            Change::Config => ("Change the configuration", topic, topics::config_fields()),
            Change::Partitions => ("Add partitions", topic, topics::partition_fields()),
            Change::DeleteTopic => ("Delete the topic", topic, vec![]),
            Change::RestoreTopic => (
                "Restore a topic",
                Link::new("Deleted topics", "/topics/deleted"),
                restore::fields(),
            ),
            Change::Produce => ("Produce a record", topic, produce::fields()),
            Change::Resend => ("Send a record again", topic, resend::fields()),
            Change::Purge => ("Purge the topic", topic, purge::fields()),
            Change::DeleteOffsets => ("Delete offsets", group, vec![]),
            Change::Redrive => ("Redrive dead letters", topic, redrive::fields()),
            Change::Reset => ("Reset offsets", group, groups::reset_fields()),
            Change::DeleteGroup => ("Delete the group", group, vec![]),
            Change::AddAcl => ("Add an ACL", acls, acls::fields()),
            Change::DeleteAcl => ("Delete the ACL", acls, vec![]),
            Change::SetUser => ("Set a password", users, users::password_fields()),
            Change::DeleteUser => ("Delete the password", users, vec![]),
            Change::Quota => (
                "Set a quota",
                Link::new("Quotas", "/access/quotas"),
                users::quota_fields(),
            ),
        };
        let note = note(change, &back);
        Self {
            title,
            back,
            fields,
            note,
        }
    }

    fn form(mut self, visit: &Visit<'_>, problem: Option<&Problem>) -> View {
        let subject = ["topic", "group"].map(|name| (name, visit.params.text(name)));
        let form = visit.form_carrying(
            Params::of(&subject),
            "Review",
            std::mem::take(&mut self.fields),
        );
        let blocks = problem.map(|it| Block::Findings(vec![it.finding()]));
        self.view(Vec::from_iter(blocks), form)
    }

    fn confirmation(self, visit: &Visit<'_>, plan: Plan<'_>) -> View {
        let tone = if plan.is_dangerous {
            Tone::Warning
        } else {
            Tone::Neutral
        };
        let question = Finding::new(tone, plan.summary + "?").details(plan.effects);
        let mut blocks = vec![Block::Findings(vec![question])];
        blocks.extend(plan.preview.map(Block::Table));
        blocks.extend(
            plan.command
                .map(|it| Block::Command(visit.connected(it).to_string())),
        );
        let carried = visit
            .params
            .without(&["password"])
            .with(plan::PINNED, plan.pinned);
        let form = Form {
            confirms: true,
            is_dangerous: plan.is_dangerous,
            ..Form::new(visit.path, "Confirm", plan.secrets)
        };
        self.view(
            blocks,
            form.hidden(CARRIED, carried.encode())
                .hidden("confirmed", "yes"),
        )
    }

    fn view(self, mut blocks: Vec<Block>, form: Form) -> View {
        blocks.push(Block::Form(Form {
            cancel: Some(Link::new("Cancel", &self.back.url)),
            ..form
        }));
        blocks.extend(self.note.map(|it| Block::Note(it.to_owned())));
        View {
            parent: Some(self.back),
            blocks,
            ..View::narrow(self.title)
        }
    }
}
