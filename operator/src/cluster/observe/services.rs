//! Notices that a Service is edited or deleted while a reconciliation talks to the brokers through
//! it.
//!
//! Each request would wait for its timeout, and clients would not find the cluster meanwhile. Only
//! the next reconciliation repairs the Service.

use std::time::Duration;

use kube::Client;
use tokio::time::sleep;

use super::objects::{Observed, api};
use crate::{cluster::model::names::Names, kubernetes::manifest::Kind};

/// Most reconciliations end sooner, and so cost no further request.
const CHECK_EVERY: Duration = Duration::from_secs(3);

/// Resolves when the bootstrap Service or the headless Service is no longer as it was observed.
pub(crate) async fn changed(client: &Client, names: &Names, observed: &Observed) {
    let api = api(client, names, Kind::Service);
    loop {
        sleep(CHECK_EVERY).await;
        for name in [names.bootstrap(), names.brokers()] {
            if let Some(seen) = observed.objects.get(&(Kind::Service, name.clone()))
                && let Ok(now) = api.get_opt(&name).await
                && now.is_none_or(|it| it.data["spec"] != seen["spec"])
            {
                return;
            }
        }
    }
}
