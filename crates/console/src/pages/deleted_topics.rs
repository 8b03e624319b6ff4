//! The deleted topics that the backup still has, and the progress of restores.

use odradek_client::{
    admin::restores::{BackupTopic, TopicRestore},
    uuid_text,
};

use super::listing::Listing;
use crate::{
    kafka::within_limit,
    show::{
        Link, Tone,
        table::{Cell, Table},
        units::{count, plural, time},
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::{params::topic_url, problem::Problem},
};

pub(super) async fn show(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let mut view = View {
        parent: Some(Link::new("Topics", "/topics")),
        filter: Some(listing.filter("Name contains")),
        ..View::new("Deleted topics")
    };
    let (restores, deleted) = tokio::join!(
        async { Ok::<_, Problem>(within_limit(visit.admin.topic_restores()).await??) },
        async { Ok::<_, Problem>(within_limit(visit.admin.deleted_topics()).await??) },
    );
    let is_shown = |name: &str| listing.matches(name) && visit.sees_topic(name);
    let failures = deleted.as_ref().err().or_else(|| restores.as_ref().err());
    let failures = failures
        .map(|it| Finding::new(Tone::Warning, "The backup cannot be listed").detail(&it.message));
    view.add(Block::Findings(Vec::from_iter(failures)));

    let mut restores = restores.unwrap_or_default();
    restores.retain(|it| is_shown(&it.name));
    restores.sort_by_key(TopicRestore::is_done);
    view.is_live = restores.iter().any(|it| !it.is_done());
    if !restores.is_empty() {
        let columns = [
            "Topic",
            "State",
            "Source",
            "Restore point (UTC)",
            "#Offsets copied",
            "#Partitions done",
        ];
        let mut table = Table::new(plural(restores.len(), "restore"), &columns);
        let page = Listing::new(visit, "restores")?.page(&mut table, &restores);
        view.add(Block::Table(
            table.rows(page.iter().map(|it| restore_row(visit, it))),
        ));
    }
    if let Ok(mut deleted) = deleted {
        deleted.retain(|it| is_shown(&it.name));
        let columns = [
            "Topic",
            "Last restore point (UTC)",
            "#Partitions",
            "#Records, at most",
            "Actions",
        ];
        let mut table = Table::new(plural(deleted.len(), "deleted topic"), &columns)
            .when_empty("A deleted topic appears here for as long as a restore point has it.");
        let page = listing.page(&mut table, &deleted);
        view.add(Block::Table(
            table.rows(page.iter().map(|it| deleted_row(visit, it))),
        ));
        view.actions
            .extend(visit.link("Restore a topic", "/topics/restore", &[]));
    }
    Ok(view)
}

fn deleted_row(visit: &Visit<'_>, topic: &BackupTopic) -> Vec<Cell> {
    let id = uuid_text(topic.id);
    let restore = visit.link(
        "Restore",
        "/topics/restore",
        &[("topic", &topic.name), ("id", &id)],
    );
    vec![
        Cell::text(&topic.name).notes([id]),
        Cell::text(time(topic.time_ms)),
        Cell::count(Some(topic.partitions)),
        Cell::count(Some(topic.offsets)),
        Cell::links(restore),
    ]
}

fn restore_row(visit: &Visit<'_>, restore: &TopicRestore) -> Vec<Cell> {
    let source = &restore.source;
    vec![
        Cell::link(&restore.name, topic_url(&restore.name)),
        state(restore),
        Cell::optional(visit.sees_topic(&source.name).then_some(&source.name)),
        Cell::text(time(source.time_ms)),
        Cell::text(format!(
            "{} of {}",
            count(restore.copied_offsets),
            count(source.offsets)
        )),
        Cell::text(format!(
            "{} of {}",
            restore.done_partitions, source.partitions
        )),
    ]
}

fn state(restore: &TopicRestore) -> Cell {
    let badge = match restore.is_done() {
        true if restore.losses.is_empty() => Cell::badge(Tone::Good, "Restored"),
        true => Cell::badge(Tone::Bad, "Lacks records"),
        false if restore.problems.is_empty() => Cell::badge(Tone::Neutral, "Restoring"),
        false => Cell::badge(Tone::Warning, "Blocked"),
    };
    badge.notes(restore.problems.iter().chain(&restore.losses))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_with_a_problem_or_a_loss_never_looks_fine() {
        let mut restore = TopicRestore::default();
        restore.source.partitions = 1;
        assert_eq!(state(&restore).text, "Restoring");
        restore.problems.push("the store fails".to_owned());
        assert_eq!(state(&restore).text, "Blocked");
        restore.done_partitions = 1;
        restore.problems = Vec::new();
        restore.losses.push("offset 7 is lost".to_owned());
        assert_eq!(state(&restore).text, "Lacks records");
        assert_eq!(state(&restore).notes, ["offset 7 is lost"]);
    }
}
