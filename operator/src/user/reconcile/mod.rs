//! One reconciliation of the users of a cluster: its steps, in their order.
//!
//! Invariants:
//! - The failure of one user goes into its own status, and holds up no other user.
//! - The ACLs are stored before a broker enforces them. The roll waits for a mark in the ledger.

mod revocation;
mod secrets;
mod unclaimed;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use odradek_client::{Error, ErrorCode, Secret};
use serde_json::{Value, json};
use tokio::time::Instant;

use self::unclaimed::Spared;
use super::{
    CONCURRENCY, REFRESH, budget,
    departures::Departures,
    error::UserError,
    inputs::Inputs,
    ledger::{Claim, Ledger},
    names::{self, account_name},
    plan,
    retention::Holders,
    status,
    store::Stored,
    tenant::Tenant,
};
use crate::{
    brokers::{Brokers, accounts::Account},
    cluster::{
        Context,
        model::{names::Names, validate::origin},
        observe::objects::api,
        resources::plan::belongs_elsewhere,
    },
    crd::{
        budget::Budget,
        cluster::KafkaCluster,
        conditions::Progress,
        user::{Binding, KafkaUser, KafkaUserStatus},
        warnings,
    },
    credentials::{
        access::Access,
        served::{ACLS_STORED, acls_mark},
    },
    kubernetes::status::FIELD_MANAGER,
    kubernetes::{
        difference::differs,
        manifest::{Kind, Manifest},
    },
    pki::register::Register,
    topic::owners::Owners,
};

/// The pause before a user that waits for something is checked again.
const WAIT: Duration = Duration::from_secs(10);
/// The pause before a refused change is tried again, or a hidden namespace is read again.
const RETRY: Duration = Duration::from_secs(30);
/// The pause before the quiet period of a deleted user is checked again.
const SOON: Duration = Duration::from_secs(1);

/// The users of one cluster.
pub struct Users<'a> {
    /// All KafkaUsers of the allowed namespaces. Other managed accounts are removed.
    pub admitted: &'a [Arc<KafkaUser>],
    /// Whether the cluster allows a namespace that the operator cannot see. Its accounts stay
    /// until it is deleted.
    pub is_hidden: &'a (dyn Fn(&str) -> bool + Sync),
    /// The KafkaUsers that the watch saw go.
    pub departures: &'a Departures,
    /// When these facts were taken from the watch.
    pub observed: Instant,
}

/// The result of a reconciliation.
pub struct Reconciled {
    /// The time until the next reconciliation.
    pub pause: Duration,
    /// The objects whose change needs an earlier one.
    pub inputs: Inputs,
    /// A failure that no status shows: of a deleted user, or of writing a status.
    pub unreported: Option<UserError>,
}

impl Reconciled {
    /// A result without inputs and failures.
    pub fn after(pause: Duration) -> Self {
        Self {
            pause,
            inputs: Inputs::default(),
            unreported: None,
        }
    }
}

/// Makes Secrets and accounts match the users. An error concerns all users.
pub async fn reconcile<B: Brokers>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    access: &Access,
    users: &Users<'_>,
) -> Result<Reconciled, UserError> {
    let namespace = cluster.namespace().unwrap_or_default();
    let mut pass = Pass {
        context,
        cluster,
        access,
        names: Names::new(&cluster.name_any(), &namespace),
        topic_owners: BTreeMap::new(),
        existing: BTreeMap::new(),
        with_acls: cluster.spec.authorization.enabled || access.served.any_enforces_acls,
        register: None,
    };
    let mut result = Reconciled::after(REFRESH);
    let config_map = pass.read(Kind::ConfigMap, &pass.names.ledger()).await?;
    let records = revocation::is_wanted(cluster, users.admitted);
    if users.admitted.is_empty() && config_map.is_none() && !records {
        return Ok(result);
    }
    pass.observe(users.admitted, &mut result.inputs).await?;
    pass.register = pass.read_register(records).await?;
    let mut ledger = Ledger::read(config_map.as_ref(), &namespace);
    let mut works = pass.assign_accounts(&mut ledger, users.admitted);
    let is_marked = config_map
        .as_ref()
        .is_some_and(|it| it["data"][ACLS_STORED] == acls_mark(cluster));
    pass.write_ledger(&ledger, is_marked, config_map).await?;
    let secret = pass.read(Kind::Secret, &pass.names.passwords()).await?;
    let mut holders = Holders::read(secret.as_ref(), cluster);
    let spared = pass.spare(&ledger, &works, users, &mut holders).await?;
    if spared.values().any(|it| *it == Spared::Undecided) {
        result.pause = SOON;
    } else if spared.values().any(|it| *it == Spared::Hidden) {
        result.pause = RETRY;
    }
    pass.revoke(&works, &spared, &holders);
    result
        .inputs
        .merge(Box::pin(pass.store_secrets(&mut works, &holders)).await);
    let recorded = pass.save_register().await;
    let saved = pass
        .save_holders(holders, &works, &spared, secret, recorded.is_ok())
        .await;
    let (unremoved, has_answers) = pass.change_accounts(&ledger, &mut works, &spared).await?;
    // Without TLS the brokers cannot know the operator, and refuse its ACLs.
    let is_awaited = cluster.spec.authorization.enabled && !access.served.any_enforces_acls;
    if is_awaited && access.requires_tls && has_answers && !is_marked {
        pass.write_ledger(&ledger, true, None).await?;
    }
    let told = pass.tell_cluster(&spared).await;
    result.unreported = unremoved.or_else(|| recorded.and(saved).and(told).err());
    pass.report(works, &mut result).await;
    Ok(result)
}

