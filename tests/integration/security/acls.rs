//! ACLs, tested with the clients of authenticated users.

use odradek_client::{
    Error, ErrorCode,
    admin::acls::{AclBinding, AclFilter, AclResource},
};
use odradek_harness::{
    broker::{Broker, Setup},
    port,
};
use odradek_protocol::acl::{ALLOW, DENY, LITERAL, Operation, PREFIXED, ResourceType};

use super::{Keys, admin, create, keys, read, write};

/// A broker with an authorizer. Clients of the plaintext listener are super users.
pub(super) fn broker(port: u16) -> Broker {
    let users = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                 user_alice=\"a\" user_bob=\"b\";";
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    Setup::default()
        .listener("SASL_PLAINTEXT", port)
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", users)
        .set("authorizer.class.name", authorizer)
        .set("offsets.topic.num.partitions", "1")
        .set("transaction.state.log.num.partitions", "1")
        .set("super.users", "User:admin;User:ANONYMOUS")
        .start()
}

fn client(port: u16, user: &str) -> Keys<'static> {
    let jaas = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"{user}\" password=\"{}\";",
        &user[..1]
    );
    keys(
        port,
        &[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.jaas.config", &jaas),
        ],
    )
}

fn rule(
    permission: i8,
    user: &str,
    operation: Operation,
    (resource_type, pattern_type, name): (ResourceType, i8, &str),
) -> AclBinding {
    AclBinding {
        resource: AclResource {
            resource_type: resource_type.number(),
            name: name.to_owned(),
            pattern_type,
        },
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: operation.number(),
        permission,
    }
}

fn code<T>(result: &Result<T, Error>) -> Option<ErrorCode> {
    result.as_ref().err().and_then(Error::code)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_right_is_given_and_taken_by_a_rule() {
    let port = port::unused();
    let broker = broker(port);
    let administrator = admin(&keys(broker.port(), &[]));
    create(&administrator, "orders").await.unwrap();
    let alice = client(port, "alice");
    let orders = (ResourceType::Topic, LITERAL, "orders");

    // Without an ACL every operation is denied, and the topic is not listed.
    let denied = Some(ErrorCode::TopicAuthorizationFailed);
    assert!(admin(&alice).list_topics().await.unwrap().is_empty());
    assert_eq!(code(&create(&admin(&alice), "mine").await), denied);
    assert!(write(&alice, "orders", b"no").await.is_err());

    let may_write = rule(ALLOW, "alice", Operation::Write, orders);
    administrator
        .create_acls(std::slice::from_ref(&may_write))
        .await
        .unwrap();
    write(&alice, "orders", b"yes").await.unwrap();
    assert!(
        read(&alice, "orders", 1).await.is_err(),
        "to write is not to read"
    );
    let bob = client(port, "bob");
    assert!(
        write(&bob, "orders", b"no").await.is_err(),
        "nobody else may"
    );

    let prefix = (ResourceType::Topic, PREFIXED, "ord");
    administrator
        .create_acls(&[rule(ALLOW, "*", Operation::Read, prefix)])
        .await
        .unwrap();
    assert_eq!(read(&alice, "orders", 1).await.unwrap(), [b"yes"]);
    assert_eq!(read(&bob, "orders", 1).await.unwrap(), [b"yes"]);
    administrator
        .create_acls(&[rule(DENY, "bob", Operation::Read, orders)])
        .await
        .unwrap();
    assert!(read(&bob, "orders", 1).await.is_err(), "to deny wins");

    let removed = administrator
        .delete_acls(&[AclFilter::default()])
        .await
        .unwrap();
    assert_eq!(removed.len(), 3);
    assert!(removed.contains(&may_write));
    assert!(
        write(&alice, "orders", b"no").await.is_err(),
        "the right is gone at once"
    );
    assert!(broker.printed().contains("denied"), "the log says so");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_those_who_may_alter_the_cluster_change_rules() {
    let port = port::unused();
    let broker = broker(port);
    let alice = admin(&client(port, "alice"));
    let anything = rule(
        ALLOW,
        "alice",
        Operation::Alter,
        (ResourceType::Topic, LITERAL, "*"),
    );
    let denied = Some(ErrorCode::ClusterAuthorizationFailed);
    assert_eq!(
        code(&alice.create_acls(std::slice::from_ref(&anything)).await),
        denied
    );
    assert_eq!(
        code(&alice.describe_acls(&AclFilter::default()).await),
        denied
    );
    assert_eq!(code(&alice.describe_scram_users(&[]).await), denied);
    let cluster = (ResourceType::Cluster, LITERAL, "kafka-cluster");
    let administrator = admin(&keys(broker.port(), &[]));
    let rights = [rule(ALLOW, "alice", Operation::Alter, cluster)];
    administrator.create_acls(&rights).await.unwrap();
    alice.create_acls(&[anything]).await.unwrap();
    assert_eq!(
        alice
            .describe_acls(&AclFilter::default())
            .await
            .unwrap()
            .len(),
        2
    );
}
