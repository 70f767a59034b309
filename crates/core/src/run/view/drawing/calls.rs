//! Draws the calls that a workflow's function made directly, with parallel ones in the same column.
//!
//! The run does not record which call depends on which. So a call is drawn after those that had ended when it was made.
//! If a function awaits `a`, then `b` and `c` together, and then `d`, the columns are `a`, `b` above `c`, and `d`.

use std::collections::BTreeSet;

use super::{CALLS, Painter, Shape, Siblings};
use crate::ids::{Seq, StepIndex};
use crate::layout::ROW;
use crate::run::state::workflows::Stage;

/// Stands for the end of a call that is still open. It is later than every event.
const OPEN: Seq = Seq(u64::MAX);

/// A call with the numbers of the events that added and ended it.
#[derive(Clone, Copy)]
struct Span {
    step: StepIndex,
    added: Seq,
    ended: Seq,
}

impl Painter<'_> {
    /// The boxes of the workflow's direct calls; `None` in the run of a plan. Early columns share one box, and so do
    /// the calls of a tall column.
    pub(super) fn own_calls(&self) -> Option<Siblings> {
        self.run.workflow_name()?;
        let workflow = self.plan.root.steps.first()?.id.as_str();
        let spans = self
            .run
            .own_calls()
            .into_iter()
            .filter_map(|step| self.span(step));
        let columns = columns(spans);
        let (early, late) = columns.split_at(columns.len().saturating_sub(CALLS));
        // `boxes` has the columns; each column has its boxes, and each box the calls that it stands for.
        let early = early.concat();
        let mut boxes: Vec<Vec<&[Span]>> = Vec::new();
        if !early.is_empty() {
            boxes.push(vec![early.as_slice()]);
        }
        for calls in late {
            let per_box = if calls.len() > CALLS { calls.len() } else { 1 };
            boxes.push(calls.chunks(per_box).collect());
        }
        let shapes = boxes
            .iter()
            .map(|column| Vec::from_iter(column.iter().map(|calls| self.box_of(workflow, calls))));
        // Take only the positions from `chain`. Its edges would join all boxes of neighboring columns, also where a
        // call was still running when the next one was made.
        let mut shapes = Siblings::chain(shapes).shapes;
        let edges = edges(&shapes, &boxes.concat());
        keep_rows(&mut shapes, &edges);
        Some(Siblings { shapes, edges })
    }

    fn span(&self, step: StepIndex) -> Option<Span> {
        let call = self.run.call_state(step)?;
        let ended = match call.stage {
            Stage::Ended => call.ended,
            // A call that was withdrawn or reset has no end, so its last change counts as one.
            Stage::Dormant => call.changed,
            Stage::Open | Stage::Asking | Stage::Blocked | Stage::Ready => OPEN,
        };
        Some(Span {
            step,
            added: call.added,
            ended,
        })
    }

    fn box_of(&self, workflow: &str, calls: &[Span]) -> Shape {
        if let [only] = calls {
            return self.call(only.step);
        }
        let steps = Vec::from_iter(calls.iter().map(|call| call.step));
        let first = steps.first().map_or(0, |step| step.0);
        Shape {
            label: format!("{} calls", steps.len()),
            under: Some(workflow.to_owned()),
            ..self.shape(format!("{workflow}.{first}.*"), "calls", &steps)
        }
    }
}

/// Puts each call into the first column to the right of all calls that ended before it was made. The calls must come in
/// the order in which they were made.
fn columns(calls: impl Iterator<Item = Span>) -> Vec<Vec<Span>> {
    let mut columns: Vec<Vec<Span>> = Vec::new();
    // `open` has the end and the column of each earlier call that had not ended when the previous call was made,
    // ordered by end. `next` only grows, since a call that ended before one call also ended before all later ones.
    let mut open: BTreeSet<(Seq, usize)> = BTreeSet::new();
    let mut next: usize = 0;
    for call in calls {
        while let Some(&(ended, column)) = open.first()
            && ended <= call.added
        {
            next = next.max(column + 1);
            open.pop_first();
        }
        columns.resize_with(next + 1, Vec::new);
        columns[next].push(call);
        open.insert((call.ended, next));
    }
    columns
}

/// Moves each box down to the row of its topmost predecessor, so that a branch stays in its row.
fn keep_rows(shapes: &mut [Shape], edges: &[(usize, usize)]) {
    for index in 1..shapes.len() {
        let sources = edges.iter().filter(|(_, to)| *to == index);
        let wanted = sources
            .map(|(from, _)| shapes[*from].top)
            .min()
            .unwrap_or(0);
        // The boxes are ordered by column and then from the top. A box must stay below the previous one of its column.
        let above = &shapes[index - 1];
        let free = if above.column == shapes[index].column {
            above.top + ROW
        } else {
            0
        };
        shapes[index].top = wanted.max(free);
    }
}

/// The edges from each box to the boxes that follow it, in the nearest column that has any. A box follows another if
/// one of its calls was made after a call of the other had ended. `calls` has the calls of each shape.
fn edges(shapes: &[Shape], calls: &[&[Span]]) -> Vec<(usize, usize)> {
    let added = Vec::from_iter(
        calls
            .iter()
            .map(|calls| calls.last().map(|call| call.added)),
    );
    let mut edges = Vec::new();
    for (from, before) in calls.iter().enumerate() {
        let ended = before.iter().map(|call| call.ended).min();
        let later = (from + 1..shapes.len()).filter(|to| ended <= added[*to]);
        let nearest = later.clone().next().map(|to| shapes[to].column);
        edges.extend(
            later
                .filter(|to| Some(shapes[*to].column) == nearest)
                .map(|to| (from, to)),
        );
    }
    edges
}
