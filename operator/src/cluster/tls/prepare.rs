//! Prepares the certificates and load balancer addresses that brokers need before they can start.
//! Also creates the operator's own credentials.
//!
//! Invariant: certificates are renewed even if the cluster is paused or its specification has
//! mistakes, because an expired certificate stops replication.

use std::{collections::BTreeSet, time::Duration};

use kube::{Client, Resource, ResourceExt, api::ListParams};
use odradek_client::Secret;
use serde_json::json;

use super::{
    addresses::{self, BrokerIds},
    certificates::{self, PrivateCertificates},
    findings::Findings,
    input::TlsInput,
    issuer, migration, own_authority,
    replacement::{self, REPLACED},
    revocation, routes,
    running::{self, ALLOCATED},
    security::{Security, StoredCertificates},
    token, trusted,
};
use crate::{
    cluster::{
        Context, ReconcileError,
        model::{
            endpoint_checks,
            names::{CLIENT_PORT, Names, REPLICATION_PORT, SECRETS_CHANGED_AT},
            network::{Network, TlsStage},
            transition::{
                Wanted, next,
                running::{Allocated, Running},
            },
            validate::origin,
        },
        observe::objects::{Observed, annotation, api, document},
        resources::{
            apply::{apply, refused},
            optional::{KINDS, OptionalApi, OptionalObjects},
            retention,
            write::Write,
        },
    },
    crd::cluster::{KafkaCluster, KafkaClusterSpec},
    credentials::access::Access,
    kubernetes::{events::warn, manifest::Kind},
    pki::{
        authority::{Authority, Identity, Subject},
        renewal::{Issued, Renewal},
    },
};

/// Each reconciliation issues a new certificate for the operator, so it need not last long.
const OPERATOR_VALIDITY: Duration = Duration::from_hours(24);

/// Adds the objects of listeners to `observed`, renews the certificates that are due, and puts the
/// operator's credentials into the keyring.
pub async fn prepare<B>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    names: &Names,
    observed: &mut Observed,
) -> Result<Security, ReconcileError> {
    let client = &context.client;
    let spec = &cluster.spec;
    let origin = origin(cluster, names);
    let brokers = BrokerIds::new(names, spec, observed);
    let started = migration::networks(observed);
    let network = wanted_network(names, spec, &started, &brokers, observed);
    let mut running = running::brokers(names, observed);
    let networks = (&running, &network);
    let read = observe_network(client, names, spec, networks, &brokers, observed);
    read.await.map_err(ReconcileError::read)?;
    let retained = retention::keep(client, names, &origin, observed).await;
    let mut findings = Findings::default();
    let optional = observe_optional(client, names, &network, &brokers, observed, &mut findings);
    let optional = optional.await.map_err(ReconcileError::read)?;
    running.exposure = running::exposure(names, observed, &optional);
    running.lacks_acls = running::lacks_acls(cluster, names, observed);
    let wanted = Wanted {
        names,
        network: &network,
        members: &brokers.members,
        brokers: &brokers.all,
    };
    let mut transition = next(&running, wanted);
    if transition.awaits_acls {
        let message = "storing the ACLs of the KafkaUsers before brokers enforce them";
        findings.wait("WaitingForAcls", message.to_owned());
    }
    let brokers = brokers.without(&transition.waiting);
    let remembered = context.keyring.get(cluster);
    let input = TlsInput {
        spec,
        names,
        origin: &origin,
        observed,
        renewal: Renewal::new(&spec.certificates, (context.now)()),
        remembered: remembered.as_deref(),
        transition: &transition,
        wanted: &transition.roll_to,
        running: &started,
        brokers: &brokers,
    };

    let (token, repair) = token::plan(&input, context.new_token, &mut findings);
    let repaired = apply(client, names, repair.as_slice()).await;
    if let Err(error) = repaired.and(retained) {
        findings.events.clear();
        findings.report(refused(&error).ok_or(error)?);
    }
    let stored = if spec.paused && started.is_empty() {
        None
    } else {
        let kinds = optional.note();
        store_certificates(context, cluster, &input, token, &kinds, &mut findings).await?
    };
    announce(context, cluster, &input, &findings).await;
    let requests = issuer::plan(&input, &optional, &mut findings);
    let requested = input.networks().flat_map(issuer::listeners);
    let requested = requested.map(|(.., name)| name.clone()).collect();
    routes::check(&input, &optional, &mut findings);
    trusted::check_mounts(&input, &mut findings);
    revocation::check_foreign(&input, &mut findings);
    transition.roll_to.provider_authorities = trusted::providers(&input, &mut findings);
    if let Some(Write::Apply(secret)) = repair {
        observed
            .objects
            .insert((secret.kind, secret.name), secret.document);
    }
    Ok(Security {
        transition,
        mistake: endpoint_checks::check(&network, &brokers.members).err(),
        due_in: findings.due_in.unwrap_or(Duration::MAX),
        requires_tls: started.iter().map(|it| it.stage).min() == Some(TlsStage::Required),
        stored,
        optional,
        requests,
        requested,
        findings,
    })
}

