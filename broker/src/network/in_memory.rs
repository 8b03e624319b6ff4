//! A connection in memory, for simulations.
//!
//! It runs the same code as a real connection, except for the socket: the [`Pipeline`] decides
//! which requests may start, and [`api::start`] starts them.

use std::{io, sync::Arc};

use bytes::{Buf, Bytes, BytesMut};
use odradek_protocol::frame::{EncodedFrame, LENGTH_PREFIX_LEN};
use odradek_storage::read::LogSlice;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use super::pipeline::Pipeline;
use crate::{
    api::{
        self, CloseConnection, EncodedResponse, Request,
        context::{ConnectionInfo, Services},
    },
    disk::{DiskPool, pool::JobLost},
};

/// Why a connection ended before its client left.
#[derive(Debug, thiserror::Error)]
enum Closed {
    #[error(transparent)]
    Request(#[from] CloseConnection),
    #[error("read a log file, or write an answer")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Disk(#[from] JobLost),
}

/// Answers requests until the client closes its end.
pub(crate) async fn serve(services: Arc<Services>, info: ConnectionInfo, stream: DuplexStream) {
    let info = Arc::new(info);
    if let Err(closed) = exchange(&services, &info, stream).await {
        tracing::warn!(connection = info.id, "closed a connection: {closed}");
    }
}

async fn exchange(
    services: &Arc<Services>,
    info: &Arc<ConnectionInfo>,
    stream: DuplexStream,
) -> Result<(), Closed> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (mut pipeline, mut received) = (Pipeline::default(), BytesMut::new());
    loop {
        pipeline.start(false, |request| api::start(services, info, request))?;
        if pipeline.has_room(usize::MAX)
            && let Some(frame) = take_frame(&mut received)
        {
            pipeline.push(Request::parse(&frame)?, None);
            continue;
        }
        tokio::select! {
            biased; // Answer before taking more in.
            answered = pipeline.next() => {
                if let Some(response) = answered?.response {
                    writer.write_all(&whole_frame(response, &services.disk).await?).await?;
                }
            }
            read = reader.read_buf(&mut received), if pipeline.has_room(usize::MAX) => {
                if read? == 0 {
                    return Ok(());
                }
            }
        }
    }
}

/// The next frame without its length prefix, if it is complete.
fn take_frame(received: &mut BytesMut) -> Option<Bytes> {
    let prefix = received.first_chunk::<LENGTH_PREFIX_LEN>()?;
    let len = u32::from_be_bytes(*prefix) as usize;
    if received.len() < LENGTH_PREFIX_LEN + len {
        return None;
    }
    received.advance(LENGTH_PREFIX_LEN);
    Some(received.split_to(len).freeze())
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
    let (mut ranges, mut copied) = (ranges.into_iter(), 0);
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
