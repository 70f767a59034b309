//! The allowlists of names that an expression may use: filters, tests, functions, arguments, and the variables with
//! which a path begins (*roots*).

use minijinja::machinery::ast::{CallArg, Expr};

use crate::plan::findings::nearest;

use super::path::{Path, StepRef, Word};

/// Filters that an expression may use: those of the engine, all of them pure.
pub(super) const FILTERS: &[&str] = &[
    "abs",
    "attr",
    "batch",
    "bool",
    "capitalize",
    "chain",
    "count",
    "d",
    "default",
    "dictsort",
    "first",
    "float",
    "format",
    "from_json",
    "groupby",
    "indent",
    "int",
    "items",
    "join",
    "last",
    "length",
    "lines",
    "list",
    "lower",
    "map",
    "max",
    "min",
    "reject",
    "rejectattr",
    "replace",
    "reverse",
    "round",
    "select",
    "selectattr",
    "slice",
    "sort",
    "split",
    "string",
    "sum",
    "title",
    "tojson",
    "trim",
    "unique",
    "upper",
    "zip",
];

/// Tests (`x is ...`) that an expression may use.
pub(super) const TESTS: &[&str] = &[
    "boolean",
    "defined",
    "divisibleby",
    "endingwith",
    "eq",
    "equalto",
    "escaped",
    "even",
    "false",
    "filter",
    "float",
    "ge",
    "greaterthan",
    "gt",
    "in",
    "int",
    "integer",
    "iterable",
    "le",
    "lessthan",
    "lower",
    "lt",
    "mapping",
    "ne",
    "none",
    "number",
    "odd",
    "safe",
    "sameas",
    "sequence",
    "startingwith",
    "string",
    "test",
    "true",
    "undefined",
    "upper",
];

/// Functions that an expression may call.
pub(super) const FUNCTIONS: &[&str] = &["dict", "range"];

/// Named arguments of filters.
pub(super) const ARGUMENTS: &[&str] = &[
    "attribute",
    "base",
    "blank",
    "by",
    "case_sensitive",
    "count",
    "d",
    "default",
    "first",
    "method",
    "precision",
    "reverse",
    "start",
    "width",
];

/// Filters that take the name of another filter or a test, or a path, as their first argument. They
/// cannot be named by a string themselves.
const NAMING: &[&str] = &[
    "groupby",
    "map",
    "reject",
    "rejectattr",
    "select",
    "selectattr",
];

/// Names that an expression may begin with.
const ROOTS: &[&str] = &["input", "run", "signals", "steps"];

/// Longest path of an attribute, in bytes. The engine follows it for every item without charging
/// for its length.
const PATH_BYTES: usize = 100;
/// Largest index as an attribute.
const PATH_INDEX: usize = 99;

/// The names that are in scope for an expression at one location in a plan.
pub(crate) trait Known {
    /// Where the step `id` is.
    fn find(&self, id: &str) -> Option<StepRef>;

    /// `; did you mean "..."?`, when an id is near `wrong`.
    fn nearest(&self, wrong: &str) -> String;

    /// Whether this name is known here.
    fn knows(&self, _: Word) -> bool {
        false
    }

    /// Whether expressions compare here as [the condition of an approval](super::numeric) does.
    fn is_numeric(&self) -> bool {
        false
    }

    /// Why no expression may begin with this name here, not even with one that all steps know.
    fn refusal(&self, _: &str) -> Option<String> {
        None
    }

    /// Whether somebody can answer to this name: a signal, or a step that asks a person.
    ///
    /// # Errors
    /// What is wrong with it.
    fn signal(&self, name: &str) -> Result<(), String> {
        Err(format!("no step waits for a signal named \"{name}\""))
    }
}

/// A path that an expression refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reference {
    /// The path, as far as it is static.
    pub(crate) path: Path,
    /// The step is named by a subscript, and such a reference implies no dependency.
    pub(crate) computed: bool,
}

/// Whether a filter always gives a value that is cheap to use: a number or a boolean.
pub(super) fn is_scalar(filter: &str) -> bool {
    matches!(
        filter,
        "abs" | "bool" | "count" | "float" | "int" | "length" | "round"
    )
}

/// The problem with a name that is not in the list of its kind.
pub(super) fn unknown(kind: &str, name: &str, known: &[&str]) -> String {
    let hint = nearest(name, known.iter().copied());
    if hint.is_empty() {
        return format!("unknown {kind} \"{name}\" (known are {})", known.join(", "));
    }
    format!("unknown {kind} \"{name}\"{hint}")
}

/// The problem with a free name that is not a root.
pub(super) fn unknown_name(name: &str) -> String {
    if FUNCTIONS.contains(&name) {
        return format!("{name} is a function: call it, as in range(3)");
    }
    if let Some(word) = Word::ALL.into_iter().find(|word| word.as_str() == name) {
        return format!("\"{name}\" is known only {}", word.place());
    }
    let hint = nearest(name, ROOTS.iter().copied());
    format!(
        "unknown name \"{name}\"{hint} (known are input, steps.ID.output, steps.ID.status and run.id; a string needs quotes)"
    )
}

/// What is wrong with the path of an attribute, which must be a short literal.
pub(super) fn path_problem(value: &Expr<'_>) -> Option<String> {
    let short = match value {
        Expr::Const(path) => match path.value.as_str() {
            Some(path) => path.len() <= PATH_BYTES,
            None => path
                .value
                .as_usize()
                .is_some_and(|index| index <= PATH_INDEX),
        },
        _ => false,
    };
    (!short).then(|| {
        format!(
            "an attribute must be a string of at most {PATH_BYTES} bytes in quotes, or a number up to {PATH_INDEX}, as in map(attribute='id')"
        )
    })
}

/// What is wrong with the arguments of a filter that takes the name of a filter, a test or an
/// attribute: these must be literals, because the engine does work for them that it does not charge.
pub(super) fn naming_problem(filter: &str, arguments: &[CallArg<'_>]) -> Option<String> {
    let (attribute, kind, known) = match filter {
        "map" => (false, "filter", FILTERS),
        "select" | "reject" => (false, "test", TESTS),
        "selectattr" | "rejectattr" => (true, "test", TESTS),
        "groupby" => {
            return match arguments.first() {
                Some(CallArg::Pos(path)) => path_problem(path),
                _ => None,
            };
        }
        _ => return None,
    };
    let mut positional = arguments.iter().map_while(|argument| match argument {
        CallArg::Pos(value) => Some(value),
        CallArg::Kwarg(..) | CallArg::PosSplat(_) | CallArg::KwargSplat(_) => None,
    });
    if attribute && let Some(problem) = positional.next().and_then(path_problem) {
        return Some(problem);
    }
    let name = match positional.next()? {
        Expr::Const(name) => name.value.as_str().map(str::to_owned),
        _ => None,
    };
    let Some(name) = name else {
        let example = if kind == "filter" { "upper" } else { "odd" };
        return Some(format!(
            "{filter}() takes the name of a {kind} in quotes, as in {filter}('{example}')"
        ));
    };
    let allowed = known.contains(&name.as_str()) && !NAMING.contains(&name.as_str());
    (!allowed).then(|| {
        let hint = nearest(&name, known.iter().copied());
        format!("{filter}() cannot use the {kind} \"{name}\"{hint}")
    })
}
