//! A form accepts and refuses the same input as its tool, and stores nothing that cannot work.

use odradek_client::{Admin, admin::acls::AclFilter};

use super::{AUTHORIZER, fill, open, protected, tool, visitor::Visitor};
use crate::client::transactions::cluster;

#[tokio::test]
async fn an_acl_is_trimmed_or_refused_and_a_padded_one_can_be_deleted() {
    let broker = open()
        .set("authorizer.class.name", AUTHORIZER)
        .set("super.users", "User:ANONYMOUS")
        .start();
    let mut visitor = Visitor::anonymous(&broker);
    let add = "/access/acls/add";
    let acl = "permission=deny&operation=read&type=topic&name=pay&principal=User:bob";
    for (fault, message) in [
        ("principal=user:bob", "capital U"),
        ("principal=User:+bob", "no blank"),
        ("principal=User:", "User:alice"),
        ("host=app.example.com", "host names"),
        ("name=pay*", "No topic can match"),
        ("name=*&pattern=prefixed", "LITERAL"),
        ("type=cluster&operation=alter&pattern=prefixed", "LITERAL"),
        ("type=group&operation=write", "GROUP only supports"),
    ] {
        visitor
            .confirm(add, &format!("{acl}&{fault}"))
            .expect(400)
            .shows(message);
    }
    let pasted = format!("{acl}+%E2%80%8B&name=%C2%A0pay%09&host=+");
    visitor.confirm(add, &pasted).expect(303);
    let listed = tool(&broker, "acls --list");
    tool(
        &broker,
        "acls --add --deny-principal User:bob --operation Read --topic pay",
    );
    assert_eq!(tool(&broker, "acls --list"), listed);
    visitor
        .get(&format!("/access/why?{pasted}"))
        .shows("denies it to User:bob from");

    let admin = Admin::new(cluster(&broker));
    let mut rules = admin.describe_acls(&AclFilter::default()).await.unwrap();
    rules[0].principal.push(' ');
    admin.create_acls(&rules).await.unwrap();
    visitor.get("/access").shows("ends with a blank");
    let delete = "/access/acls/delete";
    let padded = format!("{acl}+");
    visitor.post(delete, &padded).expect(200).hides("--remove");
    visitor.confirm(delete, &padded).expect(303);
    assert_eq!(tool(&broker, "acls --list"), listed);
}

#[test]
fn a_pasted_user_gets_the_password_and_the_quota() {
    let broker = open().start();
    let mut visitor = Visitor::anonymous(&broker);
    let fields = "password=secret&key=producer_byte_rate&value=9000";
    for path in ["/access/users/set", "/access/quotas/set"] {
        for (user, status) in [("+bob+", 303), ("User:bob", 400), ("+", 400)] {
            visitor
                .confirm(path, &format!("{fields}&user={user}"))
                .expect(status);
        }
    }
    let users = tool(&broker, "configs --describe --entity-type users");
    assert_eq!(
        (users.matches("'bob'").count(), users.lines().count()),
        (2, 2),
        "{users}"
    );
    for status in [303, 400] {
        visitor
            .confirm("/access/quotas/set", "user=bob&key=producer_byte_rate")
            .expect(status);
    }
}

#[test]
fn no_form_destroys_an_internal_topic() {
    let broker = open().start();
    fill(&broker, "orders", "billing");
    let mut visitor = Visitor::anonymous(&broker);
    let fields = "topic=__consumer_offsets&total=9&key=cleanup.policy&value=delete";
    for path in [
        "/topic/delete",
        "/topic/purge",
        "/topic/partitions",
        "/records/produce",
    ] {
        visitor
            .confirm(path, fields)
            .expect(400)
            .shows("is an internal topic");
        visitor
            .get("/topic?topic=__consumer_offsets")
            .expect(200)
            .hides(path);
    }
    visitor
        .post("/topic/config", fields)
        .expect(400)
        .shows("cleanup.policy");
    let fields = "topic=__consumer_offsets&key=delete.retention.ms&value=1";
    visitor
        .post("/topic/config", fields)
        .shows("can lose their state");
    assert!(tool(&broker, "consumer-groups --describe --group billing").contains("orders"));
}

