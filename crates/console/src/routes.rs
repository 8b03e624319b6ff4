//! The table of all paths, each with its rule for login and rights.
//!
//! **Invariant:** the server answers only the paths of [`ROUTES`], and applies the rule before the
//! handler runs. The brokers then check each Kafka request of the handler again.
//!
//! Names are in the query string and never in the path, because a group may be called `..`.

use odradek_protocol::acl::Operation::{
    self, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write,
};

use self::Rule::{Cluster, CreateTopic, Group, Login, Public, Topic};

/// One path of the console.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route {
    /// The path, without a query.
    pub path: &'static str,
    /// The rule applies to all methods.
    pub rule: Rule,
    /// The handler.
    pub target: Target,
}

/// The condition for the use of a path. Each rule except `Public` includes `Login`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// Everybody. The response has no data of the cluster.
    Public,
    /// Everybody with a login. The page has only the items that the person may describe.
    Login,
    /// This operation on the cluster.
    Cluster(Operation),
    /// This operation on the topic in the parameter `topic`.
    Topic(Operation),
    /// This operation on the group in the parameter `group`.
    Group(Operation),
    /// Create on the cluster, or on the topic in the parameter `topic`. The empty form needs only a
    /// login.
    CreateTopic,
}

/// The handler of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// GET returns an embedded file.
    Asset(Asset),
    /// GET shows the form, and POST logs in.
    Login,
    /// POST ends the login.
    Logout,
    /// GET shows a page.
    Page(Page),
    /// GET shows a form. POST shows what would happen, and with `confirmed=yes` makes the change.
    Change(Change),
}

/// An embedded file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "ROUTES describes the variants")]
pub enum Asset {
    Style,
    Script,
    Icon,
}

/// A page that changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "ROUTES describes the variants")]
pub enum Page {
    Overview,
    Brokers,
    BrokerConfigs,
    Balance,
    Bucket,
    Zones,
    Mirrors,
    Topics,
    DeletedTopics,
    Topic,
    Records,
    Export,
    Groups,
    Group,
    Acls,
    Users,
    Quotas,
    WhyDenied,
}

/// A change of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "ROUTES describes the variants")]
pub enum Change {
    Duty,
    Rebalance,
    CreateTopic,
    Config,
    Partitions,
    Purge,
    DeleteTopic,
    RestoreTopic,
    Produce,
    Redrive,
    Resend,
    Reset,
    DeleteOffsets,
    DeleteGroup,
    AddAcl,
    DeleteAcl,
    SetUser,
    DeleteUser,
    Quota,
}

/// All paths.
#[rustfmt::skip]
pub const ROUTES: &[Route] = &[
    route("/console.css",          Public,                   Target::Asset(Asset::Style)),
    route("/console.js",           Public,                   Target::Asset(Asset::Script)),
    route("/icon.svg",             Public,                   Target::Asset(Asset::Icon)),
    route("/login",                Public,                   Target::Login),
    route("/logout",               Login,                    Target::Logout),
    page("/",                      Login,                    Page::Overview),
    page("/brokers",               Cluster(Describe),        Page::Brokers),
    page("/brokers/configs",       Cluster(DescribeConfigs), Page::BrokerConfigs),
    page("/brokers/balance",       Cluster(Describe),        Page::Balance),
    page("/bucket",                Cluster(Describe),        Page::Bucket),
    page("/zones",                 Cluster(Describe),        Page::Zones),
    page("/mirrors",               Cluster(Describe),        Page::Mirrors),
    page("/topics",                Login,                    Page::Topics),
    page("/topics/deleted",        Cluster(Describe),        Page::DeletedTopics),
    page("/topic",                 Topic(Describe),          Page::Topic),
    page("/records",               Topic(Read),              Page::Records),
    page("/records/export",        Topic(Read),              Page::Export),
    page("/groups",                Login,                    Page::Groups),
    page("/group",                 Group(Describe),          Page::Group),
    page("/access",                Cluster(Describe),        Page::Acls),
    page("/access/users",          Cluster(Describe),        Page::Users),
    page("/access/quotas",         Cluster(DescribeConfigs), Page::Quotas),
    page("/access/why",            Cluster(Describe),        Page::WhyDenied),
    change("/brokers/duty",        Cluster(Alter),           Change::Duty),
    change("/brokers/rebalance",   Cluster(Alter),           Change::Rebalance),
    change("/topics/create",       CreateTopic,              Change::CreateTopic),
    change("/topics/restore",      Cluster(Alter),           Change::RestoreTopic),
    change("/topic/config",        Topic(AlterConfigs),      Change::Config),
    change("/topic/partitions",    Topic(Alter),             Change::Partitions),
    change("/topic/purge",         Topic(Delete),            Change::Purge),
    change("/topic/delete",        Topic(Delete),            Change::DeleteTopic),
    change("/topic/redrive",       Topic(Read),              Change::Redrive),
    change("/records/produce",     Topic(Write),             Change::Produce),
    change("/records/resend",      Topic(Read),              Change::Resend),
    change("/group/reset",         Group(Read),              Change::Reset),
    change("/group/offsets/delete", Group(Delete),           Change::DeleteOffsets),
    change("/group/delete",        Group(Delete),            Change::DeleteGroup),
    change("/access/acls/add",     Cluster(Alter),           Change::AddAcl),
    change("/access/acls/delete",  Cluster(Alter),           Change::DeleteAcl),
    change("/access/users/set",    Cluster(Alter),           Change::SetUser),
    change("/access/users/delete", Cluster(Alter),           Change::DeleteUser),
    change("/access/quotas/set",   Cluster(AlterConfigs),    Change::Quota),
];

const fn route(path: &'static str, rule: Rule, target: Target) -> Route {
    Route { path, rule, target }
}

const fn page(path: &'static str, rule: Rule, page: Page) -> Route {
    route(path, rule, Target::Page(page))
}

const fn change(path: &'static str, rule: Rule, change: Change) -> Route {
    route(path, rule, Target::Change(change))
}

impl Route {
    pub(crate) fn find(path: &str) -> Option<&'static Self> {
        ROUTES.iter().find(|route| route.path == path)
    }

    /// Whether the path answers GET.
    pub const fn has_get(&self) -> bool {
        !matches!(self.target, Target::Logout)
    }

    /// Whether the path answers POST.
    pub const fn has_post(&self) -> bool {
        matches!(
            self.target,
            Target::Login | Target::Logout | Target::Change(_)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_needs_a_login_and_each_change_a_right() {
        for route in ROUTES {
            assert_eq!(Route::find(route.path), Some(route));
            match route.target {
                Target::Asset(_) | Target::Login => assert_eq!(route.rule, Public),
                Target::Page(_) | Target::Logout => assert_ne!(route.rule, Public),
                Target::Change(_) => assert!(!matches!(route.rule, Public | Login), "{route:?}"),
            }
        }
    }
}
