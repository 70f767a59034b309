//! Reads an expression: one walk over the engine's syntax tree.
//!
//! ```text
//!   source ──parse──> tree ──Reader──┬──> references   (dependencies of the step, names of the input)
//!                                    ├──> problems     (unknown names, filters, arguments)
//!                                    └──> tree, rebuilt ──> Program
//! ```
//!
//! The rebuilt tree gives what the written one gives, with these differences:
//!
//! * a static path such as `steps.a.output.items[0].id` is one variable, so that only this part of
//!   the run is read, and `default` helps wherever the path ends;
//! * members of computed values, slices and comparisons by order are filters and tests of this
//!   crate ([`super::members`], [`super::order`]), and in the condition of an approval so are all comparisons
//!   ([`super::numeric`]);
//! * values that may hold far more than was paid for are weighed ([`super::guard`]).

mod references;

use std::sync::LazyLock;

use minijinja::Error;
use minijinja::machinery::ast::{self, BinOpKind, CallArg, CompareOpKind, Expr, UnaryOpKind};
use minijinja::machinery::parse_expr;
use minijinja::value::Value;

use super::engine::{self, Program};
use super::names::{self, FUNCTIONS, Known, Reference};
use super::path::Root;
use super::tree::{call, constant, filter, is_operation, negative, node, weighed};
use super::{arithmetic, guard, members, numeric, order, tree};
use crate::limits;
use references::base;

/// What an expression consists of.
pub(super) struct Syntax {
    /// What it refers to; the variable [`slot`]`(n)` of the program is the `n`th of these.
    pub(super) references: Vec<Reference>,
    /// It refers to `steps` by something that is known only when it runs.
    pub(super) dynamic: bool,
    /// `None` when the expression is nothing but the path of its one reference.
    pub(super) program: Option<Program>,
}

/// Why an expression is refused.
pub(super) enum Refused {
    /// It is not an expression.
    Syntax(Error),
    /// It names what does not exist.
    Problems(Vec<String>),
}

/// Reads `source`.
pub(super) fn read(source: &str, known: &dyn Known) -> Result<Syntax, Refused> {
    if brackets(source) > BRACKETS {
        let problem = format!("more than {BRACKETS} brackets, one inside the other: split it");
        return Err(Refused::Problems(vec![problem]));
    }
    let tree = parse(source).map_err(Refused::Syntax)?;
    let mut reader = Reader {
        here: known,
        references: Vec::new(),
        dynamic: false,
        dashed: false,
        depth: 0,
        problems: Vec::new(),
    };
    let rebuilt = reader.value(&tree);
    if !reader.problems.is_empty() {
        return Err(Refused::Problems(reader.problems));
    }
    let is_path = matches!(rebuilt, Expr::Var(_)) && !reader.dynamic;
    let plain = is_path
        && reader
            .references
            .first()
            .is_some_and(|reference| !matches!(reference.path.root, Root::Run | Root::Step(_)));
    let engine = match known.is_numeric() {
        true => &numeric::ENGINE,
        false => &engine::ENGINE,
    };
    Ok(Syntax {
        references: reader.references,
        dynamic: reader.dynamic,
        program: (!plain).then(|| Program::compile(&rebuilt, engine)),
    })
}

/// How deep the brackets of `source` are nested, those in strings included.
fn brackets(source: &str) -> usize {
    let (mut open, mut most) = (0_usize, 0);
    for byte in source.bytes() {
        match byte {
            b'(' | b'[' | b'{' => open += 1,
            b')' | b']' | b'}' => open = open.saturating_sub(1),
            _ => {}
        }
        most = most.max(open);
    }
    most
}

/// The syntax tree. Where the engine's lexer fails right behind a string (`'a' ?`, `'''`), its parser
/// takes the expression to end there; inside brackets it then misses the closing one.
fn parse(source: &str) -> Result<Expr<'_>, Error> {
    if source.contains(['\'', '"']) {
        parse_expr(&format!("({source})"))?;
    }
    parse_expr(source)
}

/// Name of the variable that holds the value of a reference.
pub(super) fn slot(position: usize) -> Option<&'static str> {
    // Each reference takes three bytes at least, and an operator stands between two.
    static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
        let most = limits::EXPRESSION_BYTES / 4 + 1;
        (0..most).map(|position| format!("__{position}")).collect()
    });
    NAMES.get(position).map(String::as_str)
}

/// Deepest nesting of brackets: the engine's parser needs up to 17 KiB of stack for each in a debug
/// build.
const BRACKETS: usize = 32;

/// Deepest nesting of an expression. `1 + 1 + 1` counts as well: its tree is as deep as it is long.
const NESTED: usize = 50;

