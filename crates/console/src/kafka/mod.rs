//! Reads lists and figures from the brokers.
//!
//! - [`topics`]: partitions, their offsets and their sizes
//! - [`groups`]: groups of all kinds, their positions and their lag
//! - [`acls`]: the names of the numbers in ACLs
//! - [`balance`]: the plan of a rebalance
//!
//! The admin client retries until a broker answers, and caches all metadata. A page must appear
//! while a broker is down, and a login must stay small. So these modules ask all brokers at once,
//! one time, keep nothing, and leave unknown figures out.

pub(crate) mod acls;
pub(crate) mod balance;
pub(crate) mod groups;
pub(crate) mod topics;

use std::time::Duration;

use futures_util::future::join_all;
use odradek_client::{
    Admin, Error, ErrorCode,
    admin::configs::{ConfigDetail, ConfigResource, ConfigValue},
};
use odradek_protocol::request::Request;

use crate::web::problem::Problem;

/// The name that tables and forms use for the default entity of a quota.
pub(crate) const DEFAULT_ENTITY: &str = "<default>";

/// How long a page waits for one broker.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

pub(crate) async fn within_limit<T>(answer: impl Future<Output = T>) -> Result<T, Problem> {
    let answer = tokio::time::timeout(ANSWER_TIME_MAX, answer).await;
    answer.map_err(|_| Problem::unavailable("A broker did not answer in time."))
}

/// Sends one request to a broker, or to any broker.
pub(crate) async fn ask<R: Request>(
    admin: &Admin,
    broker: Option<i32>,
    request: &R,
) -> Result<R::Response, Problem> {
    let call = async { Ok::<_, Error>(admin.connection(broker).await?.call(request).await?) };
    Ok(within_limit(Box::pin(call)).await??)
}

/// Sends one request to each broker. Returns their ids with the answers.
pub(crate) async fn ask_all<R: Request>(
    admin: &Admin,
    request: &R,
) -> Result<Vec<(i32, Result<R::Response, Problem>)>, Problem> {
    let brokers = Box::pin(admin.describe_cluster()).await?.brokers;
    let answers = join_all(brokers.keys().map(|id| ask(admin, Some(*id), request))).await;
    Ok(brokers.into_keys().zip(answers).collect())
}

/// All configs of a resource. The broker leaves the values of secrets out.
pub(crate) async fn configs(
    admin: &Admin,
    resource: ConfigResource,
) -> Result<Vec<ConfigValue>, Problem> {
    let resources = [resource];
    let described = Box::pin(admin.describe_configs(&resources, ConfigDetail::default()));
    let found = within_limit(described).await?.into_values().next();
    Ok(found.transpose()?.unwrap_or_default())
}

pub(crate) fn check(what: &str, code: ErrorCode) -> Result<(), Problem> {
    if code.is_error() {
        return Err(Error::Refused {
            what: what.to_owned(),
            code,
            message: None,
        }
        .into());
    }
    Ok(())
}
