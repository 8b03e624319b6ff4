//! Builds responses.
//!
//! **Invariant:** each response comes from [`with_body`], and so has the security headers.

use askama::Template;
use bytes::Bytes;
use futures_util::stream::LocalBoxStream;
use http::{HeaderName, HeaderValue, StatusCode, header};
use http_body_util::{Either, Full, StreamBody};
use hyper::body::Frame as BodyFrame;

use super::problem::Problem;
use crate::{
    routes::Asset,
    show::view::{Document, Frame, View},
};

/// A whole body, or parts of one. An error in the parts aborts the connection.
pub(crate) type Body = Either<Full<Bytes>, StreamBody<Parts>>;
pub(crate) type Parts = LocalBoxStream<'static, Result<BodyFrame<Bytes>, Problem>>;
pub(crate) type Response = http::Response<Body>;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

const SECURITY_HEADERS: [(&str, &str); 6] = [
    ("content-security-policy", POLICY),
    ("x-content-type-options", "nosniff"),
    ("cache-control", "no-store"),
    // With `no-referrer`, browsers would send `Origin: null` for our own forms.
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("x-frame-options", "DENY"),
];

pub(crate) fn page(status: StatusCode, base: &str, frame: &Frame, view: &View) -> Response {
    let html = Document { base, frame, view }
        .render()
        .expect("the templates only write to a string");
    with_body(status, "text/html; charset=utf-8", whole(html))
}

pub(crate) fn asset(asset: Asset) -> Response {
    let (content_type, text) = match asset {
        Asset::Style => (
            "text/css; charset=utf-8",
            concat!(
                include_str!("../../assets/frame.css"),
                include_str!("../../assets/blocks.css"),
                include_str!("../../assets/figures.css"),
                include_str!("../../assets/records.css")
            ),
        ),
        Asset::Script => (
            "text/javascript; charset=utf-8",
            include_str!("../../assets/console.js"),
        ),
        Asset::Icon => ("image/svg+xml", include_str!("../../assets/icon.svg")),
    };
    with_body(StatusCode::OK, content_type, whole(text))
}

pub(crate) fn redirect(base: &str, url: &str) -> Response {
    let response = with_body(StatusCode::SEE_OTHER, "text/plain", whole(""));
    with_header(response, header::LOCATION, &format!("{base}{url}"))
}

/// JSON lines that the browser saves and does not show. `topic` is a valid topic name.
pub(crate) fn download(topic: &str, body: Body) -> Response {
    let response = with_body(StatusCode::OK, "application/x-ndjson", body);
    let disposition = format!("attachment; filename=\"{topic}.jsonl\"");
    with_header(response, header::CONTENT_DISPOSITION, &disposition)
}

/// Sets a header, unless the value is not valid in HTTP.
pub(crate) fn with_header(mut response: Response, name: HeaderName, value: &str) -> Response {
    if let Ok(value) = HeaderValue::from_str(value) {
        response.headers_mut().insert(name, value);
    }
    response
}

pub(crate) fn whole(bytes: impl Into<Bytes>) -> Body {
    Either::Left(Full::new(bytes.into()))
}

fn with_body(status: StatusCode, content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    for (name, value) in SECURITY_HEADERS
        .into_iter()
        .chain([("content-type", content_type)])
    {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}