struct Reader<'a> {
    /// What is known at the place of the expression.
    here: &'a dyn Known,
    references: Vec<Reference>,
    dynamic: bool,
    /// A `-` and a name follow what is read, as in `steps.my-id`.
    dashed: bool,
    /// How deep the value that is read is nested.
    depth: usize,
    problems: Vec<String>,
}

impl Reader<'_> {
    fn value(&mut self, tree: &Expr<'_>) -> Expr<'static> {
        if self.depth == NESTED {
            let problem = format!("more than {NESTED} operations, one inside the other: split it");
            if self.problems.last() != Some(&problem) {
                self.problems.push(problem);
            }
            return constant(Value::UNDEFINED);
        }
        self.depth += 1;
        let value = self.rebuild(tree);
        self.depth -= 1;
        value
    }

    fn rebuild(&mut self, tree: &Expr<'_>) -> Expr<'static> {
        match tree {
            Expr::Const(constant) => tree::constant(constant.value.clone()),
            Expr::Var(_) | Expr::GetAttr(_) | Expr::GetItem(_) => self.members(tree),
            Expr::Slice(slice) => {
                let bounds = [&slice.start, &slice.stop, &slice.step];
                let value = self.operand(&slice.expr);
                let bounds = bounds.map(|bound| match bound {
                    Some(bound) => self.part(bound),
                    None => constant(Value::from(())),
                });
                filter(members::SLICE, value, bounds)
            }
            Expr::UnaryOp(unary) => {
                let expr = self.value(&unary.expr);
                let op = match unary.op {
                    UnaryOpKind::Neg if self.here.is_numeric() => {
                        return negative(numeric::with_numbers(weighed(expr)));
                    }
                    UnaryOpKind::Neg => return negative(expr),
                    UnaryOpKind::Not => UnaryOpKind::Not,
                };
                Expr::UnaryOp(node(ast::UnaryOp { op, expr }))
            }
            Expr::BinOp(binary) => self.operator(binary),
            Expr::Compare(chain) => self.chain(chain),
            Expr::IfExpr(choice) => Expr::IfExpr(node(ast::IfExpr {
                test_expr: self.value(&choice.test_expr),
                true_expr: self.value(&choice.true_expr),
                false_expr: choice.false_expr.as_ref().map(|other| self.value(other)),
            })),
            Expr::Filter(filter) => self.filter(filter),
            Expr::Test(test) => self.test(test),
            Expr::Call(call) => self.call(call),
            Expr::List(list) => Expr::List(node(ast::List {
                items: self.parts(&list.items),
            })),
            Expr::Tuple(tuple) => Expr::Tuple(node(ast::Tuple {
                items: self.parts(&tuple.items),
            })),
            Expr::Map(map) => Expr::Map(node(ast::Map {
                keys: self.parts(&map.keys),
                values: self.parts(&map.values),
            })),
        }
    }

    /// A value that becomes a part of another one, weighed.
    fn part(&mut self, tree: &Expr<'_>) -> Expr<'static> {
        let value = self.value(tree);
        match value {
            Expr::Const(_) | Expr::Test(_) => value,
            _ => filter(guard::FILTER, value, []),
        }
    }

    fn parts(&mut self, trees: &[Expr<'_>]) -> Vec<Expr<'static>> {
        trees.iter().map(|tree| self.part(tree)).collect()
    }

    /// A value that something is done with, weighed where it may hold more than was paid for.
    fn operand(&mut self, tree: &Expr<'_>) -> Expr<'static> {
        weighed(self.value(tree))
    }

    fn operator(&mut self, binary: &ast::BinOp<'_>) -> Expr<'static> {
        use BinOpKind::{Add, Gt, Gte, Lt, Lte, Mul, ScAnd, ScOr, Sub};
        let op = binary.op;
        self.dashed = matches!(op, Sub) && matches!(base(&binary.right), Expr::Var(_));
        let left = self.value(&binary.left);
        self.dashed = false;
        let right = self.value(&binary.right);
        let (left, right) = match op {
            // What is true or false is known without a look inside.
            ScAnd | ScOr => (left, right),
            // One item more costs what it weighs; so only the whole is weighed.
            Add if is_operation(&left, Add) => (left, weighed(right)),
            Mul if is_operation(&left, Mul) => (left, weighed(right)),
            _ => (weighed(left), weighed(right)),
        };
        let is_numeric = self.here.is_numeric();
        let (left, right) = match is_numeric && numeric::is_arithmetic(op) {
            true => (
                numeric::with_numbers(weighed(left)),
                numeric::with_numbers(right),
            ),
            false => arithmetic::watched(op, left, right),
        };
        let test = match op {
            Lt => order::LESS,
            Lte => order::LESS_OR_EQUAL,
            Gt => order::GREATER,
            Gte => order::GREATER_OR_EQUAL,
            _ if is_numeric && let Some(test) = numeric::test_for(op) => test,
            _ => return Expr::BinOp(node(ast::BinOp { op, left, right })),
        };
        Expr::Test(node(ast::Test {
            name: test,
            expr: left,
            args: vec![CallArg::Pos(right)],
        }))
    }

    /// `a < b <= c`: the values with the name of a test between each two.
    fn chain(&mut self, chain: &ast::Compare<'_>) -> Expr<'static> {
        let mut arguments = vec![CallArg::Pos(self.operand(&chain.expr))];
        for next in &chain.ops {
            let test = match next.op {
                CompareOpKind::Eq => "eq",
                CompareOpKind::Ne => "ne",
                CompareOpKind::Lt => order::LESS,
                CompareOpKind::Lte => order::LESS_OR_EQUAL,
                CompareOpKind::Gt => order::GREATER,
                CompareOpKind::Gte => order::GREATER_OR_EQUAL,
                CompareOpKind::In => "in",
                CompareOpKind::NotIn => order::NOT_IN,
            };
            arguments.push(CallArg::Pos(constant(Value::from(test))));
            arguments.push(CallArg::Pos(self.operand(&next.expr)));
        }
        call(order::CHAIN, arguments)
    }

    fn filter(&mut self, written: &ast::Filter<'_>) -> Expr<'static> {
        let value = match &written.expr {
            Some(value) => self.operand(value),
            None => constant(Value::UNDEFINED),
        };
        let value = match self.here.is_numeric() && numeric::calculates(written.name) {
            true => numeric::with_numbers(value),
            false => value,
        };
        self.problems
            .extend(names::naming_problem(written.name, &written.args));
        let args = self.arguments(&written.args);
        let Some(name) = self.known("filter", written.name, names::FILTERS) else {
            return value;
        };
        Expr::Filter(node(ast::Filter {
            name,
            expr: Some(value),
            args,
        }))
    }

    fn test(&mut self, written: &ast::Test<'_>) -> Expr<'static> {
        let expr = self.operand(&written.expr);
        let args = self.arguments(&written.args);
        let Some(name) = self.known("test", written.name, names::TESTS) else {
            return expr;
        };
        Expr::Test(node(ast::Test { name, expr, args }))
    }

    fn call(&mut self, written: &ast::Call<'_>) -> Expr<'static> {
        let name = match &written.expr {
            Expr::Var(name) => FUNCTIONS.iter().find(|known| **known == name.id),
            _ => None,
        };
        let Some(name) = name else {
            let called = match &written.expr {
                Expr::GetAttr(method) => {
                    self.value(&method.expr);
                    format!("no method named {}", method.name)
                }
                other => {
                    self.value(other);
                    "this value cannot be called".to_owned()
                }
            };
            if self.problems.is_empty() {
                let hint = "use a filter, as in input.list | length";
                self.problems.push(format!("{called}: {hint}"));
            }
            return constant(Value::UNDEFINED);
        };
        // What is given by name becomes one more object, so that the names may be any.
        let mut named = ast::Map {
            keys: Vec::new(),
            values: Vec::new(),
        };
        let mut arguments = Vec::new();
        for argument in &written.args {
            match argument {
                CallArg::Pos(value) => arguments.push(CallArg::Pos(self.part(value))),
                CallArg::Kwarg(key, value) => {
                    named.keys.push(constant(Value::from(*key)));
                    named.values.push(self.part(value));
                }
                CallArg::PosSplat(_) | CallArg::KwargSplat(_) => self.refuse_spread(),
            }
        }
        if !named.keys.is_empty() {
            arguments.push(CallArg::Pos(Expr::Map(node(named))));
        }
        tree::call(name, arguments)
    }

    fn arguments(&mut self, written: &[CallArg<'_>]) -> Vec<CallArg<'static>> {
        let mut arguments = Vec::with_capacity(written.len());
        for argument in written {
            match argument {
                CallArg::Pos(value) => arguments.push(CallArg::Pos(self.part(value))),
                CallArg::Kwarg(name, value) => {
                    if *name == "attribute" {
                        self.problems.extend(names::path_problem(value));
                    }
                    let value = self.part(value);
                    if let Some(name) = self.known("argument", name, names::ARGUMENTS) {
                        arguments.push(CallArg::Kwarg(name, value));
                    }
                }
                CallArg::PosSplat(_) | CallArg::KwargSplat(_) => self.refuse_spread(),
            }
        }
        arguments
    }

    fn refuse_spread(&mut self) {
        let problem = "arguments cannot be spread with * or **: write them one by one";
        self.problems.push(problem.to_owned());
    }

    /// The listed name that was written; one that is not listed is a problem.
    fn known(
        &mut self,
        kind: &str,
        name: &str,
        known: &'static [&'static str],
    ) -> Option<&'static str> {
        let found = known.iter().find(|known| **known == name).copied();
        if found.is_none() {
            self.problems.push(names::unknown(kind, name, known));
        }
        found
    }
}
