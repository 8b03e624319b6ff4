//! Tests when requests start, and the order of responses.
#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use odradek_protocol::frame::EncodedFrame;
use tokio::sync::oneshot;

use super::*;

/// A request as a client sends it, without a body: nothing here decodes one.
fn request(api_key: i16, version: i16) -> Request {
    let mut frame = Vec::new();
    frame.extend(api_key.to_be_bytes());
    frame.extend(version.to_be_bytes());
    frame.extend([0; 4]);
    frame.extend((-1i16).to_be_bytes());
    frame.extend([0; 100]);
    Request::parse(&Bytes::from(frame)).unwrap()
}

fn produce() -> Request {
    request(0, 8)
}

fn fetch() -> Request {
    request(1, 11)
}

fn metadata() -> Request {
    request(3, 8)
}

/// Starts a request if it may start, and returns a sender for its response.
fn start(pipeline: &mut Pipeline, request: Request) -> Option<oneshot::Sender<u8>> {
    let mut sender = None;
    let budgets = Budgets::for_test(usize::MAX);
    if !pipeline.may_start(request.kind(), &budgets) {
        return None;
    }
    let started = pipeline.start(request, None, &budgets, |_| {
        let (give, given) = oneshot::channel();
        sender = Some(give);
        Ok(Box::pin(async move {
            let frame = EncodedFrame {
                bytes: vec![given.await.unwrap()],
                ..EncodedFrame::default()
            };
            Ok(Some(EncodedResponse {
                frame,
                ranges: vec![],
            }))
        }))
    });
    started.unwrap();
    sender
}

async fn next(pipeline: &mut Pipeline) -> u8 {
    pipeline.next().await.unwrap().response.unwrap().frame.bytes[0]
}

#[tokio::test]
async fn produces_are_under_way_together_and_answered_in_their_order() {
    let mut pipeline = Pipeline::default();
    let first = start(&mut pipeline, produce()).unwrap();
    let second = start(&mut pipeline, produce()).unwrap();
    second.send(2).unwrap();
    assert!(
        pipeline.next_if_ready().is_none(),
        "the first is not there yet"
    );
    first.send(1).unwrap();
    assert_eq!(next(&mut pipeline).await, 1);
    assert!(pipeline.next_if_ready().is_some());
    assert!(pipeline.is_empty());
}

#[tokio::test]
async fn anything_else_is_under_way_alone() {
    for (earlier, later) in [
        (produce as fn() -> Request, metadata as fn() -> Request),
        (metadata, produce),
        (metadata, metadata),
        (fetch, produce),
    ] {
        let mut pipeline = Pipeline::default();
        let answer = start(&mut pipeline, earlier()).unwrap();
        assert!(start(&mut pipeline, later()).is_none());
        answer.send(1).unwrap();
        assert_eq!(next(&mut pipeline).await, 1);
        start(&mut pipeline, later()).unwrap().send(2).unwrap();
        assert_eq!(next(&mut pipeline).await, 2);
    }
}

#[tokio::test]
async fn requests_and_bytes_under_way_are_bounded() {
    let mut pipeline = Pipeline::default();
    let mut answers: Vec<_> = std::iter::from_fn(|| start(&mut pipeline, produce())).collect();
    assert_eq!(answers.len(), REQUESTS_MAX);
    answers.remove(0).send(1).unwrap();
    next(&mut pipeline).await;
    let budgets = Budgets::for_test(1 << 20);
    assert!(pipeline.may_start(Kind::Produce, &budgets));
    let mut large = vec![0; BYTES_IN_FLIGHT];
    large[3] = 8;
    let mut pipeline = Pipeline::default();
    for request in [produce(), Request::parse(&large.into()).unwrap()] {
        start(&mut pipeline, request).unwrap();
    }
    assert!(!pipeline.may_start(Kind::Produce, &budgets));
}

#[test]
fn without_memory_to_read_ahead_requests_run_one_at_a_time() {
    let mut pipeline = Pipeline::default();
    let budgets = Budgets::for_test(0);
    assert!(pipeline.may_start(Kind::Produce, &budgets));
    start(&mut pipeline, produce()).unwrap();
    assert!(!pipeline.may_start(Kind::Produce, &budgets));
}

#[tokio::test]
async fn only_a_fetch_is_not_worth_answering_to_a_peer_that_left() {
    for (request, abandoned) in [(produce(), false), (metadata(), false), (fetch(), true)] {
        let mut pipeline = Pipeline::default();
        assert!(pipeline.may_be_abandoned(), "nothing to answer");
        let _answer = start(&mut pipeline, request);
        assert_eq!(pipeline.may_be_abandoned(), abandoned);
    }
}
