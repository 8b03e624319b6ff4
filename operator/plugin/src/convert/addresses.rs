//! Maps the addresses, labels and annotations of a listener's Services and routes.
//!
//! An annotation often keeps a load balancer private, so each broker must get its own.

use serde_json::{Value, json};

use super::{
    metadata,
    pools::Broker,
    source::{Field, copy, put},
};

/// Adds the settings for the bootstrap address and for each broker to a listener.
pub(super) fn convert(
    options: &Field<'_>,
    template: &Field<'_>,
    brokers: &[Broker<'_>],
    listener: &mut Value,
) {
    let from = options.get("bootstrap");
    let mut bootstrap = service(&from);
    let names = from.get("alternativeNames").items();
    put(
        &mut bootstrap,
        "alternativeNames",
        names.iter().filter_map(host).collect::<Value>(),
    );
    put(listener, "bootstrapHost", host(&from.get("host")));
    let mut overrides = overrides(&options.get("brokers"), brokers);
    host_template(options, brokers, listener, &mut overrides);
    let object = match listener["type"].as_str() {
        Some("internal") => None,
        Some("ingress") => Some(("Ingress", "routeAnnotations")),
        Some("route") => Some(("Route", "routeAnnotations")),
        _ => Some(("Service", "serviceAnnotations")),
    };
    if let Some((kind, annotations)) = object {
        let of_bootstrap = template
            .get(&format!("externalBootstrap{kind}"))
            .get("metadata");
        metadata::merge(&mut bootstrap, &metadata::of_objects(&of_bootstrap));
        let of_broker = |it: &Broker<'_>| {
            metadata::of_objects(&it.pool.template(&format!("perPod{kind}")).get("metadata"))
        };
        let all: Vec<_> = brokers.iter().map(of_broker).collect();
        if let Some(common) = all
            .first()
            .filter(|first| all.iter().all(|it| it == *first))
        {
            // Brokers that are added later get them too.
            metadata::extend(listener, annotations, &common["annotations"]);
            metadata::extend(listener, "labels", &common["labels"]);
        } else {
            options.note(&format!(
                "perPod{kind} differs between pools: a new broker needs an entry in brokers"
            ));
            for (entry, own) in overrides.iter_mut().zip(&all) {
                metadata::merge(entry, own);
            }
        }
    }
    if overrides
        .iter()
        .chain([&bootstrap, &*listener])
        .any(is_fixed)
    {
        options
            .note("only one cluster at a time can have these hosts, IP addresses and node ports");
    }
    put(listener, "bootstrap", bootstrap);
    let entries = overrides
        .into_iter()
        .zip(brokers)
        .filter(|(it, _)| *it != json!({}));
    let entries = entries.map(|(mut entry, broker)| {
        entry["broker"] = broker.id.into();
        entry
    });
    put(listener, "brokers", entries.collect::<Value>());
}

fn is_fixed(settings: &Value) -> bool {
    let keys = ["advertisedHost", "loadBalancerIP", "nodePort"];
    keys.iter().any(|key| !settings[key].is_null())
}

/// The settings of each broker, in the order of `brokers`.
fn overrides(from: &Field<'_>, brokers: &[Broker<'_>]) -> Vec<Value> {
    let mut overrides = vec![None; brokers.len()];
    let mut spare = Vec::new();
    for item in from.items() {
        let id = item.get("broker").required().count();
        let Some(at) = brokers.iter().position(|it| Some(it.old_id) == id) else {
            spare.push(item);
            continue;
        };
        if id != Some(brokers[at].id) {
            item.note(&format!(
                "broker {} becomes broker {}",
                brokers[at].old_id, brokers[at].id
            ));
        }
        let mut entry = service(&item);
        put(
            &mut entry,
            "advertisedHost",
            host(&one_host(&item, "host", "advertisedHost")),
        );
        put(
            &mut entry,
            "advertisedPort",
            item.get("advertisedPort").count(),
        );
        if overrides[at].replace(entry).is_some() {
            item.refuse("this broker is listed twice: remove one entry");
        }
    }
    for item in spare {
        if overrides.contains(&None) {
            item.refuse(
                "no broker seems to have this id: convert from the running cluster, or annotate \
                 each pool with strimzi.io/next-node-ids",
            );
        } else {
            item.discard("no broker has this id");
        }
    }
    overrides
        .into_iter()
        .map(|it| it.unwrap_or_else(|| json!({})))
        .collect()
}

/// Each broker keeps its host, also if its id changes.
fn host_template(
    options: &Field<'_>,
    brokers: &[Broker<'_>],
    listener: &mut Value,
    overrides: &mut [Value],
) {
    let field = one_host(options, "hostTemplate", "advertisedHostTemplate");
    let Some(template) = host(&field) else {
        return;
    };
    let keeps_ids = brokers.iter().all(|it| it.id == it.old_id);
    if keeps_ids && template.contains("{nodeid}") && !template.contains("{nodepodname}") {
        listener["advertisedHost"] = template.replace("{nodeid}", "{broker}").into();
        return;
    }
    field.note("it is written out for each broker: a new broker needs an entry in brokers");
    for (entry, broker) in overrides.iter_mut().zip(brokers) {
        if entry.get("advertisedHost").is_none() {
            let host = template.replace("{nodeid}", &broker.old_id.to_string());
            entry["advertisedHost"] = host.replace("{nodepodname}", &broker.old_pod).into();
        }
    }
}

/// Our routes have the host that their broker advertises.
fn one_host<'a>(parent: &Field<'a>, of_route: &str, advertised: &str) -> Field<'a> {
    let one = parent.get(of_route);
    let other = parent.get(advertised);
    if host(&one)
        .zip(host(&other))
        .is_some_and(|(one, other)| one != other)
    {
        one.refuse(&format!("it must equal {advertised}: remove one of them"));
    }
    other.or(one)
}

fn host(field: &Field<'_>) -> Option<String> {
    field.text().map(|it| it.to_lowercase())
}

fn service(from: &Field<'_>) -> Value {
    let mut service = metadata::of_objects(from);
    copy(&mut service, from, &["loadBalancerIP", "nodePort"]);
    service
}
