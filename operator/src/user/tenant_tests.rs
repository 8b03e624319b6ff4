use serde_json::{Value, json};

use super::*;

fn cluster() -> KafkaClusterSpec {
    let spec = "
storage: {size: 1Gi}
authorization: {enabled: true, superUsers: ['User:shop_admin', 'User:CN=root']}
allowedNamespaces:
  users: ['*']
  grants:
    - namespace: shop
      userNames: [legacy, 'CN=partner,O=Acme', 'CN=root', ANONYMOUS, '*']
      acls:
        - {resource: topic, name: payments, operations: [Read]}
        - {resource: group, prefix: '*', operations: [Read]}
    - namespace: 's*'
      acls: [{resource: topic, prefix: '{namespace}.', operations: [All]}]
    - namespace: bank
      userNames: [teller]
      acls: [{resource: cluster, operations: [Describe]}]";
    serde_yaml::from_str(spec).unwrap()
}

/// Calls `ask` with the namespace `shop`, and the ACLs of one of its users.
fn with_tenant<T>(acls: &str, ask: impl Fn(&Tenant<'_>, BTreeSet<AclBinding>) -> T) -> T {
    let acls: Value = serde_yaml::from_str(acls).unwrap();
    let spec = json!({
        "cluster": "demo", "clusterNamespace": "kafka", "authentication": "scram", "acls": acls,
    });
    let user = json!({ "metadata": { "name": "app", "namespace": "shop" }, "spec": spec });
    let user: KafkaUser = serde_json::from_value(user).unwrap();
    let owners = [("orders", "shop"), ("payments", "bank"), ("shop_x", "bank")];
    let owners = owners.map(|(topic, owner)| (topic.to_owned(), owner.to_owned()));
    let cluster = cluster();
    let owners = BTreeMap::from(owners);
    let tenant = Tenant::of(&user, &cluster, &owners).unwrap();
    ask(&tenant, plan::wanted(&user, user.spec.quotas).acls)
}

#[test]
fn a_namespace_has_the_names_with_its_prefix_and_granted_names_but_no_privileged_one() {
    let allows = |name| with_tenant("[]", |tenant, _| tenant.check_name(name).is_ok());
    for name in ["shop_app", "CN=shop_app", "legacy", "CN=partner,O=Acme"] {
        assert!(allows(name), "{name}");
    }
    let others = [
        "app",
        "shop",
        "shop-2_app",
        "bank_app",
        "teller",
        "CN=legacy",
    ];
    let privileged = ["shop_admin", "CN=shop_admin", "CN=root", "ANONYMOUS", "*"];
    for name in others.into_iter().chain(privileged) {
        assert!(!allows(name), "{name}");
    }
}

#[test]
fn an_acl_must_be_within_the_resources_of_the_namespace_or_within_a_grant() {
    for (acl, operation, expected) in [
        ("topic, name: orders", "All", true),
        ("topic, prefix: orders", "Read", false),
        ("topic, name: unowned", "Create", false),
        ("topic, name: shop_x", "Read", false),
        ("topic, prefix: shop_", "Read", false),
        ("topic, name: '*'", "Describe", false),
        ("topic, name: '*', deny: true", "Read", false),
        ("topic, name: payments", "Read", true),
        ("topic, name: payments", "Describe", true),
        ("topic, name: payments, deny: true", "Write", true),
        ("topic, name: payments", "Write", false),
        ("topic, name: payments", "All", false),
        ("topic, prefix: payments", "Read", false),
        ("topic, prefix: shop.a", "Create", true),
        ("topic, prefix: shop", "Read", false),
        ("topic, name: sales.a", "Read", false),
        ("group, prefix: shop_", "Read", true),
        ("group, prefix: shop", "Read", false),
        ("group, name: payments", "Read", false),
        ("group, name: '*'", "Read", false),
        ("transactionalId, name: shop_1", "Write", true),
        ("transactionalId, name: bank_1", "Write", false),
        ("cluster", "Describe", false),
        ("cluster", "Alter", false),
    ] {
        let acls = format!("[{{resource: {acl}, operations: [{operation}]}}]");
        let allowed = with_tenant(&acls, |tenant, mut acls| {
            let allowed = tenant.restrict(&mut acls).is_ok();
            assert_eq!(acls.len(), usize::from(allowed));
            allowed
        });
        assert_eq!(allowed, expected, "{acls}");
    }
}

#[test]
fn a_refused_denial_takes_the_rights_that_it_limits_with_it() {
    let acls = "
- {resource: topic, name: orders, operations: [Read]}
- {resource: topic, name: payments, operations: [Read]}
- {resource: topic, prefix: ord, operations: [Read], deny: true, host: 10.0.0.1}";
    with_tenant(acls, |tenant, mut acls| {
        let message = tenant.restrict(&mut acls).unwrap_err().to_string();
        assert!(
            message.contains("deny Read on Topic prefix ord:"),
            "{message}"
        );
        let kept: Vec<_> = acls.iter().map(describe).collect();
        assert_eq!(kept, ["Read on Topic payments"]);
    });
}
