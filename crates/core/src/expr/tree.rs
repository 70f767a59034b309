//! Helpers that build nodes of minijinja's syntax tree, with which `syntax.rs` rewrites an expression.

use minijinja::machinery::Span;
use minijinja::machinery::ast::{self, BinOpKind, CallArg, Expr, Spanned, UnaryOpKind};
use minijinja::value::Value;

use super::{guard, names};

/// Wraps a value in the filter that charges fuel for its whole size, if it may be much larger than the engine has
/// charged for.
pub(super) fn weighed(value: Expr<'static>) -> Expr<'static> {
    let light = match &value {
        Expr::BinOp(operation) => !matches!(
            operation.op,
            BinOpKind::Mul | BinOpKind::Add | BinOpKind::ScAnd | BinOpKind::ScOr
        ),
        Expr::Filter(filter) => filter.name == guard::FILTER || names::is_scalar(filter.name),
        Expr::IfExpr(_) | Expr::Call(_) => false,
        _ => true,
    };
    if light {
        return value;
    }
    filter(guard::FILTER, value, [])
}

pub(super) fn is_operation(value: &Expr<'_>, op: BinOpKind) -> bool {
    matches!(value, Expr::BinOp(operation)
        if std::mem::discriminant(&operation.op) == std::mem::discriminant(&op))
}

pub(super) fn node<T>(node: T) -> Spanned<T> {
    Spanned::new(node, Span::default())
}

pub(super) fn negative(expr: Expr<'static>) -> Expr<'static> {
    let op = UnaryOpKind::Neg;
    Expr::UnaryOp(node(ast::UnaryOp { op, expr }))
}

pub(super) fn constant(value: Value) -> Expr<'static> {
    Expr::Const(node(ast::Const { value }))
}

pub(super) fn filter<const N: usize>(
    name: &'static str,
    value: Expr<'static>,
    arguments: [Expr<'static>; N],
) -> Expr<'static> {
    Expr::Filter(node(ast::Filter {
        name,
        expr: Some(value),
        args: arguments.into_iter().map(CallArg::Pos).collect(),
    }))
}

pub(super) fn call(function: &'static str, args: Vec<CallArg<'static>>) -> Expr<'static> {
    let expr = Expr::Var(node(ast::Var { id: function }));
    Expr::Call(node(ast::Call { expr, args }))
}
