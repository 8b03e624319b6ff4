//! The targets of one request, and which of them the ACLs of this broker allow.

use std::collections::BTreeSet;

use bytes::Bytes;
use odradek_protocol::{
    Decoder, Wire,
    frame::{EncodedFrame, LENGTH_PREFIX_LEN},
};

use super::target::{Audited, Results, Target};
use crate::api::{
    CloseConnection, Request,
    authorize::{self, AccessDecision, Guarded},
    context::RequestContext,
};

pub(super) type Planned = Result<Plan, CloseConnection>;
pub(super) type Decode = fn(&Request, &EncodedFrame) -> Option<Box<dyn Results>>;

pub(super) struct Plan {
    pub(super) targets: Vec<Target>,
    /// The keys of the allowed targets.
    pub(super) allowed: BTreeSet<String>,
    pub(super) decode: Decode,
}

impl Plan {
    pub(super) fn of<Q: Audited + Guarded>(ctx: &RequestContext, request: &Request) -> Planned
    where
        Q::Response: Results + 'static,
    {
        let mut body: Q = request.decode_body()?;
        let image = ctx.services.metadata.image();
        let targets = body.targets(&image);
        let allowed = match authorize::guard(ctx, &mut body) {
            AccessDecision::Refuse(_) => BTreeSet::new(),
            AccessDecision::Serve => keys(&targets),
            AccessDecision::Amend(_) => keys(&body.targets(&image)),
        };
        Ok(Self {
            targets,
            allowed,
            decode: decode::<Q::Response>,
        })
    }
}

fn keys(targets: &[Target]) -> BTreeSet<String> {
    targets.iter().map(|it| it.key.clone()).collect()
}

fn decode<R: Results + Wire + 'static>(
    request: &Request,
    frame: &EncodedFrame,
) -> Option<Box<dyn Results>> {
    let api = request.api();
    let version = request.header.api_version;
    // A broker's header has the correlation id, and never a tagged field.
    let header = size_of::<i32>() + usize::from(api.format(version).flexible);
    let body = Bytes::copy_from_slice(frame.bytes.get(LENGTH_PREFIX_LEN + header..)?);
    Some(Box::new(
        R::decode(&mut Decoder::new(&body), api.format(version)).ok()?,
    ))
}
