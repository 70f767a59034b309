//! The part of the expression reader (`Reader`) that turns a variable and its members, such as `steps.a.output`, into a
//! static reference to the run's data.

use minijinja::machinery::ast::{self, Expr};
use minijinja::value::Value;

use super::{Reader, slot};
use crate::expr::members;
use crate::expr::names::{self, Reference};
use crate::expr::path::{Path, Root, Segment, StepName, Word};
use crate::expr::tree::{constant, filter, node};
use crate::ids::StepId;

/// What follows a value: `.a`, `['a']`, `[0]`, `[x]`.
enum Member<'t, 's> {
    /// Written out; as a subscript or behind a dot.
    Static(Segment, bool),
    Computed(&'t Expr<'s>),
}

impl Reader<'_> {
    /// A name or a value with the members that follow it.
    pub(super) fn members(&mut self, tree: &Expr<'_>) -> Expr<'static> {
        let (base, members) = unfold(tree);
        let (mut value, used) = match base {
            Expr::Var(name) => self.name(name.id, &members),
            other => (self.operand(other), 0),
        };
        for member in members.iter().skip(used) {
            let key = match member {
                Member::Static(Segment::Key(key), _) => constant(Value::from(&**key)),
                Member::Static(Segment::Index(index), _) => constant(Value::from(*index)),
                Member::Computed(key) => self.part(key),
            };
            value = filter(members::MEMBER, value, [key]);
        }
        value
    }

    /// The variable of a name, and how many of its members that covers.
    fn name(&mut self, word: &str, members: &[Member<'_, '_>]) -> (Expr<'static>, usize) {
        if let Some(problem) = self.here.refusal(word) {
            return self.wrong(problem);
        }
        let (root, used) = match word {
            "input" => (Root::Input, 0),
            "run" => match members.first() {
                Some(Member::Static(member, _)) => match member_of_run(member) {
                    Ok(root) => (root, 1),
                    Err(problem) => return self.wrong(problem),
                },
                Some(Member::Computed(_)) | None => (Root::Run, 0),
            },
            "steps" => match members.first() {
                Some(Member::Static(Segment::Key(id), subscript)) => {
                    match self.step(id, *subscript, members.get(1)) {
                        Ok(found) => found,
                        Err(problem) => return self.wrong(problem),
                    }
                }
                Some(Member::Static(Segment::Index(index), _)) => {
                    let hint = "steps are named by their id, as in steps.ID.output";
                    return self.wrong(format!("steps[{index}] does not exist: {hint}"));
                }
                Some(Member::Computed(_)) | None => {
                    self.dynamic = true;
                    return (Expr::Var(node(ast::Var { id: "steps" })), 0);
                }
            },
            "signals" => match members {
                [
                    Member::Static(Segment::Key(name), _),
                    Member::Static(Segment::Key(url), _),
                    ..,
                ] if &**url == "url" => match self.here.signal(name) {
                    Ok(()) => (Root::SignalUrl(name.clone()), 2),
                    Err(problem) => return self.wrong(problem),
                },
                _ => {
                    let problem = "a signal has a url and nothing else, as in signals.NAME.url";
                    return self.wrong(problem.to_owned());
                }
            },
            _ => {
                let mut words = Word::ALL.into_iter().filter(|known| known.as_str() == word);
                match words.find(|word| self.here.knows(*word)) {
                    Some(word) => (Root::Word(word), 0),
                    None => return self.wrong(names::unknown_name(word)),
                }
            }
        };
        let mut segments = Vec::new();
        if root.is_document() {
            let further = members.iter().skip(used).map_while(|member| match member {
                Member::Static(segment, _) => Some(segment.clone()),
                Member::Computed(_) => None,
            });
            segments.extend(further);
        }
        let used = used + segments.len();
        let subscript = matches!(members.first(), Some(Member::Static(_, true)));
        let reference = Reference {
            computed: root.step().is_some() && subscript,
            path: Path {
                root,
                segments: segments.into(),
            },
        };
        (self.variable(reference), used)
    }

    /// The root that `steps.ID` and the member behind it name.
    fn step(
        &self,
        id: &str,
        subscript: bool,
        next: Option<&Member<'_, '_>>,
    ) -> Result<(Root, usize), String> {
        let Some(at) = self.here.find(id) else {
            let hint = if self.dashed && !subscript {
                " (an id with a dash is written steps['my-id'])".to_owned()
            } else {
                self.here.nearest(id)
            };
            return Err(format!("unknown step \"{id}\"{hint}"));
        };
        let id = StepId::new(id);
        let step = StepName { at, id };
        let member = match next {
            Some(Member::Static(member, _)) => member,
            Some(Member::Computed(_)) | None => return Ok((Root::Step(step), 1)),
        };
        let root = match member {
            Segment::Key(key) if &**key == "output" => Root::Output(step),
            Segment::Key(key) if &**key == "status" => Root::Status(step),
            Segment::Key(key) if &**key == "input" => Root::StepInput(step),
            Segment::Key(key) if &**key == "error" => Root::StepError(step),
            other => {
                return Err(format!(
                    "\"{step}{other}\" does not exist: a step has output, status, input and error"
                ));
            }
        };
        Ok((root, 2))
    }

    fn variable(&mut self, reference: Reference) -> Expr<'static> {
        let known = self.references.iter().position(|known| *known == reference);
        let position = known.unwrap_or_else(|| {
            self.references.push(reference);
            self.references.len() - 1
        });
        match slot(position) {
            Some(id) => Expr::Var(node(ast::Var { id })),
            None => self.wrong("too many names in one expression".to_owned()).0,
        }
    }

    /// Notes a problem; the expression is not going to run.
    fn wrong(&mut self, problem: String) -> (Expr<'static>, usize) {
        self.problems.push(problem);
        (constant(Value::UNDEFINED), 0)
    }
}

/// The value that members follow, and these in the order of the text.
fn unfold<'t, 's>(tree: &'t Expr<'s>) -> (&'t Expr<'s>, Vec<Member<'t, 's>>) {
    let mut members = Vec::new();
    let mut at = tree;
    loop {
        at = match at {
            Expr::GetAttr(member) => {
                members.push(Member::Static(Segment::Key(member.name.into()), false));
                &member.expr
            }
            Expr::GetItem(member) => {
                members.push(subscript(&member.subscript_expr));
                &member.expr
            }
            base => {
                members.reverse();
                return (base, members);
            }
        };
    }
}

fn subscript<'t, 's>(key: &'t Expr<'s>) -> Member<'t, 's> {
    let segment = match key {
        Expr::Const(key) if key.value.is_integer() => key.value.as_usize().map(Segment::Index),
        Expr::Const(key) => key.value.as_str().map(|key| Segment::Key(key.into())),
        _ => None,
    };
    segment.map_or(Member::Computed(key), |segment| {
        Member::Static(segment, true)
    })
}

/// The value that the members of `tree` follow.
pub(super) fn base<'t, 's>(tree: &'t Expr<'s>) -> &'t Expr<'s> {
    unfold(tree).0
}

/// What `run.MEMBER` names.
fn member_of_run(member: &Segment) -> Result<Root, String> {
    match member {
        Segment::Key(key) if &**key == "id" => Ok(Root::RunId),
        Segment::Key(key) if &**key == "scheduled_at" => Ok(Root::ScheduledAt),
        Segment::Key(key) if &**key == "labels" => Ok(Root::Labels),
        Segment::Key(key) if &**key == "tenant" => Ok(Root::Tenant),
        other => Err(format!(
            "\"run{other}\" does not exist: known are run.id, run.scheduled_at, run.labels, run.tenant"
        )),
    }
}
