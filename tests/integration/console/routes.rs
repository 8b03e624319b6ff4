//! Each route of the console's table, for each kind of visitor.
//!
//! [`CASES`] states the rights independently of that table. A route without a case fails all tests.

use odradek_console::routes::{ROUTES, Route, Rule, Target};
use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    http, wait,
};

use super::{
    PASSWORD, fill, open, protected, said, tool,
    visitor::{Response, Visitor},
};
use crate::bucket::Bucket;

const PUBLIC: &str = "no login";
const LOGIN: &str = "only a login";
const ACL: &str = "principal=User:carol&host=*&permission=ALLOW&operation=READ&type=TOPIC\
                   &name=orders&pattern=LITERAL";
const USER: &str = "user=carol&mechanism=SCRAM-SHA-512&password=carols-secret";
const QUOTA: &str = "user=carol&key=producer_byte_rate&value=9000";
const QUESTION: &str = "principal=User:carol&operation=READ&type=TOPIC&name=orders";

/// The path, the needed right as options of `kafka-acls.sh`, and valid fields. In this order, each
/// change succeeds.
#[rustfmt::skip]
const CASES: &[(&str, &str, &str)] = &[
    ("/console.css", PUBLIC, ""),
    ("/console.js", PUBLIC, ""),
    ("/icon.svg", PUBLIC, ""),
    ("/login", PUBLIC, "user=admin&password=spool-of-thread"),
    ("/logout", LOGIN, ""),
    ("/", LOGIN, ""),
    ("/topics", LOGIN, "figures=1"),
    ("/groups", LOGIN, "figures=1"),
    ("/brokers", "Describe --cluster", ""),
    ("/brokers/configs", "DescribeConfigs --cluster", "broker=1"),
    ("/brokers/balance", "Describe --cluster", ""),
    ("/bucket", "Describe --cluster", ""),
    ("/zones", "Describe --cluster", ""),
    ("/mirrors", "Describe --cluster", ""),
    ("/topics/deleted", "Describe --cluster", ""),
    ("/topic", "Describe --topic orders", "topic=orders"),
    ("/records", "Read --topic orders", "topic=orders"),
    ("/records/export", "Read --topic orders", "topic=orders"),
    ("/group", "Describe --group billing", "group=billing"),
    ("/access", "Describe --cluster", ""),
    ("/access/users", "Describe --cluster", ""),
    ("/access/quotas", "DescribeConfigs --cluster", ""),
    ("/access/why", "Describe --cluster", QUESTION),
    ("/topics/create", "Create --cluster --topic new", "topic=new&partitions=1&replicas=1"),
    ("/topic/config", "AlterConfigs --topic orders", "topic=orders&key=retention.ms&value=-1"),
    ("/topic/redrive", "Read --topic dlq.jobs", "topic=dlq.jobs&source=orders"),
    ("/records/produce", "Write --topic orders", "topic=orders&value=third&format=text"),
    ("/records/resend", "Read --topic orders", "topic=orders&partition=0&offset=0"),
    ("/group/reset", "Read --group billing", "group=billing&topic=orders&to=earliest"),
    ("/group/offsets/delete", "Delete --group billing", "group=billing&topic=orders"),
    ("/group/delete", "Delete --group billing", "group=billing"),
    ("/topic/purge", "Delete --topic orders", "topic=orders"),
    ("/topic/partitions", "Alter --topic orders", "topic=orders&total=2"),
    ("/topic/delete", "Delete --topic orders", "topic=orders"),
    ("/access/acls/delete", "Alter --cluster", ACL),
    ("/access/acls/add", "Alter --cluster", ACL),
    ("/access/users/delete", "Alter --cluster", USER),
    ("/access/users/set", "Alter --cluster", USER),
    ("/access/quotas/set", "AlterConfigs --cluster", QUOTA),
    ("/topics/restore", "Alter --cluster", "topic=orders&name=copy"),
    ("/brokers/rebalance", "Alter --cluster", "by=count&pinned=%5B%5D"),
    ("/brokers/duty", "Alter --cluster", "broker=1&action=cordon"),
];

struct Case {
    route: &'static Route,
    right: &'static str,
    fields: &'static str,
}

fn cases() -> impl Iterator<Item = Case> {
    for Route { path, .. } in ROUTES {
        assert!(
            CASES.iter().any(|case| case.0 == *path),
            "add {path} to CASES"
        );
    }
    CASES.iter().map(|&(path, right, fields)| {
        let route = ROUTES.iter().find(|route| route.path == path).expect(path);
        assert_eq!(route.rule == Rule::Public, right == PUBLIC, "{path}");
        assert_eq!(route.rule == Rule::Login, right == LOGIN, "{path}");
        Case {
            route,
            right,
            fields,
        }
    })
}

