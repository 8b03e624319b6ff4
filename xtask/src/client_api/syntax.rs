//! Writes the types and signatures of rustdoc's JSON as text, and notes the types that they name.
//!
//! A type is written without its module, so that it can move between private modules.

use std::cell::RefCell;

use serde_json::Value;

/// The name and the content of a variant of one of rustdoc's enums.
pub(super) fn variant(value: &Value) -> (&str, &Value) {
    match value.as_object().and_then(|it| it.iter().next()) {
        Some((name, content)) => (name, content),
        None => (text(value), &Value::Null),
    }
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The path at which an item is defined. Unlike its id, this path is the same in all crates.
pub(super) fn definition<'a>(krate: &'a Value, id: &Value) -> Vec<&'a str> {
    let path = &krate["paths"][id.to_string()]["path"];
    list(path).iter().map(text).collect()
}

/// `items` with a separator, between two texts. Empty if there are no items.
fn enclose([open, separator, close]: [&str; 3], items: impl Iterator<Item = String>) -> String {
    let joined = items.collect::<Vec<_>>().join(separator);
    if joined.is_empty() {
        return joined;
    }
    format!("{open}{joined}{close}")
}

pub(super) struct Syntax<'a> {
    pub(super) krate: &'a Value,
    /// The [`definition`] of each type and trait that was written.
    pub(super) named: RefCell<Vec<Vec<&'a str>>>,
}

impl<'a> Syntax<'a> {
    pub(super) fn new(krate: &'a Value) -> Self {
        let named = RefCell::default();
        Self { krate, named }
    }

    pub(super) fn kind(&self, kind: &Value) -> String {
        let (name, it) = variant(kind);
        match name {
            "resolved_path" => self.path(it),
            "generic" | "primitive" | "lifetime" | "outlives" => text(it).to_owned(),
            "type" | "equality" => self.kind(it),
            "const" => text(&it["expr"]).to_owned(),
            "tuple" => format!("({})", self.kinds(["", ", ", ""], it)),
            "slice" => format!("[{}]", self.kind(it)),
            "array" => format!("[{}; {}]", self.kind(&it["type"]), text(&it["len"])),
            "borrowed_ref" => {
                let mutable = (it["is_mutable"] == true).then_some("mut");
                let words = it["lifetime"].as_str().into_iter().chain(mutable);
                let words = enclose(["", " ", " "], words.map(str::to_owned));
                format!("&{words}{}", self.kind(&it["type"]))
            }
            "impl_trait" | "constraint" => self.kinds(["impl ", " + ", ""], it),
            "trait_bound" if it["modifier"] == "maybe" => format!("?{}", self.path(&it["trait"])),
            "trait_bound" => self.path(&it["trait"]),
            "dyn_trait" => {
                let traits = list(&it["traits"]).iter().map(|it| self.path(&it["trait"]));
                enclose(["dyn ", " + ", ""], traits)
            }
            "qualified_path" => format!("{}::{}", self.kind(&it["self_type"]), text(&it["name"])),
            "function_pointer" => self.function(it),
            "bound_predicate" => self.kind(&it["type"]) + &self.bounds(&it["bounds"]),
            // The rare rest stays JSON, so that no change goes unnoticed.
            _ => kind.to_string(),
        }
    }

    fn kinds(&self, around: [&str; 3], kinds: &Value) -> String {
        enclose(around, list(kinds).iter().map(|it| self.kind(it)))
    }

    pub(super) fn bounds(&self, bounds: &Value) -> String {
        self.kinds([": ", " + ", ""], bounds)
    }

    pub(super) fn path(&self, path: &Value) -> String {
        let defined = definition(self.krate, &path["id"]);
        let name = match defined[..] {
            ["core" | "alloc" | "std", .., name] => name.to_owned(),
            [krate, .., name] => format!("{}::{name}", krate.trim_start_matches("odradek_")),
            _ => text(&path["path"]).to_owned(),
        };
        self.named.borrow_mut().push(defined);
        let (style, it) = variant(&path["args"]);
        if style == "parenthesized" {
            return name + &self.call(list(&it["inputs"]).iter(), &it["output"]);
        }
        let bind = |it: &Value| format!("{} = {}", text(&it["name"]), self.kind(&it["binding"]));
        let arguments = list(&it["args"]).iter().map(|it| self.kind(it));
        let arguments = arguments.chain(list(&it["constraints"]).iter().map(bind));
        name + &enclose(["<", ", ", ">"], arguments)
    }

    fn call<'v>(&self, inputs: impl Iterator<Item = &'v Value>, output: &Value) -> String {
        let inputs = enclose(["", ", ", ""], inputs.map(|it| self.kind(it)));
        match output {
            Value::Null => format!("({inputs})"),
            _ => format!("({inputs}) -> {}", self.kind(output)),
        }
    }

    /// The parameters of an item, and its `where` clauses.
    pub(super) fn generics(&self, item: &Value) -> String {
        let parameters = list(&item["generics"]["params"]).iter();
        let parameters = parameters
            .filter(|it| it["kind"]["type"]["is_synthetic"] != true)
            .map(|it| text(&it["name"]).to_owned() + &self.bounds(&it["kind"]["type"]["bounds"]));
        let clauses = list(&item["generics"]["where_predicates"]).iter();
        enclose(
            ["<", ", ", ">"],
            parameters.chain(clauses.map(|it| self.kind(it))),
        )
    }

    pub(super) fn function(&self, function: &Value) -> String {
        let is_async = function["header"]["is_async"] == true;
        let keyword = if is_async { "async fn" } else { "fn" };
        let inputs = list(&function["sig"]["inputs"]).iter().map(|it| &it[1]);
        let call = self.call(inputs, &function["sig"]["output"]);
        format!("{keyword}{}{call}", self.generics(function))
    }
}
