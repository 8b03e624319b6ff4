//! Checks each request, and gives it to its handler.
//!
//! The order is: Host, path, method, Origin, login, form token, and the rule of the route.
//!
//! **Invariant:** only a POST with our Origin and the form token of its cookie changes anything.

mod entrance;

use std::{
    cell::RefCell,
    collections::VecDeque,
    net::IpAddr,
    rc::Rc,
    sync::Arc,
    time::{Duration, Instant},
};

use http::{Method, Request, StatusCode, header, request::Parts, uri::Authority};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use tokio::time::timeout;

use crate::{
    broker::Broker,
    changes,
    login::{
        attempts::Attempts,
        cookie::{Cookie, FormKey},
        person::Person,
        sessions::Sessions,
    },
    pages,
    records::pace::Searches,
    routes::{Route, Target},
    settings::Settings,
    show::{
        Link, Tone,
        view::{Block, Finding, Frame, View},
    },
    visit::{Reply, Visit},
    web::{
        base_path, origin,
        params::Params,
        problem::Problem,
        response::{self, Response},
    },
};

/// The time limit for the body of a request and for its handler.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);

/// The size limit of a form from a person with a login. A confirmation encodes its values once
/// more, which can triple their size.
const FORM_BYTES_MAX: usize = 4 * changes::VALUES_BYTES_MAX;

/// A notice waits only for the redirect after its change.
const NOTICES_MAX: usize = 64;

/// The sections: name, path, and the beginnings of the paths that belong to the section.
const MENU: [(&str, &str, &[&str]); 8] = [
    ("Overview", "/", &[]),
    ("Brokers", "/brokers", &["/brokers"]),
    ("Zones", "/zones", &[]),
    ("Object storage", "/bucket", &[]),
    ("Mirrors", "/mirrors", &[]),
    ("Topics", "/topics", &["/topic", "/records"]),
    ("Groups", "/groups", &["/group"]),
    ("Access", "/access", &["/access"]),
];

/// The state of the console.
pub(crate) struct Gate {
    pub(crate) broker: Arc<dyn Broker>,
    settings: Settings,
    has_tls: bool,
    form_key: FormKey,
    /// The person of all visitors, if the listener has no login.
    anonymous: Option<Rc<Person>>,
    sessions: RefCell<Sessions<Rc<Person>>>,
    attempts: RefCell<Attempts>,
    notices: RefCell<VecDeque<(Cookie, String)>>,
    searches: Rc<Searches>,
    receipts: changes::Receipts,
}

/// A request with a known Host.
struct Call {
    head: Parts,
    host: Authority,
    peer: IpAddr,
    /// The browser gets this cookie if it has sent another one, or none.
    cookie: Cookie,
    person: Option<Rc<Person>>,
}

impl Gate {
    pub(crate) fn new(mut settings: Settings, broker: Arc<dyn Broker>) -> Self {
        let public_host = settings
            .public_url
            .as_ref()
            .map(|url| url.host().to_owned());
        settings.hosts.extend(public_host);
        Self {
            has_tls: broker.server_tls().is_some(),
            form_key: FormKey::random(),
            anonymous: (!settings.has_login()).then(|| Rc::new(Person::anonymous())),
            sessions: RefCell::new(Sessions::new()),
            attempts: RefCell::default(),
            notices: RefCell::default(),
            receipts: changes::Receipts::default(),
            searches: Rc::new(Searches::new(broker.schema_registry())),
            settings,
            broker,
        }
    }

    /// Whether [`expire`](Self::expire) will have work.
    pub(crate) fn has_logins(&self) -> bool {
        self.sessions.borrow().persons().next().is_some()
            || self.anonymous.as_ref().is_some_and(|it| it.is_connected())
    }

    /// Removes old logins with their secrets, and closes old connections to the brokers.
    pub(crate) fn expire(&self) {
        let now = Instant::now();
        let mut sessions = self.sessions.borrow_mut();
        sessions.expire(now);
        sessions
            .persons()
            .chain(&self.anonymous)
            .for_each(|it| it.expire(now));
    }

