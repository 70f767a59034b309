//! Files that import each other in a loop can only be understood together, so circles stay small.
//! Read from the text of the source: the paths that begin with `crate`, `super` or a module's child.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use petgraph::algo::tarjan_scc;
use petgraph::graph::{DiGraph, NodeIndex};

use super::bounds::{in_name, product};
use super::run_machine::{modules_of, sample};
use super::{limit_of, sources};

/// How many files of a crate may be in one circle.
const MOST_FILES: usize = 12;
/// The crates without that limit. Their files take names from the root of the crate, which puts most into one circle.
const TANGLED_FILES: &[(&str, usize)] = &[
    ("crates/api-types/src", usize::MAX),
    ("crates/client/src", usize::MAX),
    ("crates/core/src", usize::MAX),
    ("crates/store/src", usize::MAX),
];
/// The crates whose top-level modules form a circle, and the size of the largest. These numbers may only fall.
const TANGLED_FOLDERS: &[(&str, usize)] = &[
    ("cluster/src", 6),
    ("crates/api-types/src", 2),
    ("crates/core/src", 25),
    ("crates/router/src", 2),
    ("crates/server/src", 2),
    ("crates/store/src", 7),
];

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

/// The largest circle among the modules, each of which counts as the `part` of the crate that it is in.
fn largest_circle(modules: &Modules, part: fn(&[String]) -> Option<&[String]>) -> Vec<String> {
    let mut graph = DiGraph::<&[String], ()>::new();
    let mut places = BTreeMap::<&[String], NodeIndex>::new();
    for path in modules.keys().filter_map(|path| part(path)) {
        places.entry(path).or_insert_with(|| graph.add_node(path));
    }
    let place = |path: &[String]| places.get(part(path)?).copied();
    for (module, text) in modules {
        for import in imports(module, text, modules) {
            if let Some((from, to)) = place(module).zip(place(&import)) {
                graph.update_edge(from, to, ());
            }
        }
    }
    let circles = tarjan_scc(&graph).into_iter();
    let largest = circles.max_by_key(Vec::len).unwrap_or_default();
    largest.iter().map(|at| graph[*at].join("::")).collect()
}

fn file(path: &[String]) -> Option<&[String]> {
    Some(path)
}

/// The top-level module. The root of the crate is in none, and neither is its boundary: `codec` and `compat` convert the
/// types of all modules, and released paths lead into them.
fn folder(path: &[String]) -> Option<&[String]> {
    let top = path.get(..1)?;
    (!["codec", "compat"].contains(&top[0].as_str())).then_some(top)
}

/// Each crate whose largest circle is above its limit, as a sentence.
fn tangled(
    part: fn(&[String]) -> Option<&[String]>,
    exceptions: &[(&str, usize)],
    usual: usize,
) -> Vec<String> {
    let finding = |source: &String| {
        let circle = largest_circle(&modules_of(source), part);
        let (size, most) = (circle.len(), limit_of(source, exceptions, usual));
        (size > most).then(|| format!("{source} has a circle of {size}, above {most}: {circle:?}"))
    };
    sources().iter().filter_map(finding).collect()
}

#[test]
fn circles_of_files_are_small() {
    assert_eq!(tangled(file, TANGLED_FILES, MOST_FILES), [""; 0]);
}

#[test]
fn folders_form_no_circle() {
    assert_eq!(tangled(folder, TANGLED_FOLDERS, 1), [""; 0]);
}

#[test]
fn a_circle_of_folders_is_found_although_their_files_form_none() {
    let modules = sample(&[
        ("a::high", "use crate::b::B;"),
        ("a::low", ""),
        ("a", ""),
        ("b", "use crate::a::low::Low;"),
    ]);
    assert_eq!(largest_circle(&modules, file).len(), 1);
    assert_eq!(largest_circle(&modules, folder).len(), 2);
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
    let mut circle = largest_circle(&modules, file);
    circle.sort_unstable();
    assert_eq!(circle, ["a", "b"]);
}
