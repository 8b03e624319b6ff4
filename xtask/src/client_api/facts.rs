//! Turns rustdoc's JSON into lines. A change that breaks a user's program loses a line, and an
//! addition loses none.
//!
//! A program may match all variants of an enum, and write all fields of a struct. So a type without
//! `#[non_exhaustive]` gets a line `has only`, which a new variant or field makes false.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::syntax::{Syntax, definition, list, text, variant};

/// Traits that the compiler implements, and that are not promised.
const UNPROMISED: [&str; 6] = [
    "Freeze",
    "RefUnwindSafe",
    "StructuralPartialEq",
    "Unpin",
    "UnsafeUnpin",
    "UnwindSafe",
];

/// Prefixes of the items with which users fill `Security`. No signature of the client names them.
const ALSO_EXPOSED: [&str; 2] = ["security::tls::TlsSettings", "connection::oauth::"];

/// A function with a bound takes each type that implements the trait, so an exposed trait exposes
/// these types. This trait does not: the broker's stored records have it, and no client takes them.
const EXPOSES_NO_TYPES: &str = "protocol::Wire";

/// The public paths of each item, by its definition.
type Exports<'a> = BTreeMap<Vec<&'a str>, Vec<String>>;

/// The facts about the first crate, and about the items of the other crates that it exposes.
pub(super) fn of(crates: &[Value]) -> BTreeSet<String> {
    let mut exports = Exports::new();
    let mut items = BTreeMap::new();
    let mut pending = Vec::new();
    for (position, krate) in crates.iter().enumerate() {
        let root = item(krate, &krate["root"]);
        let name = text(&root["name"]).trim_start_matches("odradek_");
        find_exports(krate, root, name, &mut exports);
        if position == 0 {
            pending.extend(exports.keys().cloned());
        }
        let index = krate["index"].as_object().into_iter().flatten();
        let own = index.filter(|(_, it)| it["crate_id"] == 0 && it["inner"]["module"].is_null());
        items.extend(own.map(|(_, it)| (definition(krate, &it["id"]), (krate, it))));
    }
    for (defined, paths) in &exports {
        let has_prefix = |prefix| paths.iter().any(|path| path.starts_with(prefix));
        if ALSO_EXPOSED.into_iter().any(has_prefix) {
            pending.push(defined.clone());
        }
    }
    let mut lines = BTreeSet::new();
    let mut seen = BTreeSet::new();
    while let Some(defined) = pending.pop() {
        if defined.is_empty() || !seen.insert(defined.clone()) {
            continue;
        }
        let paths = exports.remove(&defined);
        let Some(&(krate, it)) = items.get(&defined) else {
            let paths = paths.into_iter().flatten();
            lines.extend(paths.map(|path| format!("{path} from {}", defined[0])));
            continue;
        };
        let syntax = Syntax::new(krate);
        let lines = &mut lines;
        let mut facts = Facts { syntax, lines };
        for path in paths.unwrap_or_else(|| vec![text(&it["name"]).to_owned()]) {
            facts.describe(&path, it);
        }
        pending.extend(facts.syntax.named.take());
        if it["inner"]["trait"].is_object() {
            pending.extend(crates.iter().flat_map(|it| implementors(it, &defined)));
        }
    }
    lines
}

/// The types for which this crate implements a trait. rustdoc omits private ones.
fn implementors<'a>(krate: &'a Value, of_trait: &[&str]) -> Vec<Vec<&'a str>> {
    let types = Syntax::new(krate);
    for (_, it) in krate["index"].as_object().into_iter().flatten() {
        let Some(block) = it["inner"].get("impl") else {
            continue;
        };
        if block["blanket_impl"].is_null()
            && definition(krate, &block["trait"]["id"]) == of_trait
            && Syntax::new(krate).path(&block["trait"]) != EXPOSES_NO_TYPES
        {
            types.kind(&block["for"]);
        }
    }
    types.named.take()
}

fn item<'a>(krate: &'a Value, id: &Value) -> &'a Value {
    &krate["index"][id.to_string()]
}

