//! The pages that only read. Each has a file of its name, and builds a
//! [`View`](crate::show::view::View).
//!
//! - [`health`], [`bucket_health`]: say in words what is wrong; pure
//! - [`transactions`]: the open transactions of a topic
//! - [`busiest`]: the topics and clients with the most traffic
//! - [`zone_bill`]: the sums and the prices of the traffic between zones; pure
//! - [`listing`]: filters, sorts and divides long tables
//!
//! **Invariant:** a page that lacks a part, because of a right or a broker, shows the other parts.

mod access;
pub(crate) mod balance;
mod brokers;
mod bucket;
mod bucket_health;
mod busiest;
mod configs;
mod deleted_topics;
pub(crate) mod group;
mod groups;
mod health;
mod listing;
mod mirrors;
mod overview;
mod records;
mod topic;
mod topics;
mod transactions;
mod zone_bill;
mod zones;

use std::rc::Rc;

use crate::{
    records::pace::Searches,
    routes::Page,
    visit::{Reply, Visit},
    web::problem::Problem,
};

pub(crate) async fn show(
    page: Page,
    visit: &Visit<'_>,
    searches: &Rc<Searches>,
) -> Result<Reply, Problem> {
    let view = match page {
        Page::Overview => overview::show(visit).await,
        Page::Balance => balance::show(visit).await,
        Page::Brokers => brokers::show(visit).await,
        Page::BrokerConfigs => configs::of_broker(visit).await,
        Page::Bucket => bucket::show(visit).await,
        Page::Zones => Box::pin(zones::show(visit)).await,
        Page::Mirrors => mirrors::show(visit).await,
        Page::Topics => topics::show(visit).await,
        Page::DeletedTopics => Box::pin(deleted_topics::show(visit)).await,
        Page::Topic => topic::show(visit).await,
        Page::Records => return records::show(visit, searches).await,
        Page::Export => return records::export(visit, searches).await,
        Page::Groups => groups::show(visit).await,
        Page::Group => group::show(visit).await,
        Page::Acls => access::acls(visit).await,
        Page::Users => access::users(visit).await,
        Page::Quotas => access::quotas(visit).await,
        Page::WhyDenied => access::why_denied(visit).await,
    };
    view.map(Reply::page)
}
