//! A page: a heading, and a list of blocks. All pages have the same template, and so one design.

use askama::Template;

use super::{
    Link, Tone,
    chart::Chart,
    form::{Control, Form},
    map::Map,
    record::Records,
    table::{Cell, Table},
};

/// A whole HTML document.
#[derive(Debug, Template)]
#[template(path = "page.html")]
pub(crate) struct Document<'a> {
    /// The path of the public URL. The templates write it before each URL.
    pub(crate) base: &'a str,
    pub(crate) frame: &'a Frame,
    pub(crate) view: &'a View,
}

/// The parts of a document that depend on the visitor and not on the page.
#[derive(Debug, Default)]
pub(crate) struct Frame {
    /// Empty without a login.
    pub(crate) menu: Vec<Link>,
    pub(crate) principal: String,
    pub(crate) node_id: i32,
    pub(crate) can_log_out: bool,
    pub(crate) is_read_only: bool,
    pub(crate) form_token: String,
    /// The result of the visitor's last change.
    pub(crate) notice: Option<String>,
}

/// The result of a handler.
#[derive(Debug, Default)]
pub(crate) struct View {
    pub(crate) title: String,
    pub(crate) parent: Option<Link>,
    pub(crate) actions: Vec<Link>,
    pub(crate) tabs: Vec<Link>,
    /// A form that changes the query of this page.
    pub(crate) filter: Option<Form>,
    pub(crate) blocks: Vec<Block>,
    /// The same page with its slow figures. The script loads it at once.
    pub(crate) figures_url: Option<String>,
    /// Whether the script loads the page again every few seconds.
    pub(crate) is_live: bool,
    pub(crate) is_narrow: bool,
}

#[derive(Debug)]
pub(crate) enum Block {
    /// The answer of the page, in one line.
    Summary(Finding),
    Findings(Vec<Finding>),
    Facts(Vec<(&'static str, Cell)>),
    Table(Table),
    Charts(Vec<Chart>),
    Map(Map),
    Records(Records),
    /// A form that is sent with POST.
    Form(Form),
    Command(String),
    Note(String),
}

/// A statement about the cluster or a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) tone: Tone,
    pub(crate) title: String,
    pub(crate) details: Vec<String>,
    pub(crate) link: Option<Link>,
}

impl View {
    pub(crate) fn new(title: impl Into<String>) -> Self {
        Self {
            title: title.into(),
            ..Self::default()
        }
    }

    pub(crate) fn narrow(title: impl Into<String>) -> Self {
        Self {
            is_narrow: true,
            ..Self::new(title)
        }
    }

    /// Puts the warning about the quorum first, and calls no state good any more.
    pub(crate) fn mark_stale(&mut self, broker: i32) {
        for block in &mut self.blocks {
            match block {
                Block::Facts(facts) => facts.iter_mut().for_each(|it| it.1.mark_stale()),
                Block::Table(table) => table.rows.iter_mut().flatten().for_each(Cell::mark_stale),
                Block::Map(map) => map.is_stale = true,
                _ => {}
            }
        }
        let title = format!("Broker {broker} reaches no metadata quorum");
        let effect = "Leaders, ISRs and the states of brokers are stale, and may be out of date. \
            No leader can be elected, and this console refuses all changes.";
        let advice = "Start a majority of the controllers, or repair the network to them.";
        let warning = Finding::new(Tone::Bad, title).detail(effect).detail(advice);
        self.blocks.insert(0, Block::Findings(vec![warning]));
    }

    pub(crate) fn add(&mut self, block: Block) {
        if !matches!(&block, Block::Findings(findings) if findings.is_empty()) {
            self.blocks.push(block);
        }
    }
}

impl Finding {
    pub(crate) fn new(tone: Tone, title: impl Into<String>) -> Self {
        Self {
            tone,
            title: title.into(),
            details: Vec::new(),
            link: None,
        }
    }

    pub(crate) fn detail(self, detail: impl Into<String>) -> Self {
        self.details([detail.into()])
    }

    pub(crate) fn details(mut self, details: impl IntoIterator<Item = String>) -> Self {
        self.details.extend(details);
        self
    }

    pub(crate) fn link(mut self, text: &str, url: impl Into<String>) -> Self {
        self.link = Some(Link::new(text, url));
        self
    }
}