/// The services of one reconciliation, and the state that it has observed.
struct Pass<'a, B> {
    context: &'a Context<B>,
    cluster: &'a KafkaCluster,
    access: &'a Access,
    names: Names,
    /// The namespace of each topic that a KafkaTopic owns.
    topic_owners: BTreeMap<String, String>,
    /// The accounts that the brokers have.
    existing: BTreeMap<String, Account>,
    /// Whether their ACLs are read and changed.
    with_acls: bool,
    /// `None` if the cluster never had revocation.
    register: Option<Register>,
}

/// How far one user has come.
struct Work<'a> {
    user: &'a KafkaUser,
    /// Whether the user owns its account. If not, nothing is written for it but its status.
    is_owner: bool,
    stored: Option<Stored>,
    /// Whether the brokers have made all changes.
    is_applied: bool,
    /// The first failure.
    failure: Option<UserError>,
}

impl<B: Brokers> Pass<'_, B> {
    async fn observe(
        &mut self,
        users: &[Arc<KafkaUser>],
        inputs: &mut Inputs,
    ) -> Result<(), UserError> {
        if users.iter().any(|user| names::is_tenant(user)) {
            let name = self.names.topic_owners();
            let record = self.read(Kind::ConfigMap, &name).await?;
            inputs.add(
                Kind::ConfigMap,
                self.names.namespace(),
                &name,
                record.as_ref(),
            );
            let owners = Owners::read(record.as_ref());
            let owned = |(topic, owner): (&str, &str)| (topic.to_owned(), owner.to_owned());
            self.topic_owners = owners.namespaces().map(owned).collect();
        }
        let bootstrap = self.names.bootstrap_host();
        let brokers = &self.context.brokers;
        self.existing = match brokers.accounts(&bootstrap, self.with_acls).await {
            Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
                self.with_acls = false;
                brokers.accounts(&bootstrap, false).await?
            }
            accounts => accounts?,
        };
        Ok(())
    }

    fn assign_accounts<'a>(
        &self,
        ledger: &mut Ledger,
        users: &'a [Arc<KafkaUser>],
    ) -> Vec<Work<'a>> {
        let mut claims = Vec::new();
        let mut decided = Vec::new();
        for user in users.iter().map(Arc::as_ref) {
            let account = account_name(user);
            let tenant = self.tenant(user);
            let check_tenant = |()| tenant.iter().try_for_each(|it| it.check_name(&account));
            match names::check(user).and_then(check_tenant) {
                Ok(()) => claims.push(Claim {
                    user,
                    may_adopt: tenant.is_none_or(|it| it.is_granted(&account)),
                    account,
                }),
                refused => decided.push((user, refused)),
            }
        }
        let results = ledger.assign(&claims, &self.existing, self.with_acls);
        decided.extend(claims.iter().map(|it| it.user).zip(results));
        let work = |(user, result): (_, Result<(), UserError>)| Work {
            user,
            is_owner: result.is_ok(),
            stored: None,
            is_applied: false,
            failure: result.err(),
        };
        decided.into_iter().map(work).collect()
    }

    async fn write_ledger(
        &self,
        ledger: &Ledger,
        is_marked: bool,
        existing: Option<Value>,
    ) -> Result<(), UserError> {
        let mut document = ledger.document();
        if is_marked {
            document["data"][ACLS_STORED] = acls_mark(self.cluster).into();
        }
        self.write(Kind::ConfigMap, &self.names.ledger(), document, existing)
            .await
    }

    /// Writes an object about accounts. They are on the volumes, so it is retained if those are.
    async fn write(
        &self,
        kind: Kind,
        name: &str,
        document: Value,
        existing: Option<Value>,
    ) -> Result<(), UserError> {
        let object = format!("{} {name}", kind.text());
        let origin = origin(self.cluster, &self.names);
        match existing
            .as_ref()
            .and_then(|it| belongs_elsewhere(&origin, it))
        {
            Some(it) if it.passes => return Err(UserError::Deleting(object)),
            Some(obstacle) => return Err(UserError::NameTaken(obstacle.message)),
            None => {}
        }
        let mut document = Manifest::new(kind, name, &origin, document).document;
        document["metadata"]["ownerReferences"] = json!([]);
        // Argo CD would take an object without an owner for its own, and prune it.
        document["metadata"]["annotations"] = json!({
            "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
            "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        });
        if existing.is_none_or(|it| differs(&document, &it)) {
            let api = api(&self.context.client, &self.names, kind);
            let parameters = PatchParams::apply(FIELD_MANAGER).force();
            let written = api.patch(name, &parameters, &Patch::Apply(&document)).await;
            written.map_err(|error| UserError::of_request(object, error))?;
        }
        Ok(())
    }

    /// Changes the accounts in the ledger. Returns a failure to remove an account, and whether the
    /// brokers have made or refused each change.
    async fn change_accounts(
        &self,
        ledger: &Ledger,
        works: &mut [Work<'_>],
        spared: &BTreeMap<String, Spared>,
    ) -> Result<(Option<UserError>, bool), UserError> {
        let owners = works.iter_mut().filter(|work| work.is_owner);
        let mut owners: BTreeMap<_, _> = owners.map(|it| (account_name(it.user), it)).collect();
        let mut changes = BTreeMap::new();
        for (account, _, existing) in ledger.accounts(&self.existing) {
            let needed = match owners.get_mut(account) {
                Some(work) => {
                    let wanted = self.wanted(work);
                    let tenant = self.tenant(work.user);
                    plan::changes(
                        &existing,
                        &wanted,
                        work.new_password(&existing, self.cluster),
                        |acl| tenant.as_ref().is_none_or(|it| it.may_have(acl)),
                    )
                }
                None if spared.get(account) == Some(&Spared::Placeholder) => {
                    let is_open = status::is_open_without_acls(&self.cluster.spec);
                    plan::changes(
                        &existing,
                        &plan::placeholder(&existing, is_open),
                        None,
                        |_| true,
                    )
                }
                None if spared.contains_key(account) => continue,
                None => plan::changes(&existing, &Account::default(), None, |_| false),
            };
            if !needed.is_empty() {
                tracing::info!(
                    cluster = self.names.cluster(),
                    "change the account {account}"
                );
                changes.insert(account.clone(), needed);
            }
        }
        let brokers = &self.context.brokers;
        let bootstrap = self.names.bootstrap_host();
        let mut failures = brokers.change_accounts(&bootstrap, changes).await?;
        let has_answers = failures
            .values()
            .all(|it| matches!(it, Error::Refused { .. }));
        for (account, work) in owners {
            match failures.remove(&account) {
                Some(error) => work.fail(UserError::of_change(error)),
                None => work.is_applied = true,
            }
        }
        let failure = failures.pop_first();
        let failure = failure.map(|(account, error)| UserError::NotRemoved(account, error));
        Ok((failure, has_answers))
    }

    /// The account of a user, as far as its namespace and the brokers allow it.
    fn wanted(&self, work: &mut Work<'_>) -> Account {
        let user = work.user;
        let limits = self.cluster.budget(names::namespace(user));
        let asked = user.spec.quotas;
        let (quotas, excess) = limits.map_or((asked, None), |it| budget::quotas(asked, it));
        let mut wanted = plan::wanted(user, quotas);
        if let Some(tenant) = self.tenant(user) {
            if let Err(error) = tenant.restrict(&mut wanted.acls) {
                work.fail(error);
            }
            if limits.is_some_and(Budget::limits_topics) {
                let denials = budget::denials(&wanted.acls, |it| tenant.has_topic(&it.resource));
                wanted.acls.extend(denials);
            }
        }
        if let Some(error) = excess {
            work.fail(error);
        }
        if !self.with_acls {
            wanted.acls.clear();
        }
        wanted
    }

    /// Writes the statuses, and brings the next reconciliation forward where a user needs it.
    async fn report(&self, works: Vec<Work<'_>>, result: &mut Reconciled) {
        let cluster = self.cluster;
        let mut writes = Vec::new();
        for work in works {
            let user = work.user;
            let progress = match &work.failure {
                Some(error) if error.may_be_early() => {
                    status::after_patience(error.progress(), user, (self.context.now)())
                }
                Some(error) => error.progress(),
                None => status::applied(user, cluster, self.access),
            };
            result.pause = result.pause.min(work.pause(&progress));
            if let Some(Stored {
                name: Some(name),
                version,
                ..
            }) = &work.stored
            {
                result
                    .inputs
                    .add_output(names::namespace(user), name, version.clone());
            }
            let mut warnings = status::warnings(user, &cluster.spec);
            warnings.extend(work.stored.as_ref().and_then(|it| it.warning.clone()));
            let mut findings = progress.findings();
            findings.push(status::protection(&self.access.served));
            findings.push(warnings::finding(&warnings));
            writes.push((user, work.into_status(cluster, self.access), findings));
        }
        let writes = stream::iter(writes)
            .map(|(user, facts, findings)| status::write(self.context, user, facts, findings));
        let mut writes = writes.buffer_unordered(CONCURRENCY);
        while let Some(written) = writes.next().await {
            result.unreported = result.unreported.take().or_else(|| written.err());
        }
        if result.unreported.is_some() {
            result.pause = result.pause.min(RETRY);
        }
    }

    fn tenant<'a>(&'a self, user: &'a KafkaUser) -> Option<Tenant<'a>> {
        Tenant::of(user, &self.cluster.spec, &self.topic_owners)
    }

    /// Reads an object in the cluster's namespace.
    async fn read(&self, kind: Kind, name: &str) -> Result<Option<Value>, UserError> {
        let api = api(&self.context.client, &self.names, kind);
        match api.get_opt(name).await {
            Ok(object) => Ok(object.map(|it| json!(it))),
            Err(error) => Err(UserError::of_request(
                format!("{} {name}", kind.text()),
                error,
            )),
        }
    }
}

impl Work<'_> {
    fn fail(&mut self, error: UserError) {
        self.failure.get_or_insert(error);
    }

    /// The password, unless the brokers have it already. Brokers do not show passwords, so the
    /// status remembers which version of the Secret they got, unless a tool has replaced it since.
    fn new_password(&self, existing: &Account, cluster: &KafkaCluster) -> Option<Secret> {
        let stored = self.stored.as_ref()?;
        let status = self.user.status.as_ref();
        let is_sent = status.is_some_and(|it| {
            it.secret_version == stored.version && it.cluster_uid == cluster.metadata.uid
        });
        let is_known = is_sent && existing.has_password && !existing.has_foreign_password;
        stored.password.clone().filter(|_| !is_known)
    }

    /// The time until this user needs the next reconciliation.
    fn pause(&self, progress: &Progress) -> Duration {
        let needs_retry = self.failure.as_ref().is_some_and(UserError::needs_retry);
        let pause = match progress {
            Progress::Underway { .. } => WAIT,
            _ if needs_retry || self.is_owner && !self.is_applied => RETRY,
            _ => REFRESH,
        };
        let due_in = self.stored.as_ref().and_then(|it| it.due_in);
        pause.min(due_in.unwrap_or(REFRESH))
    }

    /// The status without its new conditions.
    fn into_status(self, cluster: &KafkaCluster, access: &Access) -> KafkaUserStatus {
        let mut facts = self.user.status.clone().unwrap_or_default();
        // Other namespaces cannot read the address in the status of the cluster.
        let served = access
            .served
            .listener_of(self.user, &cluster.spec.listeners);
        facts.listener = served.map(|it| it.listener.name.clone());
        facts.bootstrap_servers = served.and_then(|it| it.bootstrap_servers.clone());
        if let Some(stored) = self.stored {
            facts.binding = stored.name.clone().map(|name| Binding { name });
            facts.secret_name = stored.name;
            if self.is_applied {
                facts.secret_version = stored.version;
                facts.cluster_uid.clone_from(&cluster.metadata.uid);
            }
        }
        if !self.is_owner {
            facts.secret_version = None;
        }
        facts
    }
}