#[test]
fn a_preview_has_the_warnings_and_the_refusals_of_the_tool() {
    let broker = open().set("num.partitions", "3").start();
    fill(&broker, "orders", "billing");
    tool(
        &broker,
        "share-groups --group jobs --reset-offsets --topic orders --to-latest --execute",
    );
    let mut visitor = Visitor::anonymous(&broker);
    let create = "/topics/create";
    let reset = "/group/reset";
    for (path, fields, status, text) in [
        (create, "topic=new", 200, "3 partitions, with 1 replica"),
        (create, "topic=orders", 409, "exists"),
        (create, "topic=new&replicas=2", 400, "broker"),
        (
            create,
            "topic=new&configs=cleanup.policy=",
            400,
            "a key and a value",
        ),
        (
            create,
            "topic=new&configs=preallocate=true",
            200,
            "has no effect",
        ),
        (
            "/topic/config",
            "topic=orders&key=preallocate&value=true",
            200,
            "has no effect",
        ),
        (
            reset,
            "group=billing&topic=+orders:0,+2",
            200,
            "in 2 partitions",
        ),
        (reset, "group=jobs&topic=orders:1", 200, "in 1 partition"),
        (
            reset,
            "group=billing&to=offset&at=99",
            200,
            "lowered to the latest",
        ),
        (
            reset,
            "group=billing&to=earliest&at=1",
            400,
            "to use the value",
        ),
    ] {
        visitor.post(path, fields).expect(status).shows(text);
    }
}

#[test]
fn a_form_names_the_topic_policy_that_refuses_it() {
    let broker = open()
        .set("topic.policy.partitions.max", "2")
        .set("topic.policy.retention.ms.max", "604800000")
        .start();
    tool(&broker, "topics --create --topic t --partitions 1");
    let mut visitor = Visitor::anonymous(&broker);
    let partitions = "policy.partitions.max";
    let retention = "policy.retention.ms.max";
    let preview = "topic=new&partitions=3";
    visitor
        .post("/topics/create", preview)
        .expect(400)
        .shows(partitions);
    for (path, fields, rule) in [
        ("/topics/create", preview, partitions),
        ("/topic/partitions", "topic=t&total=3", partitions),
        (
            "/topic/config",
            "topic=t&key=retention.ms&value=-1",
            retention,
        ),
    ] {
        visitor.confirm(path, fields).expect(400).shows(rule);
    }
}

#[test]
fn an_error_calls_a_field_by_its_label() {
    let broker = open().start();
    fill(&broker, "orders", "billing");
    let mut visitor = Visitor::anonymous(&broker);
    for (path, fields, label) in [
        ("/topic/partitions", "topic=orders&total=x", "“Partitions”"),
        (
            "/group/reset",
            "group=billing&to=offset",
            "“Time or offset”",
        ),
        (
            "/records/resend",
            "topic=orders&partition=0",
            "“Source offset”",
        ),
    ] {
        visitor.post(path, fields).expect(400).shows(label);
    }
    visitor
        .get("/records?topic=orders&to=offset")
        .shows("“End offset or time (UTC)”");
}

#[test]
fn a_user_has_only_usable_mechanisms_and_links_to_its_own_acls() {
    let broker = protected()
        .set("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256")
        .start();
    tool(
        &broker,
        "configs --alter --user bob --add-config SCRAM-SHA-256=[password=a]",
    );
    for user in ["bob", "bobby", "*"] {
        tool(
            &broker,
            &format!("acls --add --allow-principal User:{user} --operation Read --topic t"),
        );
    }
    let mut admin = Visitor::logged_in(&broker, "admin");
    admin
        .get("/access/users/set")
        .shows("SCRAM-SHA-256")
        .hides("SCRAM-SHA-512");
    let link = admin
        .get("/access/users")
        .attribute("principal=", "href")
        .unwrap();
    assert_eq!(admin.get(&link).column("Principal"), ["User:*", "User:bob"]);
}

#[test]
fn a_person_with_few_rights_gets_no_part_as_the_whole() {
    let broker = protected().start();
    fill(&broker, "orders", "billing");
    fill(&broker, "salaries", "billing");
    let allow = "acls --add --allow-principal User:alice --operation Describe";
    tool(&broker, &format!("{allow} --topic orders --group billing"));
    let mut alice = Visitor::logged_in(&broker, "alice");
    for path in ["/groups?figures=1", "/topics?figures=1"] {
        assert_eq!(alice.get(path).column("Lag"), ["≥ 0"], "{path}");
    }
    alice.get("/group?group=billing&sort=lag").shows("≥ 0");
    let overview = alice.get("/").hides("The cluster is healthy").body;
    let (_, controller) = overview.split_once("<dt>Controller</dt>").unwrap();
    assert!(controller.split_once("</dd>").unwrap().0.contains('–'));
}
