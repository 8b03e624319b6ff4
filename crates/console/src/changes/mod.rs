//! Changes of the cluster. Each has up to three stages: a form, a confirmation, and the change.
//!
//! - [`plan`]: the description of a change, with the action that makes it
//! - [`receipts`]: what has become of each confirmation
//! - [`offsets`], [`partitioning`]: find the offsets and the partitions that a plan names
//! - the other modules: the forms and the plans
//! - [`redrive`]: the same for dead letters
//!
//! **Invariant:** making a plan changes nothing. Only [`carry_out`] runs an action, and logs it.
//! **Invariant:** a page calls a change failed only if it can never take effect.

mod acls;
mod duty;
mod groups;
mod offsets;
mod partitioning;
mod plan;
mod produce;
mod purge;
mod rebalance;
mod receipts;
mod redrive;
mod resend;
mod restore;
mod topics;
mod users;

use std::{rc::Rc, time::Duration};

use futures_util::FutureExt;
use http::StatusCode;
use odradek_client::{parse_uuid, uuid_text};
use tokio::time::timeout;

pub(crate) use self::receipts::Receipts;
use self::{plan::Plan, receipts::Receipt};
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

/// The size limit of the encoded values of a form. They may contain a record.
pub(crate) const VALUES_BYTES_MAX: usize = 1 << 20;

/// Less than the time limit of a request, so that the page can say what is known.
const ACTION_TIME_MAX: Duration = Duration::from_secs(22);

/// The parameters of a confirmation with its own id, and with that of the topic of its preview.
const RECEIPT: &str = "receipt";
const TOPIC_ID: &str = "topic_id";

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
    receipts: &Receipts,
    is_post: bool,
) -> Result<Reply, Problem> {
    let params = &visit.params;
    let dialog = Dialog::of(change, visit);
    if !dialog.fields.is_empty() && (!is_post || params.text("back") == "yes") {
        return Ok(Reply::page(dialog.form(visit, None)));
    }
    let result = if is_post && params.text("confirmed") == "yes" {
        let mut receipt = receipts.hold(parse_uuid(params.text(RECEIPT))).await;
        match &*receipt {
            Receipt::NotDone => match plan(change, visit, searches).await {
                Ok(plan) => carry_out(plan, visit, &dialog.back, &mut receipt).await,
                Err(problem) => Err(problem),
            },
            Receipt::Unknown => {
                let cause = "This confirmation was sent before, and was not carried out again.";
                Ok(unknown_outcome(cause, &dialog.back))
            }
            Receipt::Done { url, notice } => Ok(Reply::Redirect {
                url: url.clone(),
                notice: Some(format!("This change was made already. {notice}")),
            }),
        }
    } else {
        let plan = plan(change, visit, searches).await;
        match plan.and_then(|plan| Ok((carried(visit, &plan)?, plan))) {
            Ok((carried, plan)) => {
                return Ok(Reply::page(dialog.confirmation(visit, plan, carried)));
            }
            Err(problem) => Err(problem),
        }
    };
    result.or_else(|problem| dialog.refusal(visit, problem))
}

/// Everything that a confirmation sends back, encoded.
fn carried(visit: &Visit<'_>, plan: &Plan<'_>) -> Result<String, Problem> {
    let carried = visit.params.without(&["password", "confirmed"]);
    let carried = carried
        .with(plan::PINNED, &plan.pinned)
        .with(RECEIPT, uuid_text(Receipts::new_id()))
        .with(TOPIC_ID, topic_id(visit))
        .encode();
    if VALUES_BYTES_MAX < carried.len() {
        let message = "This change is too large for the console. Use the command line.";
        return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, message));
    }
    Ok(carried)
}

/// The id that the topic of the form has now. Empty if there is no such topic.
fn topic_id(visit: &Visit<'_>) -> String {
    let topic = visit.broker.topic(visit.params.text("topic"));
    topic.map_or_default(|it| uuid_text(it.id))
}