impl Case {
    fn is_change(&self) -> bool {
        matches!(self.route.target, Target::Change(_))
    }

    /// The query has everything that would make a POST succeed.
    fn get(&self, visitor: &Visitor) -> Response {
        let path = self.route.path;
        let fields = self.fields;
        let token = &visitor.token;
        visitor
            .clone()
            .get(&format!("{path}?{fields}&confirmed=yes&csrf={token}"))
    }

    fn post(&self, visitor: &Visitor) -> Response {
        let fields = format!("{}&confirmed=yes", self.fields);
        visitor.clone().post(self.route.path, &fields)
    }

    fn each_method(&self, visitor: &Visitor) -> Vec<Response> {
        let get = self.route.has_get().then(|| self.get(visitor));
        let post = self.route.has_post().then(|| self.post(visitor));
        get.into_iter().chain(post).collect()
    }
}

/// A broker with the objects that the cases name. ACLs give alice all rights.
struct Site {
    broker: Broker,
    _files: Authority,
    _bucket: Bucket,
}

impl Site {
    fn start(setup: Setup) -> Self {
        let files = Authority::new();
        let token = files.write("token", "admin-token");
        let bucket = Bucket::new();
        let setup = setup
            .set("tier.url", &bucket.url())
            .set("tier.backup.interval.ms", "200");
        let broker = setup.set("admin.token.file", &token).start();
        fill(&broker, "orders", "billing");
        tool(&broker, "topics --create --topic dlq.jobs");
        crate::queues::redrive::write_letters(&broker, &[("orders", 0, Some("first"))]);
        for command in [
            "acls --add --allow-principal User:alice --operation All --cluster --topic * --group *",
            "acls --add --allow-principal User:carol --operation Read --topic orders",
            "configs --alter --user carol --add-config SCRAM-SHA-512=[password=old]",
        ] {
            tool(&broker, command);
        }
        let preview = "backup restore-topic --topic orders --dry-run";
        wait::until("a restore point", || {
            (said(&broker, preview, "").0 == 0).then_some(())
        });
        Self {
            broker,
            _files: files,
            _bucket: bucket,
        }
    }

    /// Everything that the cases change, as sorted lines.
    fn state(&self) -> Vec<String> {
        let commands = [
            "topics --describe --exclude-internal",
            "get-offsets",
            "get-offsets --time earliest",
            "consumer-groups --list",
            "consumer-groups --describe --all-groups",
            "acls --list",
            "configs --describe --entity-type users",
        ];
        let duty = http::get_with_token(self.broker.admin_port(), "/v1/brokers/1", "admin-token");
        let text = commands.map(|it| tool(&self.broker, it)).concat() + &duty.unwrap().1;
        let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    }
}

/// Runs `attempts`, and checks that they changed nothing.
fn without_effect(setup: Setup, attempts: impl FnOnce(&Broker)) {
    let site = Site::start(setup);
    let before = site.state();
    attempts(&site.broker);
    assert_eq!(site.state(), before);
}

#[test]
fn without_a_login_each_route_leads_to_the_login() {
    without_effect(protected(), |broker| {
        let mut stranger = Visitor::new(broker);
        stranger.get("/login");
        for case in cases() {
            if case.right == PUBLIC {
                case.get(&stranger).expect(200).hides("orders");
                continue;
            }
            for response in case.each_method(&stranger) {
                assert!(response.leads_to_login(), "{response:?}");
            }
        }
    });
}

#[test]
fn each_route_is_denied_to_a_person_who_lacks_only_its_right() {
    without_effect(protected(), |broker| {
        let visitors = ["alice", "nobody"].map(|user| Visitor::logged_in(broker, user));
        for case in cases().filter(|case| !matches!(case.right, PUBLIC | LOGIN)) {
            let denial = format!("--deny-principal User:alice --operation {}", case.right);
            tool(broker, &format!("acls --add {denial}"));
            for response in visitors.iter().flat_map(|it| case.each_method(it)) {
                response.expect(403);
            }
            tool(broker, &format!("acls --remove --force {denial}"));
        }
    });
}

