//! An HTTP client that keeps a cookie and a form token, as a browser does.
//!
//! It checks the protective headers of every response, so all tests check them.

use std::{
    fmt::Write as _,
    io::{Read, Write},
    net::TcpStream,
    sync::Arc,
};

use odradek_harness::{broker::Broker, http, wait::PATIENCE};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::PASSWORD;

/// A request has no header or field for an empty text.
#[derive(Debug, Clone)]
pub(crate) struct Visitor {
    address: String,
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) host: String,
    pub(super) origin: String,
    pub(super) cookie: String,
    pub(super) token: String,
}

#[derive(Debug)]
pub(crate) struct Response {
    request: String,
    pub(crate) status: u16,
    head: String,
    pub(crate) body: String,
}

impl Visitor {
    pub(crate) fn new(broker: &Broker) -> Self {
        let origin = broker.console_url().trim_end_matches('/').to_owned();
        let (_, address) = origin.split_once("://").unwrap();
        Self {
            address: address.to_owned(),
            tls: None,
            host: address.to_owned(),
            origin,
            cookie: String::new(),
            token: String::new(),
        }
    }

    pub(super) fn logged_in(broker: &Broker, user: &str) -> Self {
        let mut visitor = Self::new(broker);
        visitor.log_in(user, PASSWORD).expect(303);
        visitor.get("/topics").expect(200);
        visitor
    }

    /// A visitor of a console without a login, with a form token.
    pub(crate) fn anonymous(broker: &Broker) -> Self {
        let mut visitor = Self::new(broker);
        visitor.get("/topics/create").expect(200);
        visitor
    }

    /// Makes a change without its preview.
    pub(super) fn confirm(&mut self, path: &str, fields: &str) -> Response {
        self.post(path, &format!("{fields}&confirmed=yes"))
    }

    pub(super) fn log_in(&mut self, user: &str, password: &str) -> Response {
        self.get("/login");
        self.post("/login", &format!("user={user}&password={password}"))
    }

    /// A copy with one change, such as another origin.
    pub(super) fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut copy = self.clone();
        change(&mut copy);
        copy
    }

    pub(crate) fn get(&mut self, target: &str) -> Response {
        self.ask("GET", target, "")
    }

    pub(crate) fn post(&mut self, path: &str, fields: &str) -> Response {
        match self.token.as_str() {
            "" => self.ask("POST", path, fields),
            token => {
                let body = format!("{fields}&csrf={token}");
                self.ask("POST", path, &body)
            }
        }
    }

    /// Sends a GET, and leaves its response unread.
    pub(super) fn begin(&self, target: &str) -> TcpStream {
        let mut stream = self.connect();
        let request = self.request("GET", target, "");
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    pub(super) fn ask(&mut self, method: &str, target: &str, body: &str) -> Response {
        let request = self.request(method, target, body);
        let response = match self.tls.clone() {
            None => exchange(self.connect(), request),
            Some(config) => {
                let client = ClientConnection::new(config, "localhost".try_into().unwrap());
                exchange(StreamOwned::new(client.unwrap(), self.connect()), request)
            }
        };
        response.check_protection();
        if let Some((cookie, _)) = response.header("set-cookie").split_once(';') {
            cookie.clone_into(&mut self.cookie);
        }
        if let Some(token) = response.attribute("name=\"csrf\"", "value") {
            self.token = token;
        }
        response
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }

    /// A response of HTTP/1.0 has no chunks, and ends with its connection.
    fn request(&self, method: &str, target: &str, body: &str) -> String {
        let mut request = format!("{method} {target} HTTP/1.0\r\n");
        for (name, value) in [
            ("Host", self.host.as_str()),
            ("Origin", &self.origin),
            ("Cookie", &self.cookie),
            ("Content-Type", "application/x-www-form-urlencoded"),
            ("Content-Length", &body.len().to_string()),
        ] {
            if !value.is_empty() {
                write!(request, "{name}: {value}\r\n").unwrap();
            }
        }
        request + "\r\n" + body
    }
}

fn exchange(mut stream: impl Read + Write, request: String) -> Response {
    stream.write_all(request.as_bytes()).unwrap();
    let (status, head, body) = http::receive_with_head(stream).expect(&request);
    Response {
        request,
        status,
        head,
        body,
    }
}

impl Response {
    #[track_caller]
    pub(crate) fn expect(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}", self.excerpt());
        self
    }

    #[track_caller]
    pub(super) fn shows(self, text: &str) -> Self {
        assert!(self.body.contains(text), "no {text}: {}", self.excerpt());
        self
    }

    #[track_caller]
    pub(super) fn hides(self, text: &str) -> Self {
        assert!(!self.body.contains(text), "{text}: {}", self.excerpt());
        self
    }

    pub(super) fn leads_to_login(&self) -> bool {
        self.status == 303 && self.header("location").starts_with("/login")
    }

    /// Empty if the header is missing.
    pub(super) fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        let found = headers.find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map_or("", |(_, value)| value)
    }

    /// An attribute of the first tag that contains `mark`.
    pub(super) fn attribute(&self, mark: &str, name: &str) -> Option<String> {
        let tag = self.body.split('<').find(|tag| tag.contains(mark))?;
        let (_, rest) = tag.split_once(&format!(" {name}=\""))?;
        let (value, _) = rest.split_once('"')?;
        Some(value.replace("&#38;", "&").replace("&amp;", "&"))
    }

    /// The first text of each cell under this column header.
    pub(crate) fn column(&self, header: &str) -> Vec<&str> {
        let mark = format!("data-label=\"{header}\"");
        let cells = self.body.split("<td").filter(|it| it.contains(&mark));
        let texts = cells.map(|cell| {
            let cell = cell.split_once("</td>").unwrap().0;
            let mut texts = cell
                .split('<')
                .map(|it| it.split_once('>').unwrap().1.trim());
            texts.find(|it| !it.is_empty()).unwrap_or_default()
        });
        texts.collect()
    }

    /// The lines of an export.
    pub(super) fn records(self) -> Vec<serde_json::Value> {
        self.expect(200)
            .body
            .lines()
            .map(|it| serde_json::from_str(it).unwrap())
            .collect()
    }

    fn excerpt(&self) -> String {
        let main = self.body.split("<main").last().unwrap();
        format!("{}\n\n{}\n\n{main:.3000}", self.request, self.head)
    }

    fn check_protection(&self) {
        let policy: Vec<_> = self.header("content-security-policy").split("; ").collect();
        for rule in [
            "default-src 'none'",
            "form-action 'self'",
            "frame-ancestors 'none'",
        ] {
            assert!(policy.contains(&rule), "no {rule}: {}", self.excerpt());
        }
        for source in policy.iter().flat_map(|rule| rule.split(' ').skip(1)) {
            assert!(matches!(source, "'self'" | "'none'"), "{policy:?}");
        }
        assert_eq!(self.header("x-content-type-options"), "nosniff");
        assert_eq!(self.header("cache-control"), "no-store", "{}", self.request);
        assert_eq!(self.header("access-control-allow-origin"), "");
    }
}