fn find_exports<'a>(krate: &'a Value, module: &Value, path: &str, exports: &mut Exports<'a>) {
    for id in list(&module["inner"]["module"]["items"]) {
        let child = item(krate, id);
        // An import has the same two fields as the item that it names.
        let child = child["inner"].get("use").unwrap_or(child);
        let name = text(&child["name"]);
        let target = item(krate, &child["id"]);
        if child["is_glob"] == true {
            find_exports(krate, target, path, exports);
        } else if target["inner"]["module"].is_object() {
            find_exports(krate, target, &format!("{path}::{name}"), exports);
        } else {
            let paths = exports.entry(definition(krate, &child["id"])).or_default();
            paths.push(format!("{path}::{name}"));
        }
    }
}

struct Facts<'a, 'l> {
    syntax: Syntax<'a>,
    lines: &'l mut BTreeSet<String>,
}

impl<'a> Facts<'a, '_> {
    fn add(&mut self, path: &str, fact: &str) {
        self.lines.insert(format!("{path} {}", fact.trim_end()));
    }

    fn items(&self, ids: &Value) -> Vec<&'a Value> {
        let ids = list(ids).iter().filter(|id| !id.is_null());
        ids.map(|id| item(self.syntax.krate, id)).collect()
    }

    fn describe(&mut self, path: &str, item: &Value) {
        let (kind, it) = variant(&item["inner"]);
        let generics = self.syntax.generics(it);
        let fact = match kind {
            "function" => self.syntax.function(it),
            "struct_field" => self.syntax.kind(it),
            "variant" if it["kind"] == "plain" => "unit variant".to_owned(),
            _ if it["type"].is_null() => {
                format!("{kind}{generics}{}", self.syntax.bounds(&it["bounds"]))
            }
            _ => format!("{kind}{generics} {}", self.syntax.kind(&it["type"])),
        };
        self.add(path, &fact);
        if it["header"]["is_const"] == true {
            self.add(path, "is const");
        }
        let is_open = list(&item["attrs"]).iter().any(|it| it == "non_exhaustive");
        match kind {
            "enum" => self.members(path, "::", &it["variants"], is_open),
            "struct" | "variant" if it["kind"] != "plain" => {
                let (_, shape) = variant(&it["kind"]);
                let fields = shape.get("fields").unwrap_or(shape);
                let has_private =
                    shape["has_stripped_fields"] == true || list(fields).contains(&Value::Null);
                self.members(path, ".", fields, is_open || has_private);
            }
            "trait" => {
                self.members(path, "::", &it["items"], true);
                let mut required = self.items(&it["items"]);
                required.retain(|it| it["inner"]["function"]["has_body"] != true);
                self.add(path, &format!("requires only {}", names(&required)));
            }
            _ => {}
        }
        for block in self.items(&it["impls"]) {
            self.implementation(path, &item["id"], &block["inner"]["impl"]);
        }
    }

    /// `is_open` says whether a new member would break nobody.
    fn members(&mut self, path: &str, separator: &str, ids: &Value, is_open: bool) {
        let members = self.items(ids);
        for member in &members {
            self.describe(
                &format!("{path}{separator}{}", text(&member["name"])),
                member,
            );
        }
        if !is_open {
            self.add(path, &format!("has only {}", names(&members)));
        }
    }

    fn implementation(&mut self, path: &str, owner: &Value, block: &Value) {
        if block["trait"].is_null() {
            return self.members(path, "::", &block["items"], true);
        }
        // An implementation exposes only its associated types: a user needs the others to use it.
        let syntax = Syntax::new(self.syntax.krate);
        let name = syntax.path(&block["trait"]);
        let is_promised = block["blanket_impl"].is_null() && !UNPROMISED.contains(&name.as_str());
        if !is_promised || block["is_negative"] == true {
            return;
        }
        if block["for"]["resolved_path"]["id"] == *owner {
            self.add(path, &format!("impl {name}"));
        } else {
            self.add(
                path,
                &format!("impl {name} for {}", syntax.kind(&block["for"])),
            );
        }
        for member in self.items(&block["items"]) {
            if member["inner"]["assoc_type"].is_object() {
                self.describe(
                    &format!("{path} impl {name}::{}", text(&member["name"])),
                    member,
                );
            }
        }
    }
}

fn names(items: &[&Value]) -> String {
    let mut names: Vec<_> = items.iter().map(|it| text(&it["name"])).collect();
    names.sort_unstable();
    names.join(", ")
}
