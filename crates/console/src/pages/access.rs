//! Access: ACLs, users, quotas, and why a request is denied, each on a tab.

use odradek_client::{
    ErrorCode, Mechanism,
    admin::{
        acls::{AclBinding, AclFilter},
        quotas::{EntityName, QuotaEntity, QuotaFilter},
    },
};
use odradek_protocol::acl::{CLUSTER_NAME, MATCH};

use super::listing::Listing;
use crate::{
    broker::Document,
    documents::Explanation,
    kafka::{
        DEFAULT_ENTITY,
        acls::{self, PATTERNS, PERMISSIONS},
    },
    show::{
        Tone,
        form::Field,
        table::{Cell, Table},
        text::{sentence, trim},
        units::plural,
        view::{Block, Finding, View},
    },
    visit::Visit,
    web::{params::Params, problem::Problem},
};

const TABS: [(&str, &str); 4] = [
    ("ACLs", "/access"),
    ("Users", "/access/users"),
    ("Quotas", "/access/quotas"),
    ("Why denied?", "/access/why"),
];

const ACL_COLUMNS: [&str; 8] = [
    "Principal",
    "Permission",
    "Operation",
    "Type",
    "Name",
    "Pattern",
    "Host",
    "Actions",
];

fn heading(visit: &Visit<'_>, action: &str, path: &str) -> View {
    View {
        actions: Vec::from_iter(visit.link(action, path, &[])),
        tabs: TABS
            .iter()
            .filter_map(|(text, path)| visit.link(text, path, &[]))
            .collect(),
        ..View::new("Access")
    }
}

pub(super) async fn acls(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let mut view = heading(visit, "Add an ACL", "/access/acls/add");
    let mut rules = match visit.admin.describe_acls(&AclFilter::default()).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
            let advice = "Everybody may do everything. Set authorizer.class.name to use ACLs.";
            view.add(Block::Findings(vec![
                Finding::new(Tone::Neutral, "The cluster has no authorizer").detail(advice),
            ]));
            view.actions.clear();
            return Ok(view);
        }
        described => described?,
    };
    rules.retain(|it| listing.matches(&it.principal) || listing.matches(&it.resource.name));
    let principal = visit.params.text("principal");
    if !principal.is_empty() {
        rules.retain(|it| it.principal == principal || it.principal == "User:*");
        let note =
            format!("These ACLs name {principal} or User:*. Those of its groups also apply.");
        view.add(Block::Note(note));
    }
    rules.sort_by(|a, b| (&a.principal, a).cmp(&(&b.principal, b)));
    let mut table = Table::new(plural(rules.len(), "ACL"), &ACL_COLUMNS)
        .when_empty("There are no ACLs. Add one to grant a user a permission.");
    let rows = listing
        .page(&mut table, &rules)
        .iter()
        .map(|it| acl_row(visit, it));
    view.filter = Some(listing.filter("Principal or name contains"));
    view.add(Block::Table(table.rows(rows)));
    Ok(view)
}

fn acl_row(visit: &Visit<'_>, rule: &AclBinding) -> Vec<Cell> {
    let fields = [
        ("principal", rule.principal.as_str()),
        ("permission", acls::name(&PERMISSIONS, rule.permission)),
        (
            "operation",
            acls::name(&acls::operations_of_rules(), rule.operation),
        ),
        (
            "type",
            acls::name(&acls::types(), rule.resource.resource_type),
        ),
        ("name", &rule.resource.name),
        ("pattern", acls::name(&PATTERNS, rule.resource.pattern_type)),
        ("host", &rule.host),
    ];
    let cells = fields.map(|field| match field {
        ("permission", "ALLOW") => Cell::badge(Tone::Good, "Allow"),
        ("permission", _) => Cell::badge(Tone::Bad, "Deny"),
        ("type" | "pattern", value) => Cell::text(value.to_lowercase().replace('_', " ")),
        (_, value) => Cell::text(value).noting_blanks(),
    });
    cells
        .into_iter()
        .chain([Cell::links(visit.link(
            "Delete",
            "/access/acls/delete",
            &fields,
        ))])
        .collect()
}

pub(super) async fn users(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let users = visit.admin.describe_scram_users(&[]).await?;
    let matching = users.iter().filter(|(name, _)| listing.matches(name));
    let passwords: Vec<_> = matching
        .flat_map(|(name, it)| it.iter().flatten().map(move |it| (name, *it)))
        .collect();
    let mut table = Table::new(
        "SCRAM users",
        &["User", "Mechanism", "#Iterations", "Actions"],
    )
    .when_empty("There are no SCRAM users. Add one to let a client log in with a password.");
    let rows = listing
        .page(&mut table, &passwords)
        .iter()
        .map(|&(name, (hash, iterations))| {
            let mechanism = Mechanism::Scram(hash).name();
            let user = [("user", name.as_str()), ("mechanism", mechanism)];
            let actions = [
                visit.link("Set password", "/access/users/set", &user),
                visit.link("Delete", "/access/users/delete", &user),
            ];
            let acls = Params::default()
                .with("principal", format!("User:{name}"))
                .url("/access");
            vec![
                Cell::link(name, acls).noting_blanks(),
                Cell::text(mechanism),
                Cell::count(Some(iterations)),
                Cell::links(actions.into_iter().flatten()),
            ]
        });
    let mut view = heading(visit, "Add a user", "/access/users/set");
    view.filter = Some(listing.filter("Name contains"));
    view.add(Block::Table(table.rows(rows)));
    Ok(view)
}

