//! The modules of every crate, and which of them use which.
//!
//! A module is named by its path without the ending: `broker/src/replica` is the module in
//! `broker/src/replica/mod.rs` or `broker/src/replica.rs`. An arrow goes from one module of a
//! folder to another one of the same folder. If a file of `api` uses a file of `replica`, that is
//! an arrow from `api` to `replica`. A name that a folder's own module re-exports leads to the file
//! that defines it.
//!
//! No arrow leads to an item that a folder's own module defines: all its files share such items.

use std::collections::{BTreeMap, BTreeSet};

use super::{File, source::is_test_file, syntax::Syntax};

/// The maximum number of re-exports between a name and its definition.
const RE_EXPORTS_MAX: u32 = 8;

/// The modules of all crates, without test modules.
pub(super) struct Modules<'f> {
    by_name: BTreeMap<&'f str, (&'f File, &'f Syntax)>,
}

/// One module uses another one of the same folder.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Arrow<'f> {
    pub(super) folder: &'f str,
    pub(super) from: &'f str,
    pub(super) to: &'f str,
    /// `file:line` of the path that is used.
    pub(super) place: String,
}

impl<'f> Modules<'f> {
    pub(super) fn new(files: &'f [(&'f File, Syntax)]) -> Self {
        let mut by_name: BTreeMap<&str, _> = files
            .iter()
            .filter(|(file, _)| !is_test_file(file))
            .filter_map(|(file, syntax)| Some((module_name(&file.path)?, (*file, syntax))))
            .collect();
        let for_tests: BTreeSet<String> = by_name
            .iter()
            .flat_map(|(name, (_, syntax))| {
                let names = syntax.test_modules.iter();
                names.map(move |module| format!("{name}/{module}"))
            })
            .collect();
        by_name.retain(|name, _| !with_parents(name).any(|name| for_tests.contains(name)));
        Self { by_name }
    }

    /// The modules directly in a folder.
    pub(super) fn in_folder(&self, folder: &str) -> impl Iterator<Item = &'f str> {
        let names = self.by_name.keys();
        names
            .filter(move |name| parent(name) == Some(folder))
            .map(|name| last(name))
    }

    /// All arrows, each as often as it is used.
    pub(super) fn arrows(&self) -> Vec<Arrow<'f>> {
        let mut arrows = Vec::new();
        for (name, (file, syntax)) in &self.by_name {
            for path in &syntax.paths {
                let Some(used) = self.definition(name, &path.segments, RE_EXPORTS_MAX) else {
                    continue;
                };
                if let Some((folder, from, to)) = between(name, used) {
                    let place = format!("{}:{}", file.path, path.line);
                    arrows.push(Arrow {
                        folder,
                        from,
                        to,
                        place,
                    });
                }
            }
        }
        arrows
    }

    /// Resolves a path that the module `user` contains to the module that defines it. `None` for
    /// other crates.
    fn definition(&self, user: &str, path: &[String], re_exports_max: u32) -> Option<&'f str> {
        let (first, rest) = path.split_first()?;
        let mut module = match first.as_str() {
            "crate" => with_parents(user).last()?,
            "self" => user,
            "super" => parent(user)?,
            child => self.child(user, child)?,
        };
        for (at, segment) in rest.iter().enumerate() {
            if segment == "super" {
                module = parent(module)?;
            } else if let Some(child) = self.child(module, segment) {
                module = child;
            } else {
                let (_, syntax) = self.by_name.get(module)?;
                let is_same = |name: &Option<String>| name.as_ref() == Some(segment);
                let Some(used) = syntax.paths.iter().find(|path| is_same(&path.name)) else {
                    break;
                };
                let mut path = used.segments.clone();
                path.extend_from_slice(&rest[at + 1..]);
                return self.definition(module, &path, re_exports_max.checked_sub(1)?);
            }
        }
        self.by_name.get_key_value(module).map(|(name, _)| *name)
    }

    fn child(&self, module: &str, name: &str) -> Option<&'f str> {
        let child = format!("{module}/{name}");
        self.by_name.get_key_value(&*child).map(|(name, _)| *name)
    }
}

/// `None` for files outside of a crate's `src`, and for programs that have a library beside them.
fn module_name(path: &str) -> Option<&str> {
    let name = path.strip_suffix(".rs")?;
    let is_in_crate = name.contains("/src/") && !name.ends_with("/src/main");
    let folder = ["/mod", "/lib"]
        .iter()
        .find_map(|own| name.strip_suffix(own));
    is_in_crate.then(|| folder.unwrap_or(name))
}

fn parent(module: &str) -> Option<&str> {
    let (folder, _) = module.rsplit_once('/')?;
    (!module.ends_with("/src")).then_some(folder)
}

fn last(module: &str) -> &str {
    module.rsplit('/').next().unwrap_or(module)
}

/// The module, its parent, and so on to the root of its crate.
fn with_parents(module: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(module), |module| parent(module))
}

/// The folder that two modules have in common, and which of its modules they belong to.
fn between<'f>(from: &'f str, to: &'f str) -> Option<(&'f str, &'f str, &'f str)> {
    let folder = with_parents(from).find(|folder| {
        let inside = to.strip_prefix(folder);
        inside.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    })?;
    let child = |module: &'f str| {
        let inside = module.strip_prefix(folder)?.strip_prefix('/')?;
        inside.split('/').next()
    };
    Some((folder, child(from)?, child(to)?))
}