    pub(crate) async fn answer(&self, request: Request<Incoming>, peer: IpAddr) -> Response {
        let (mut head, body) = request.into_parts();
        let base = self.settings.base_path();
        head.uri = base_path::strip(base, head.uri);
        let Some(host) = origin::known_host(&head.headers, &self.settings.hosts) else {
            let advice = "Open the console as localhost, or add this name to console.hosts. \
                          Behind a proxy, set console.public.url and pass the Host header on.";
            let problem = Problem::new(StatusCode::MISDIRECTED_REQUEST, advice);
            return response::page(problem.status, base, &Frame::default(), &failure(&problem));
        };
        if head
            .headers
            .get("sec-fetch-site")
            .is_some_and(|it| it == "cross-site")
        {
            return from_other_site(base, &head);
        }
        let sent = Cookie::of(&head.headers, &host);
        let cookie = sent.unwrap_or_else(Cookie::random);
        let is_use = !head.headers.contains_key("x-background");
        let person = self
            .sessions
            .borrow_mut()
            .find(&cookie, is_use, Instant::now())
            .cloned();
        let person = person.or_else(|| self.anonymous.clone());
        let mut call = Call {
            head,
            host,
            peer,
            cookie,
            person,
        };
        let reply = timeout(REQUEST_TIME_MAX, Box::pin(self.route(&mut call, body))).await;
        let late = "The request took too long. A change may have been made all the same.";
        let response = match reply.unwrap_or_else(|_| Err(Problem::unavailable(late))) {
            Ok(Reply::File(response)) => return response,
            Ok(Reply::Page(status, view)) => self.page(status, *view, &call),
            Ok(Reply::Redirect { url, notice }) => {
                let mut notices = self.notices.borrow_mut();
                notices.truncate(NOTICES_MAX - 1);
                if let Some(notice) = notice {
                    notices.push_front((call.cookie, notice));
                }
                response::redirect(base, &url)
            }
            Err(problem) => {
                if let (Some(person), Some(missing)) = (&call.person, &problem.missing) {
                    self.broker.record_denial(person.at(peer), missing);
                }
                self.page(problem.status, failure(&problem), &call)
            }
        };
        if sent == Some(call.cookie) {
            return response;
        }
        let is_https = self.settings.is_https(self.has_tls);
        let cookie = call.cookie.header(&call.host, base, is_https);
        response::with_header(response, header::SET_COOKIE, &cookie)
    }

