//! A connection in memory, for simulations.
//!
//! It runs the same code as a real connection, except for the socket: the [`Pipeline`] decides
//! which requests may start, they reserve memory as [`Budgets`] demands, and [`api::start`] starts
//! them.

use std::{io, sync::Arc};

use bytes::{Bytes, BytesMut};
use futures_util::future::{BoxFuture, OptionFuture};
use odradek_protocol::frame::{EncodedFrame, FrameError};
use odradek_storage::read::LogSlice;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use super::{
    Network,
    budgets::Budgets,
    frame_reader::{Frame, parse_head},
    pace::Rating,
    pipeline::Pipeline,
};
use crate::{
    api::{self, CloseConnection, EncodedResponse, Kind, Request, context::ConnectionInfo},
    disk::{DiskPool, pool::JobLost},
};

/// Why a connection ended before its client left.
#[derive(Debug, thiserror::Error)]
enum Closed {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Request(#[from] CloseConnection),
    #[error("read a log file, or write an answer")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Disk(#[from] JobLost),
}

/// Answers requests until the client closes its end.
pub(crate) async fn serve(network: Arc<Network>, info: ConnectionInfo, stream: DuplexStream) {
    let info = Arc::new(info);
    if let Err(closed) = exchange(&network, &info, stream).await {
        tracing::warn!(connection = info.id, "closed a connection: {closed}");
    }
}

async fn exchange(
    network: &Network,
    info: &Arc<ConnectionInfo>,
    stream: DuplexStream,
) -> Result<(), Closed> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let mut pipeline = Pipeline::default();
    let mut received = BytesMut::new();
    let services = &network.services;
    let mut next = None::<BoxFuture<'_, Frame>>;
    loop {
        let resources = info
            .broker
            .get()
            .map_or(&network.clients, |_| &network.brokers);
        let budgets = &resources.budgets;
        let (len, kind) = parse_head(&received, resources.request_bytes_max)?;
        let is_complete = len <= received.len();
        if is_complete && next.is_none() && pipeline.may_start(kind, budgets) {
            next = Some(Box::pin(reserve(received.split_to(len), kind, budgets)));
        }
        let may_read = !is_complete && next.is_none();
        tokio::select! {
            biased; // Start what has arrived, and answer before taking more in.
            Some(frame) = OptionFuture::from(next.as_mut()) => {
                next = None;
                let start = |request: &_| api::start(services, info, request);
                pipeline.start(Request::parse(&frame.bytes)?, frame.reservation, budgets, start)?;
            }
            answered = pipeline.next() => {
                if let Some(response) = answered?.response {
                    writer.write_all(&whole_frame(response, &services.disk).await?).await?;
                }
            }
            read = reader.read_buf(&mut received), if may_read => {
                if read? == 0 {
                    return Ok(());
                }
            }
        }
    }
}

/// Waits until a request has its memory.
async fn reserve(bytes: BytesMut, kind: Kind, budgets: &Budgets) -> Frame {
    let Some(need) = budgets.need(kind, bytes.len()) else {
        return Frame::new(bytes, None);
    };
    let priority = Rating::default()
        .priority(bytes.len())
        .min(need.priority_max);
    let reservation = match need.budget.try_reserve(need.bytes, priority) {
        Some(reservation) => reservation,
        None => Arc::clone(need.budget).reserve(need.bytes, priority).await,
    };
    Frame::new(bytes, Some((reservation, need.until)))
}

/// The response's bytes, with the records copied into its gaps.
async fn whole_frame(response: EncodedResponse, pool: &DiskPool) -> Result<Bytes, Closed> {
    let EncodedResponse { frame, ranges } = response;
    if ranges.is_empty() {
        return Ok(frame.bytes.into());
    }
    Ok(pool.run(move || fill_gaps(&frame, ranges)).await??)
}

fn fill_gaps(frame: &EncodedFrame, ranges: Vec<LogSlice>) -> io::Result<Bytes> {
    let mut whole = Vec::with_capacity(frame.total_len());
    let mut ranges = ranges.into_iter();
    let mut copied = 0;
    for gap in &frame.gaps {
        whole.extend_from_slice(&frame.bytes[copied..gap.at]);
        copied = gap.at;
        let end = whole.len() + gap.len as usize;
        while whole.len() < end {
            let range = ranges.next().ok_or(io::ErrorKind::UnexpectedEof)?;
            let start = whole.len();
            whole.resize(start + range.len as usize, 0);
            range
                .file
                .read_exact_at(&mut whole[start..], range.position)?;
        }
    }
    whole.extend_from_slice(&frame.bytes[copied..]);
    Ok(whole.into())
}
