//! The geometry of a run's drawing: nested boxes with relative positions, and the flat `Drawing` with absolute
//! positions that the API returns.

use serde::{Serialize, Serializer};

use crate::ids::{Address, Seq, ToolName};
use crate::layout::ROW;
use crate::run::StepStatus;
use crate::run::view::summary::StepCounts;

/// The height of the strip at the top of a frame that has its label.
const LABEL: u32 = ROW / 2;

/// A box, or a frame around other boxes. Until it is in a [`Drawing`], its position is relative to the frame around it.
#[derive(Debug, Default, Serialize)]
pub(super) struct Shape {
    pub(super) id: String,
    pub(super) label: String,
    pub(super) kind: &'static str,
    pub(super) tool_name: Option<ToolName>,
    pub(super) column: u32,
    /// The distance from the top. Like all heights here, it counts half rows.
    #[serde(rename = "row", serialize_with = "as_rows")]
    pub(super) top: u32,
    pub(super) columns: u32,
    #[serde(rename = "rows", serialize_with = "as_rows")]
    pub(super) height: u32,
    pub(super) depth: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) parent: Option<String>,
    pub(super) frame: bool,
    pub(super) status: StepStatus,
    pub(super) counts: StepCounts,
    /// The steps of the run that the box stands for.
    pub(super) steps: Vec<Address>,
    /// The address to ask for in order to get a drawing of the inside of this box.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) under: Option<String>,
    /// The ids of the boxes in this frame, or of the boxes that this shared box replaces.
    #[serde(skip)]
    pub(super) members: Vec<String>,
    #[serde(skip)]
    pub(super) inside: Siblings,
}

impl Shape {
    /// Turns this shape into a frame around the shapes `inside`.
    pub(super) fn around(self, inside: Siblings) -> Self {
        let (columns, height) = inside.size();
        let members = inside.shapes.iter().map(|shape| shape.id.clone()).collect();
        Self {
            frame: true,
            columns,
            height: height + LABEL,
            members,
            inside,
            ..self
        }
    }
}

/// The positioned boxes of one frame or of the top level. An edge is a pair of indexes into `shapes`.
#[derive(Debug, Default)]
pub(super) struct Siblings {
    pub(super) shapes: Vec<Shape>,
    pub(super) edges: Vec<(usize, usize)>,
}

impl Siblings {
    /// Columns of boxes, aligned at the top, with edges from all boxes of one column to those of the next.
    pub(super) fn chain(columns: impl IntoIterator<Item = Vec<Shape>>) -> Self {
        let (mut chain, mut previous_column) = (Self::default(), 0..0);
        for (shapes, column) in columns
            .into_iter()
            .filter(|shapes| !shapes.is_empty())
            .zip(0..)
        {
            for (shape, row) in shapes.into_iter().zip(0..) {
                chain.edges.extend(
                    previous_column
                        .clone()
                        .map(|from| (from, chain.shapes.len())),
                );
                chain.shapes.push(Shape {
                    column,
                    top: row * ROW,
                    ..shape
                });
            }
            previous_column = previous_column.end..chain.shapes.len();
        }
        chain
    }

    /// The width in columns and the height that the boxes take up together.
    fn size(&self) -> (u32, u32) {
        self.shapes.iter().fold((0, 0), |(columns, height), shape| {
            (
                columns.max(shape.column + shape.columns),
                height.max(shape.top + shape.height),
            )
        })
    }
}

/// The graph of a run or plan as users get it.
#[derive(Debug, Default, Serialize)]
pub struct Drawing {
    seq: Seq,
    columns: u32,
    #[serde(rename = "rows", serialize_with = "as_rows")]
    height: u32,
    nodes: Vec<Shape>,
    edges: Vec<Edge>,
    groups: Vec<Members>,
}

#[derive(Debug, Serialize)]
struct Edge {
    from: String,
    to: String,
}

#[derive(Debug, Serialize)]
struct Members {
    id: String,
    kind: &'static str,
    members: Vec<String>,
}

impl Drawing {
    pub(super) fn new(seq: Seq, siblings: Siblings) -> Self {
        let (columns, height) = siblings.size();
        let mut drawing = Self {
            seq,
            columns,
            height,
            ..Self::default()
        };
        drawing.add(siblings, None);
        drawing
    }

    /// Flattens nested boxes into `nodes`, each frame before its contents, and makes their positions absolute. `parent`
    /// is the index in `nodes` of the frame around them.
    fn add(&mut self, Siblings { shapes, edges }: Siblings, parent: Option<usize>) {
        let id = |index: usize| shapes[index].id.clone();
        self.edges.extend(edges.into_iter().map(|(from, to)| Edge {
            from: id(from),
            to: id(to),
        }));
        for mut shape in shapes {
            if let Some(parent) = parent.map(|parent| &self.nodes[parent]) {
                shape.column += parent.column;
                shape.top += parent.top + LABEL;
                shape.depth = parent.depth + 1;
                shape.parent = Some(parent.id.clone());
            }
            let (members, inside) = (
                std::mem::take(&mut shape.members),
                std::mem::take(&mut shape.inside),
            );
            if !members.is_empty() {
                self.groups.push(Members {
                    id: shape.id.clone(),
                    kind: shape.kind,
                    members,
                });
            }
            self.nodes.push(shape);
            self.add(inside, Some(self.nodes.len() - 1));
        }
    }
}

/// Writes a number of half rows as rows, with a fraction only where one is needed.
fn as_rows<S: Serializer>(height: &u32, serializer: S) -> Result<S::Ok, S::Error> {
    match height % ROW {
        0 => serializer.serialize_u32(height / ROW),
        _ => serializer.serialize_f64(f64::from(*height) / f64::from(ROW)),
    }
}