    async fn route(&self, call: &mut Call, body: Incoming) -> Result<Reply, Problem> {
        let route = Route::find(call.head.uri.path());
        let route = route.ok_or_else(|| Problem::not_found("The console has no such page."))?;
        let is_post = match call.head.method {
            Method::GET if route.has_get() => false,
            Method::POST if route.has_post() => true,
            _ => {
                let message = format!("This page does not answer {}.", call.head.method);
                return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, message));
            }
        };
        if is_post {
            self.check_origin(call)?;
        }
        match route.target {
            Target::Asset(asset) => Ok(Reply::File(response::asset(asset))),
            Target::Login => self.log_in(call, body).await,
            Target::Logout => self.log_out(call, body).await,
            Target::Page(page) => match self.admit(call, route, body).await? {
                Some(visit) => Box::pin(pages::show(page, &visit, &self.searches)).await,
                None => Ok(entrance::ask_for_login(call)),
            },
            Target::Change(change) => match self.admit(call, route, body).await? {
                Some(visit) => {
                    let Self {
                        searches, receipts, ..
                    } = self;
                    Box::pin(changes::handle(change, &visit, searches, receipts, is_post)).await
                }
                None => Ok(entrance::ask_for_login(call)),
            },
        }
    }

    fn check_origin(&self, call: &Call) -> Result<(), Problem> {
        let public_url = self.settings.public_url.as_ref();
        if origin::is_own_origin(&call.head.headers, &call.host, self.has_tls, public_url) {
            return Ok(());
        }
        let advice = match public_url {
            Some(url) => format!("Open it as {url}"),
            None => "Behind a proxy, set console.public.url.".to_owned(),
        };
        let message = format!("The form does not come from a page of this console. {advice}");
        Err(Problem::denied(message))
    }

    /// Checks the login and the rule of the route. `None` if the visitor must log in.
    async fn admit(
        &self,
        call: &Call,
        route: &'static Route,
        body: Incoming,
    ) -> Result<Option<Visit<'_>>, Problem> {
        let Some(person) = call.person.clone() else {
            return Ok(None);
        };
        let params = self.params(call, body, FORM_BYTES_MAX).await?;
        let settings = &self.settings;
        let broker = &*self.broker;
        let admin = match person.admin(settings, broker).await {
            Err(problem) if problem.status == StatusCode::UNAUTHORIZED => {
                self.sessions.borrow_mut().end(&call.cookie);
                return Ok(None);
            }
            admin => admin?,
        };
        let visit = Visit {
            settings,
            broker,
            person,
            admin,
            peer: call.peer,
            path: route.path,
            params,
        };
        visit.check(route, &visit.params)?;
        Ok(Some(visit))
    }

    /// The query of a GET, or the body of a POST with a valid form token.
    async fn params(
        &self,
        call: &Call,
        body: Incoming,
        bytes_max: usize,
    ) -> Result<Params, Problem> {
        if call.head.method != Method::POST {
            return Params::parse(call.head.uri.query().unwrap_or("").as_bytes());
        }
        let body = Limited::new(body, bytes_max).collect().await.map_err(|_| {
            let message = format!("The form is incomplete, or larger than {bytes_max} bytes.");
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, message)
        })?;
        let params = Params::parse(&body.to_bytes())?;
        if !self.form_key.accepts(&call.cookie, params.text("csrf")) {
            let advice = match self.settings.public_url {
                Some(_) => " If this repeats, the proxy needs sticky sessions.",
                None => "",
            };
            let message = format!("The form has expired. Load its page again.{advice}");
            return Err(Problem::denied(message));
        }
        Ok(params.with("csrf", ""))
    }

    /// Without a quorum, every page of a person with a login says so first.
    fn page(&self, status: StatusCode, mut view: View, call: &Call) -> Response {
        if call.person.is_some() && self.broker.lacks_quorum() {
            view.mark_stale(self.settings.node_id);
        }
        response::page(status, self.settings.base_path(), &self.frame(call), &view)
    }

    fn frame(&self, call: &Call) -> Frame {
        let form_token = self.form_key.token(&call.cookie);
        let path = call.head.uri.path();
        let Some(person) = &call.person else {
            return Frame {
                form_token,
                ..Frame::default()
            };
        };
        let sections = MENU.into_iter();
        let sections = sections.filter(|it| it.1 != "/bucket" || self.settings.has_bucket);
        let sections = sections.filter(|it| it.1 != "/mirrors" || self.broker.has_mirrors());
        let menu = sections.map(|(name, url, starts)| {
            Link::new(name, url)
                .current_if(path == url || starts.iter().any(|it| path.starts_with(it)))
        });
        let mut notices = self.notices.borrow_mut();
        let notice = notices
            .iter()
            .position(|(cookie, _)| *cookie == call.cookie);
        Frame {
            menu: menu.collect(),
            principal: person.principal.clone(),
            node_id: self.settings.node_id,
            can_log_out: self.settings.has_login(),
            is_read_only: self.settings.is_read_only,
            form_token,
            notice: notice
                .and_then(|index| notices.remove(index))
                .map(|(_, text)| text),
        }
    }
}

fn failure(problem: &Problem) -> View {
    let mut view = View::narrow(problem.title());
    let link = problem
        .link
        .clone()
        .or_else(|| Some(Link::new("Go to the overview", "/")));
    view.add(Block::Findings(vec![Finding {
        link,
        ..Finding::new(Tone::Bad, &problem.message)
    }]));
    view
}

/// A browser sends no cookie with a link from another site. A new cookie would end the person's
/// login, so this page only repeats the link. Other sites also cannot start a search.
fn from_other_site(base: &str, head: &Parts) -> Response {
    let mut view = View::narrow("Open the console");
    let url = entrance::own_url(&head.uri.to_string());
    let finding = Finding::new(Tone::Neutral, "You have followed a link from another site.");
    view.add(Block::Findings(vec![finding.link("Continue", url)]));
    response::page(StatusCode::FORBIDDEN, base, &Frame::default(), &view)
}