/// Refuses a change that cannot be made now, or that was meant for another topic.
fn check_possible(visit: &Visit<'_>) -> Result<(), Problem> {
    if visit.broker.lacks_quorum() {
        return Err(Problem::conflict(
            "Without a metadata quorum, a change could take effect much later, so the console \
             refuses it. Nothing was changed.",
        ));
    }
    match visit.params.optional(TOPIC_ID) {
        Some(seen) if seen != topic_id(visit) => Err(Problem::conflict(
            "The topic of the preview was deleted. Nothing was changed.",
        )),
        _ => Ok(()),
    }
}

async fn plan<'a>(
    change: Change,
    visit: &'a Visit<'a>,
    searches: &Rc<Searches>,
) -> Result<Plan<'a>, Problem> {
    check_possible(visit)?;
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

async fn carry_out(
    plan: Plan<'_>,
    visit: &Visit<'_>,
    back: &Link,
    receipt: &mut Receipt,
) -> Result<Reply, Problem> {
    let principal = &visit.person.principal;
    let change = &plan.summary;
    // The line and the receipt come first, because the browser may leave at any time.
    let detail = (!plan.pinned.is_empty()).then_some(plan.pinned.as_str());
    tracing::info!(?principal, peer = %visit.peer, ?change, detail, "console change");
    *receipt = Receipt::Unknown;
    let late = || Err(Problem::doubtful("There was no answer in time."));
    match timeout(ACTION_TIME_MAX, plan.action)
        .await
        .unwrap_or_else(|_| late())
    {
        Ok(notice) => {
            let url = plan.next_url.unwrap_or_else(|| back.url.clone());
            *receipt = Receipt::Done {
                url: url.clone(),
                notice: notice.clone(),
            };
            let notice = Some(notice);
            Ok(Reply::Redirect { url, notice })
        }
        Err(Problem {
            is_doubtful: true,
            message,
            ..
        }) => {
            tracing::warn!(?principal, ?change, reason = ?message, "console change in doubt");
            Ok(unknown_outcome(&message, back))
        }
        Err(problem) => {
            tracing::info!(?principal, ?change, reason = ?problem.message, "console change failed");
            *receipt = Receipt::NotDone;
            Err(problem)
        }
    }
}

/// This page has no form, so that nobody repeats the change without a look.
fn unknown_outcome(cause: &str, back: &Link) -> Reply {
    let finding = Finding::new(Tone::Warning, "The change may still take effect")
        .detail("The cluster has not confirmed it. It may be done, or happen when brokers return.")
        .detail(cause)
        .link("Check the result", back.url.clone());
    let mut view = View::narrow("The outcome is unknown");
    view.add(Block::Findings(vec![finding]));
    Reply::Page(StatusCode::SERVICE_UNAVAILABLE, Box::new(view))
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
    fn of(change: Change, visit: &Visit<'_>) -> Self {
        let params = &visit.params;
        let topic = params.text("topic");
        let group = params.text("group");
        let topic = Link::new(topic, topic_url(topic));
        let group = Link::new(group, group_url(group));
        let acls = Link::new("ACLs", "/access");
        let users = Link::new("Users", "/access/users");
        let (title, back, fields) = match change {
            Change::Duty => (
                "Change a broker's state",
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
            Change::SetUser => ("Set a password", users, users::password_fields(visit)),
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

    /// A change that was not made leads back to its form, with the person's values.
    fn refusal(self, visit: &Visit<'_>, problem: Problem) -> Result<Reply, Problem> {
        if self.fields.is_empty() {
            let link = Some(Link::new("Go back", self.back.url));
            return Err(Problem { link, ..problem });
        }
        if let Some(missing) = &problem.missing {
            visit
                .broker
                .record_denial(visit.person.at(visit.peer), missing);
        }
        let problem = problem.in_form(&self.fields);
        let form = self.form(visit, Some(&problem));
        Ok(Reply::Page(problem.status, Box::new(form)))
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

    fn confirmation(self, visit: &Visit<'_>, plan: Plan<'_>, carried: String) -> View {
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
        let form = Form {
            confirms: true,
            has_back: !self.fields.is_empty(),
            is_dangerous: plan.is_dangerous,
            ..Form::new(visit.path, "Confirm", plan.secrets)
        };
        self.view(
            blocks,
            form.hidden(CARRIED, carried).hidden("confirmed", "yes"),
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