/// Writes the certificates that are due, and then makes the operator's credentials from them.
/// `None` if an obstacle prevents that.
async fn store_certificates<B>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    input: &TlsInput<'_>,
    token: Option<Secret>,
    optional_kinds: &str,
    findings: &mut Findings,
) -> Result<Option<StoredCertificates>, ReconcileError> {
    let private = match PrivateCertificates::renew(input, findings) {
        Ok(private) => private,
        Err(obstacle) => {
            findings.holds_brokers |= !certificates::is_sufficient(input);
            findings.report(obstacle);
            if let Some(access) = borrowed_access(input, token) {
                context.keyring.insert(cluster, access);
            }
            return Ok(None);
        }
    };
    let (replaced, of_previous) = replacement::plan(input, cluster, &private.authority, findings);
    let own = own_authority::plan(input, &private.authority, findings);
    let of_issuers = issuer::authorities(input);
    let roots = own.iter().flat_map(|it| it.presented.roots());
    let roots: BTreeSet<_> = roots.chain(of_issuers.values()).collect();
    let mut bundle = private.authority.0.bundle.clone();
    bundle.extend(roots.into_iter().map(String::as_str));
    // Clients get a root before the Secret notes the begin of its trust period.
    let mut writes = Vec::from_iter(of_previous);
    let allocated = Some(&input.transition.allocated).filter(|it| **it != Allocated::default());
    let allocated = allocated.map_or_default(|it| json!(it).to_string());
    let notes = [
        (KINDS, optional_kinds),
        (REPLACED, &replaced),
        (ALLOCATED, &allocated),
    ];
    writes.extend(private.writes(input, &bundle, notes));
    writes.extend(own.as_ref().and_then(|it| it.write.clone()));
    if let Err(error) = apply(&context.client, input.names, &writes).await {
        findings.events.clear();
        findings.block(refused(&error).ok_or(error)?);
        return Ok(None);
    }
    findings.has_new_node = private.has_new_node(input);
    let now = input.renewal.now();
    match private
        .authority
        .issue(&Subject::Operator, now, OPERATOR_VALIDITY)
    {
        Ok(identity) => {
            let stored = Some(private.of_authority.clone());
            context
                .keyring
                .insert(cluster, access(input, token, identity, stored, bundle));
        }
        Err(error) => {
            findings.block(certificates::cannot_issue(input.names, &error));
            return Ok(None);
        }
    }
    findings.schedule(private.due_in(input));
    let of_listeners = own.iter().map(|it| it.presented.expires_at());
    Ok(Some(StoredCertificates {
        expires_at: of_listeners.fold(private.expires_at(), Ord::min),
        switch_at: own.and_then(|it| it.switch_at),
    }))
}

/// Publishes the Events, and changes an annotation of each pod. The kubelet then updates the
/// mounted Secrets at once. Otherwise brokers would refuse each other for a minute or two.
async fn announce<B>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    input: &TlsInput<'_>,
    findings: &Findings,
) {
    if findings.events.is_empty() && !findings.has_new_node {
        return;
    }
    for event in &findings.events {
        warn(
            &context.recorder,
            &cluster.object_ref(&()),
            event.reason,
            &event.message,
        )
        .await;
    }
    let annotations = json!({ SECRETS_CHANGED_AT: input.renewal.now() });
    let writes = input.observed.pods.iter().map(|pod| Write::LabelPod {
        name: pod.name.clone(),
        patch: json!({ "metadata": { "annotations": annotations } }),
    });
    let writes: Vec<_> = writes.collect();
    if let Err(error) = apply(&context.client, input.names, &writes).await {
        tracing::warn!("{error}");
    }
}

/// The specified listeners, as far as the stage of TLS allows them.
fn wanted_network(
    names: &Names,
    spec: &KafkaClusterSpec,
    started: &[Network],
    brokers: &BrokerIds,
    observed: &Observed,
) -> Network {
    let mut network = Network::new(spec, migration::next_stage(spec, observed));
    network.name_certificate_secrets(names, &spec.certificates);
    addresses::keep_controller_port(&mut network, started, observed);
    addresses::keep_overrides(&mut network, started, brokers);
    network
}

