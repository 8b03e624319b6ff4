//! A client's requests to one cluster, one at a time.
//!
//! A caller waits for each response while the connection lasts. So no request of it is still under
//! way when it sends the next one, as a clean close of a client demands.

use std::{collections::BTreeMap, fmt::Debug};

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode, messages::find_coordinator::FindCoordinatorRequest, request::Request,
};

use super::sites::{Site, until};
use crate::{
    clients::{decode, encode},
    host::{Answer, Port},
    link::Link,
    network,
    peer::delay_ms,
};

/// The broker for a request.
#[derive(Debug, Clone, Copy)]
pub(super) enum To {
    Any,
    Leader(&'static str, i32),
    Group(char),
    Transaction(char),
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Caller<'a> {
    pub(super) site: Site<'a>,
    links: BTreeMap<usize, Link>,
}

impl<'a> Caller<'a> {
    pub(super) const fn new(site: Site<'a>) -> Self {
        let links = BTreeMap::new();
        Self { site, links }
    }

    /// Repeats a request until its `code` is a success or a final error.
    pub(super) async fn insist<R: Request<Response: Debug>>(
        &mut self,
        to: To,
        request: &R,
        version: i16,
        code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ErrorCode> {
        let sites = self.site.sites;
        let frame = encode(request, version);
        loop {
            if let Some(host) = self.find(to).await
                && let Some(answer) = self.exchange(host, frame.clone()).await
            {
                let response = decode::<R>(&answer, version).expect("a response can be read");
                let name = network::name(self.site.with(|it| it.network.index(host)));
                sites.note(format_args!("{name} answers {response:?}"));
                match code(&response) {
                    ErrorCode::None => return Ok(response),
                    code if !code.retriable() => return Err(code),
                    code => sites.note_obstacle(format!("{} to {to:?} gets {code}", R::KEY)),
                }
            }
            sites.sleep(30..150).await;
        }
    }

    async fn find(&mut self, to: To) -> Option<usize> {
        let site = self.site;
        let any = site.with(|it| it.world.random.usize(..it.hosts.len()));
        let (topic, key, key_type) = match to {
            To::Any => return Some(any),
            To::Leader(topic, index) => return site.with(|it| it.world.leader_of(topic, index)),
            To::Group(key) => ("__consumer_offsets", key, 0),
            To::Transaction(key) => ("__transaction_state", key, 1),
        };
        if let Some(found) = site.image().topic(topic) {
            // Java's hash of a string of one character is the code of that character.
            let index = key as i32 % found.partitions.len() as i32;
            return site.with(|it| it.world.leader_of(topic, index));
        }
        // This creates the topic.
        let request = FindCoordinatorRequest {
            key: key.into(),
            key_type,
            ..Default::default()
        };
        self.exchange(any, encode(&request, 3)).await;
        None
    }

    /// `None` if the connection fails. May be cancelled, which closes the connection.
    async fn exchange(&mut self, host: usize, frame: Bytes) -> Option<Bytes> {
        let site = self.site;
        let mut link = self.links.remove(&host).or_else(|| connect(site, host))?;
        let arrival_ms = || site.with(|it| it.world.now_ms + delay_ms(&mut it.world.random));
        link.send(arrival_ms(), frame);
        let answer = until(|| {
            let now_ms = site.sites.now_ms();
            link.deliver_requests(now_ms);
            // A process whose disk has stopped is dead, whatever it has still written.
            let is_up = site.with(|it| it.hosts[host].is_up());
            if !is_up || link.collect_answers(arrival_ms).is_err() {
                return Some(None);
            }
            link.next_answer(now_ms).map(Some)
        });
        let answer = answer.await?;
        self.links.insert(host, link);
        Some(answer)
    }
}

fn connect(site: Site<'_>, host: usize) -> Option<Link> {
    site.with(|cluster| {
        let host = &cluster.hosts[host];
        let (link, far_end) = Link::new();
        host.broker()?;
        matches!(host.connect(Port::Clients, far_end), Answer::Taken).then_some(link)
    })
}