#[test]
fn no_get_and_no_preview_changes_anything() {
    without_effect(protected(), |broker| {
        let mut alice = Visitor::logged_in(broker, "alice");
        for case in cases().filter(|case| case.route.target != Target::Login) {
            let path = case.route.path;
            case.get(&alice)
                .expect(if case.route.has_get() { 200 } else { 405 });
            alice.ask("DELETE", path, "").expect(405);
            if case.is_change() {
                alice
                    .post(path, case.fields)
                    .expect(200)
                    .shows("id=\"confirm\"");
            } else if !case.route.has_post() {
                case.post(&alice).expect(405);
            }
        }
        for path in ["/v1/cluster", "/metrics", "/console.css/../brokers"] {
            alice.get(path).expect(404);
        }
    });
}

#[test]
fn each_confirmed_change_has_an_effect_and_is_logged_with_its_principal() {
    let site = Site::start(protected());
    let alice = Visitor::logged_in(&site.broker, "alice");
    let logged = || site.broker.printed().matches("User:alice").count();
    let mut state = site.state();
    for case in cases().filter(Case::is_change) {
        let logged_before = logged();
        assert!(!case.post(&alice).expect(303).leads_to_login());
        // One broker has nothing to balance. `cluster::load` checks the effect on three.
        let needs_cluster = case.route.path == "/brokers/rebalance";
        state = wait::until(case.route.path, || {
            Some(site.state()).filter(|it| needs_cluster || *it != state)
        });
        wait::until("the log line", || (logged_before < logged()).then_some(()));
    }
    let log = site.broker.printed();
    assert!(
        !log.contains(PASSWORD) && !log.contains("carols-secret"),
        "{log}"
    );
}

/// Copies of `visitor` that lack only the exact origin, or only the right token.
fn forgeries(visitor: &Visitor, other: &Visitor) -> Vec<Visitor> {
    let longer = format!("{}.example.com", visitor.origin);
    let https = visitor.origin.replace("http:", "https:");
    let origins = [
        "",
        "null",
        "http://example.com",
        "http://127.0.0.1:1",
        &longer,
        &https,
    ];
    let origins = origins.map(|origin| visitor.with(|it| it.origin = origin.into()));
    let tokens = ["", &other.token].map(|token| visitor.with(|it| it.token = token.into()));
    origins.into_iter().chain(tokens).collect()
}

#[test]
fn each_post_needs_the_exact_origin_and_the_token_of_its_cookie() {
    without_effect(protected(), |broker| {
        let [mut alice, other] = ["alice"; 2].map(|user| Visitor::logged_in(broker, user));
        for case in cases().filter(|case| case.route.has_post()) {
            for forgery in forgeries(&alice, &other) {
                case.post(&forgery).expect(403);
            }
        }
        alice.get("/brokers").expect(200);
    });
}

#[test]
fn anonymous_use_needs_the_origin_and_the_token_too() {
    let broker = open().start();
    let [mut visitor, mut other] = [&broker; 2].map(Visitor::new);
    visitor.get("/topics/create").expect(200);
    other.get("/topics/create").expect(200);
    for case in cases().filter(Case::is_change) {
        for forgery in forgeries(&visitor, &other) {
            case.post(&forgery).expect(403);
        }
        case.post(&visitor.with(|it| it.cookie.clear())).expect(403);
    }
    visitor
        .post("/topics/create", "topic=genuine&confirmed=yes")
        .expect(303);
    assert_eq!(tool(&broker, "topics --list"), "genuine\n");
}

#[test]
fn each_route_refuses_a_foreign_host() {
    let setup = protected().set("console.hosts", "kafka.example.com");
    without_effect(setup, |broker| {
        let alice = Visitor::logged_in(broker, "alice");
        let at = |name| {
            alice.with(|it| {
                it.host = it.host.replace("127.0.0.1", name);
                it.origin = format!("http://{}", it.host);
            })
        };
        let foreign = [
            "example.com",
            "127.0.0.1.example.com",
            "a.kafka.example.com",
            "",
        ]
        .map(at);
        for case in cases() {
            for response in foreign.iter().flat_map(|it| case.each_method(it)) {
                response.expect(421).hides(&alice.token);
            }
        }
        for name in ["localhost", "[::1]", "kafka.example.com"] {
            at(name).get("/brokers").expect(200);
        }
    });
}

#[test]
fn a_read_only_console_refuses_each_change_and_offers_none() {
    without_effect(protected().set("console.read.only", "true"), |broker| {
        let admin = Visitor::logged_in(broker, "admin");
        let pages = cases().filter(|case| matches!(case.route.target, Target::Page(_)));
        let pages: String = pages.map(|it| it.get(&admin).expect(200).body).collect();
        for case in cases().filter(Case::is_change) {
            assert!(!pages.contains(case.route.path), "{}", case.route.path);
            for response in case.each_method(&admin) {
                response.expect(403);
            }
        }
    });
}