pub(super) async fn quotas(visit: &Visit<'_>) -> Result<View, Problem> {
    let listing = Listing::new(visit, "page")?;
    let entities = visit
        .admin
        .describe_client_quotas(&QuotaFilter::default())
        .await?;
    let quotas = entities
        .iter()
        .flat_map(|(entity, quotas)| quotas.iter().map(|it| (names(entity), it)));
    let quotas: Vec<_> = quotas
        .filter(|(names, _)| names.iter().flatten().any(|it| listing.matches(it)))
        .collect();
    let mut table = Table::new(
        plural(quotas.len(), "quota"),
        &["User", "Client ID", "IP", "Quota", "#Limit", "Actions"],
    )
    .when_empty("There are no quotas. Set one to limit a user, a client id or an address.");
    let rows = listing
        .page(&mut table, &quotas)
        .iter()
        .map(|(names, (kind, value))| {
            let [user, client, ip] = names.map(Option::unwrap_or_default);
            let value = value.to_string();
            let params = [
                ("user", user),
                ("client", client),
                ("ip", ip),
                ("key", kind.key()),
                ("value", &value),
            ];
            // The form reads an empty name as no name, which is another entity.
            let edit = visit.link("Edit", "/access/quotas/set", &params);
            let edit = Cell::links(edit.filter(|_| !names.contains(&Some(""))));
            names
                .map(|it| Cell::optional(it).noting_blanks())
                .into_iter()
                .chain([Cell::text(kind.key()), Cell::text(&value), edit])
                .collect()
        });
    let mut view = heading(visit, "Set a quota", "/access/quotas/set");
    view.filter = Some(listing.filter("Name contains"));
    view.add(Block::Table(table.rows(rows)));
    Ok(view)
}

fn names(entity: &QuotaEntity) -> [Option<&str>; 3] {
    [&entity.user, &entity.client_id, &entity.ip].map(|name| match name.as_ref()? {
        EntityName::Default => Some(DEFAULT_ENTITY),
        EntityName::Named(name) => Some(name.as_str()),
    })
}

pub(super) async fn why_denied(visit: &Visit<'_>) -> Result<View, Problem> {
    let params = &visit.params;
    let operations = acls::operations();
    let types = acls::types();
    let mut view = heading(visit, "Add an ACL", "/access/acls/add");
    let fields = vec![
        Field::line("principal", "Principal")
            .hint("User:alice")
            .required(),
        Field::line("groups", "User's groups").hint("ops; sales"),
        Field::one_of("operation", "Operation", acls::names(&operations)),
        Field::one_of("type", "Type", acls::names(&types)),
        Field::line("name", "Name"),
        Field::line("host", "Host").hint("Any"),
    ];
    view.filter = Some(visit.form("Explain", fields));
    let Some(principal) = params.trimmed("principal") else {
        let advice = "Describe a request, and the broker names the ACL that allows or denies it.";
        view.add(Block::Note(advice.to_owned()));
        return Ok(view);
    };
    let operation = params.choice("operation", &operations)?.0;
    let kind = params.choice("type", &types)?.0;
    let name = trim(params.text("name"));
    let request = [
        ("principal", principal),
        ("operation", operation),
        ("type", kind),
        ("name", name),
    ];
    let question = Params::of(&request)
        .with("resource", format!("{kind}:{name}"))
        .with("host", trim(params.text("host")));
    // Semicolons separate the groups, because the names in a directory contain commas.
    let groups = params.text("groups").split(';');
    let mut query = vec![question.encode()];
    query.extend(groups.map(|it| Params::of(&[("group", trim(it))]).encode()));
    let verdict = match visit.document(Document::WhyDenied(query.join("&"))).await {
        Ok(Explanation {
            allowed: true,
            reason,
        }) => Finding::new(Tone::Good, "Allowed").detail(sentence(&reason)),
        Ok(Explanation { reason, .. }) => {
            view.actions = Vec::from_iter(visit.link("Add an ACL", "/access/acls/add", &request));
            Finding::new(Tone::Bad, "Denied").detail(sentence(&reason))
        }
        Err(problem) => Finding::new(Tone::Warning, "The question is incomplete")
            .detail(sentence(&problem.message)),
    };
    view.add(Block::Summary(verdict));
    view.blocks
        .extend(acls_of_resource(visit).await.map(Block::Table));
    Ok(view)
}

/// All ACLs that apply to the resource of the question. `None` without an authorizer.
async fn acls_of_resource(visit: &Visit<'_>) -> Option<Table> {
    let (kind, resource_type) = visit.params.choice("type", &acls::types()).ok()?;
    let name = match kind {
        "CLUSTER" => CLUSTER_NAME,
        _ => visit.params.trimmed("name")?,
    };
    let filter = AclFilter {
        resource_type,
        name: Some(name.to_owned()),
        pattern_type: MATCH,
        ..AclFilter::default()
    };
    let mut rules = visit.admin.describe_acls(&filter).await.ok()?;
    rules.sort_by_key(|it| it.principal != trim(visit.params.text("principal")));
    let mut table = Table::new("ACLs of this resource", &ACL_COLUMNS).when_empty("It has no ACL.");
    let rules = Listing::new(visit, "page").ok()?.page(&mut table, &rules);
    Some(table.rows(rules.iter().map(|it| acl_row(visit, it))))
}
