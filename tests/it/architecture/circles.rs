//! Files that import each other in a loop can only be understood together, so circles stay small.
//! Read from the text of the source: the paths that begin with `crate`, `super` or a module's child.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use petgraph::algo::tarjan_scc;
use petgraph::graph::{DiGraph, NodeIndex};

use super::bounds::{in_name, product};

/// How many files of a crate may be in one circle.
const LARGEST: [(&str, usize); 3] = [("actors/src", 12), ("crates/server/src", 12), ("src", 12)];

/// The text of each module, by its path from the root of the crate.
pub(super) type Modules = BTreeMap<Vec<String>, String>;

/// Reads all modules of a crate below `folder` but its tests.
pub(super) fn read(folder: &Path, path: &[String], modules: &mut Modules) {
    for entry in fs::read_dir(folder).expect("the source is there") {
        let file = entry.expect("the source can be read").path();
        let name = file.file_stem().expect("a file has a name");
        let name = name.to_string_lossy().into_owned();
        let is_root = path.is_empty() && ["lib", "main"].contains(&name.as_str());
        let mut inner = path.to_vec();
        inner.extend((!is_root).then(|| name.clone()));
        if name == "tests" {
            continue;
        } else if file.is_dir() {
            read(&file, &inner, modules);
        } else if file.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&file).expect("the source can be read");
            modules.entry(inner).or_default().push_str(&product(&text));
        }
    }
}

/// Adds to `paths` what a tree of imports names, such as `a::{b, c::D}`; returns the text behind it.
fn tree<'c>(mut rest: &'c str, path: &[String], paths: &mut Vec<Vec<String>>) -> &'c str {
    let mut path = path.to_vec();
    loop {
        rest = rest.trim_start();
        if let Some(mut inner) = rest.strip_prefix('{') {
            while !inner.trim_start().starts_with('}') && !inner.trim_start().is_empty() {
                inner = tree(inner, &path, paths).trim_start();
                inner = inner.strip_prefix(',').unwrap_or(inner);
            }
            return inner.trim_start().strip_prefix('}').unwrap_or(inner);
        }
        let end = rest.find(|letter| !in_name(letter)).unwrap_or(rest.len());
        path.push(rest[..end].to_owned());
        // A name behind `as`, or a `*`, leads nowhere.
        let behind = &rest[end..];
        let Some(next) = behind.strip_prefix("::") else {
            paths.push(path);
            let end = behind.find([',', '}', ';']).unwrap_or(behind.len());
            return &behind[end..];
        };
        rest = next;
    }
}

/// The modules that a module takes something from.
pub(super) fn imports(module: &[String], text: &str, modules: &Modules) -> Vec<Vec<String>> {
    let children = modules.keys().filter(|path| {
        path.split_last()
            .is_some_and(|(_, parent)| parent == module)
    });
    let children = children.filter_map(|path| path.last()).map(String::as_str);
    let mut found = Vec::new();
    for first in ["crate", "super"].into_iter().chain(children) {
        for (at, _) in text.match_indices(&format!("{first}::")) {
            let before = text[..at].chars().next_back();
            let is_part = before.is_some_and(|letter| in_name(letter) || letter == ':');
            // The visibility of an item imports nothing.
            if is_part || text[..at].ends_with("pub(in ") {
                continue;
            }
            let mut paths = Vec::new();
            tree(&text[at..], &[], &mut paths);
            for path in paths {
                let (mut from, mut rest) = (module.to_vec(), path.as_slice());
                if first == "crate" {
                    (from, rest) = (Vec::new(), &path[1..]);
                }
                while let Some((_, inner)) = rest.split_first().filter(|(one, _)| *one == "super") {
                    from.pop();
                    rest = inner;
                }
                for name in rest {
                    from.push(name.clone());
                    if !modules.contains_key(&from) {
                        from.pop();
                        break;
                    }
                }
                found.push(from);
            }
        }
    }
    found
}

/// The files of the largest circle.
fn largest_circle(modules: &Modules) -> Vec<String> {
    let mut graph = DiGraph::<&[String], ()>::new();
    let places: BTreeMap<&[String], NodeIndex> = modules
        .keys()
        .map(|path| (path.as_slice(), graph.add_node(path)))
        .collect();
    for (module, text) in modules {
        for import in imports(module, text, modules) {
            if let Some(import) = places.get(import.as_slice()) {
                graph.update_edge(places[module.as_slice()], *import, ());
            }
        }
    }
    let circles = tarjan_scc(&graph).into_iter();
    let largest = circles.max_by_key(Vec::len).unwrap_or_default();
    largest.iter().map(|at| graph[*at].join("::")).collect()
}

#[test]
fn circles_of_files_are_small() {
    for (folder, most) in LARGEST {
        let mut modules = Modules::new();
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        read(&root.join(folder), &[], &mut modules);
        let circle = largest_circle(&modules);
        assert!(
            circle.len() <= most,
            "{} files of {folder} import each other in a circle, the limit is {most}: {circle:?}",
            circle.len()
        );
    }
}

#[test]
fn a_circle_is_found() {
    let text = |path: &[&str], text: &str| {
        let path = path.iter().map(|name| (*name).to_owned()).collect();
        (path, text.to_owned())
    };
    let modules = Modules::from([
        text(&[], "mod a; mod b; mod c;"),
        text(
            &["a"],
            "mod part; use crate::{b::{self, B}, c::C as D}; use part::P;",
        ),
        text(&["a", "part"], "use crate::c::C;"),
        text(&["b"], "fn f() { super::a::g(); }"),
        text(&["c"], "pub(in super::b) fn h() {}"),
    ]);
    let mut circle = largest_circle(&modules);
    circle.sort_unstable();
    assert_eq!(circle, ["a", "b"]);
}