/// Reads the cluster's Services, and every other object with a name that the running or the wanted
/// listeners need.
async fn observe_network(
    client: &Client,
    names: &Names,
    spec: &KafkaClusterSpec,
    (running, wanted): (&Running, &Network),
    brokers: &BrokerIds,
    observed: &mut Observed,
) -> kube::Result<()> {
    let running = running.networks();
    let networks = || running.iter().chain([wanted]);
    let ours = ListParams::default().labels(&names.selector_text());
    for service in api(client, names, Kind::Service).list(&ours).await? {
        let key = (Kind::Service, service.name_any());
        observed
            .objects
            .insert(key, document(Kind::Service, service));
    }
    let mut needed = BTreeSet::from(names.certificate_objects());
    if wanted.authorization.enabled && running.iter().any(|it| !it.authorization.enabled) {
        needed.insert((Kind::ConfigMap, names.ledger()));
    }
    if networks().any(|it| it.revocation) {
        needed.insert((Kind::ConfigMap, names.register()));
    }
    let secrets = networks().flat_map(trusted::secrets);
    let secrets = secrets.chain(&spec.certificates.authority_secret);
    // The schema allows any text as `certificateSecret`, and it must not become another path.
    let is_name = |it: char| it.is_ascii_alphanumeric() || "-.".contains(it);
    let secrets = secrets.filter(|name| name.chars().all(is_name));
    needed.extend(secrets.map(|name| (Kind::Secret, name.clone())));
    for endpoint in networks().flat_map(|it| it.endpoints(&brokers.all)) {
        needed.extend(endpoint.service(names).map(|name| (Kind::Service, name)));
    }
    needed.retain(|key| !observed.objects.contains_key(key));
    for (kind, name) in needed {
        if let Some(object) = api(client, names, kind).get_opt(&name).await? {
            observed
                .objects
                .insert((kind, name), document(kind, object));
        }
    }
    let public = observed.objects.get(&(Kind::ConfigMap, names.authority()));
    let kind = Kind::Secret;
    let name = names.previous_authority();
    if public
        .and_then(|it| annotation(it, REPLACED))
        .is_some_and(|it| !it.is_empty())
        && let Some(object) = api(client, names, kind).get_opt(&name).await?
    {
        observed
            .objects
            .insert((kind, name), document(kind, object));
    }
    Ok(())
}

/// Reads the routes and the Certificates, if the cluster has or needs any.
async fn observe_optional(
    client: &Client,
    names: &Names,
    network: &Network,
    brokers: &BrokerIds,
    observed: &Observed,
    findings: &mut Findings,
) -> kube::Result<OptionalObjects> {
    let routes = routes::routed(network, &brokers.all);
    let mut needed: Vec<_> = routes
        .filter_map(|(api, endpoint)| Some((api, endpoint.service(names)?)))
        .collect();
    let certificates = issuer::listeners(network);
    needed.extend(certificates.map(|(.., name)| (OptionalApi::Certificate, name.clone())));
    let public = observed.objects.get(&(Kind::ConfigMap, names.authority()));
    let noted = public
        .and_then(|it| annotation(it, KINDS))
        .unwrap_or_default();
    let (objects, obstacles) = OptionalObjects::observe(client, names, &needed, noted).await?;
    for obstacle in obstacles {
        findings.block(obstacle);
    }
    Ok(objects)
}

/// Credentials while the CA is unusable: the operator presents the brokers' certificate.
fn borrowed_access(input: &TlsInput<'_>, token: Option<Secret>) -> Option<Access> {
    let identity = certificates::mounted(input).filter(|_| !input.running.is_empty())?;
    let bundle = certificates::published(input)
        .unwrap_or(&identity.bundle)
        .to_owned();
    let last = input.remembered.and_then(|it| it.stored_authority.clone());
    Some(access(input, token, identity, last, bundle))
}

/// Credentials that work with all running and new brokers. The operator trusts only the private
/// CA, and users get the whole `bundle`.
fn access(
    input: &TlsInput<'_>,
    token: Option<Secret>,
    identity: Identity,
    stored_authority: Option<Issued>,
    bundle: String,
) -> Access {
    let requires_tls = input.networks().all(|it| it.stage != TlsStage::Off);
    let (key, chain) = match &stored_authority {
        Some(it) => (it.identity.key.clone(), it.identity.chain.clone()),
        None => ("".into(), identity.bundle.clone()),
    };
    Access {
        token,
        requires_tls,
        port: if requires_tls {
            REPLICATION_PORT
        } else {
            CLIENT_PORT
        },
        server_name: input.names.any_broker(),
        identity,
        authority: Authority(Identity { key, chain, bundle }),
        stored_authority,
        private_issuers: issuer::authorities(input).into_keys().collect(),
        served: input.transition.served.clone(),
    }
}
