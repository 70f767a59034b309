//! Places the boxes of a directed graph in columns and rows. It knows nothing of runs.
//!
//! ```text
//!   layers ──> lanes for long edges ──> order in each layer (barycenter) ──> rows (least squares)
//! ```
//!
//! That is the method of Sugiyama, Tagawa and Toda, <https://doi.org/10.1109/TSMC.1981.4308636>. Rows follow from
//! heights and edges alone, so a box that gets wider moves no other box up or down.

use std::collections::HashMap;

use crate::limits;

/// The height of a row. Heights count half rows, so that a box can stand between two others.
pub(crate) const ROW: u32 = 2;
/// Passes over the layers, forward and backward in turns.
const SWEEPS: usize = 6;

/// A box to be placed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Block {
    /// Higher than that of all boxes with an edge to it.
    pub(crate) layer: usize,
    pub(crate) columns: u32,
    pub(crate) height: u32,
}

/// A box, or the room that an edge takes in a layer that it passes.
#[derive(Default)]
struct Vertex {
    height: f64,
    center: f64,
    before: Vec<usize>,
    after: Vec<usize>,
}

#[derive(Default)]
struct Layers {
    vertices: Vec<Vertex>,
    layers: Vec<Vec<usize>>,
}

/// The column and the top of each box, both from 0.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // tops are whole numbers
pub(crate) fn place(blocks: &[Block], edges: &[(usize, usize)]) -> Vec<(u32, u32)> {
    let mut graph = Layers::new(blocks, edges);
    graph.arrange();
    let mut columns = vec![0; graph.layers.len() + 1];
    for (layer, members) in graph.layers.iter().enumerate() {
        let widths = members
            .iter()
            .filter_map(|member| Some(blocks.get(*member)?.columns));
        columns[layer + 1] = columns[layer] + widths.max().unwrap_or(0);
    }
    let boxes = graph.vertices.iter().take(blocks.len());
    let tops = boxes.map(|vertex| vertex.center - vertex.height / 2.0);
    let highest = tops.clone().fold(f64::INFINITY, f64::min);
    let places = blocks.iter().zip(tops);
    places
        .map(|(block, top)| (columns[block.layer], (top - highest) as u32))
        .collect()
}

impl Layers {
    fn new(blocks: &[Block], edges: &[(usize, usize)]) -> Self {
        let mut graph = Self::default();
        for block in blocks {
            graph.add(block.layer, block.height);
        }
        // The edges that leave one box share their lane.
        let mut lanes = HashMap::new();
        for &(from, to) in edges {
            let passed = blocks[from].layer + 1..blocks[to].layer;
            let mut last = from;
            if blocks.len() <= limits::BOXES_WITH_LANES && passed.len() <= limits::LANE_LAYERS {
                for layer in passed {
                    last = *lanes.entry((from, layer)).or_insert_with(|| {
                        let lane = graph.add(layer, ROW);
                        graph.connect(last, lane);
                        lane
                    });
                }
            }
            graph.connect(last, to);
        }
        graph
    }

    fn add(&mut self, layer: usize, height: u32) -> usize {
        let index = self.vertices.len();
        self.vertices.push(Vertex {
            height: height.into(),
            ..Vertex::default()
        });
        self.layers
            .resize(self.layers.len().max(layer + 1), Vec::new());
        self.layers[layer].push(index);
        index
    }

    fn connect(&mut self, from: usize, to: usize) {
        self.vertices[from].after.push(to);
        self.vertices[to].before.push(from);
    }

    fn arrange(&mut self) {
        // The last pass is forward: a chain ends up straight.
        for sweep in 0..=SWEEPS {
            let is_forward = sweep.is_multiple_of(2);
            for position in 0..self.layers.len() {
                let layer = if is_forward {
                    position
                } else {
                    self.layers.len() - 1 - position
                };
                let members = self.layers[layer].iter();
                let mut wanted: Vec<_> = members
                    .map(|&member| (self.barycenter(member, is_forward), member))
                    .collect();
                wanted.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
                self.settle(&wanted);
            }
        }
    }

    fn barycenter(&self, vertex: usize, is_forward: bool) -> f64 {
        let vertex = &self.vertices[vertex];
        let near = if is_forward {
            &vertex.before
        } else {
            &vertex.after
        };
        match near.len() {
            0 => vertex.center,
            count => {
                near.iter()
                    .map(|other| self.vertices[*other].center)
                    .sum::<f64>()
                    / count as f64
            }
        }
    }

    /// Moves the members of a layer as near to these centers as they get without overlap (pool adjacent violators).
    fn settle(&mut self, wanted: &[(f64, usize)]) {
        let mean = |(sum, count): (f64, usize)| sum / count as f64;
        let (mut pools, mut top) = (Vec::new(), 0.0);
        for &(center, member) in wanted {
            let vertex = &mut self.vertices[member];
            vertex.center = top + vertex.height / 2.0;
            top += vertex.height;
            let mut pool = (center - vertex.center, 1);
            while let Some(above) = pools.pop_if(|above| mean(*above) > mean(pool)) {
                pool = (pool.0 + above.0, pool.1 + above.1);
            }
            pools.push(pool);
        }
        let shifts = pools
            .into_iter()
            .flat_map(|pool| std::iter::repeat_n((mean(pool) + 0.25).floor(), pool.1));
        for (&(_, member), shift) in wanted.iter().zip(shifts) {
            self.vertices[member].center += shift;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn tops(layers: &[usize], edges: &[(usize, usize)]) -> Vec<u32> {
        let blocks: Vec<_> = layers
            .iter()
            .map(|&layer| Block {
                layer,
                columns: 1,
                height: ROW,
            })
            .collect();
        place(&blocks, edges)
            .into_iter()
            .map(|(_, top)| top)
            .collect()
    }

    #[test]
    fn centers_forks_and_avoids_crossings() {
        assert_eq!(tops(&[0, 1, 2], &[(0, 1), (1, 2)]), [0, 0, 0]);
        assert_eq!(
            tops(&[0, 1, 1, 2], &[(0, 1), (0, 2), (1, 3), (2, 3)]),
            [1, 0, 2, 1]
        );
        assert_eq!(tops(&[0, 0, 1, 1], &[(0, 3), (1, 2)]), [0, 2, 2, 0]);
        assert_eq!(tops(&[0, 1, 2], &[(0, 1), (1, 2), (0, 2)]), [1, 0, 1]);
    }

    proptest! {
        #[test]
        fn no_boxes_overlap_and_edges_point_right(
            sizes in vec((0..6usize, 1..4u32, 2..9u32), 30),
            mut edges in vec((0..30usize, 0..30usize), 0..90),
        ) {
            let blocks = sizes.into_iter().map(|(layer, columns, height)| Block { layer, columns, height });
            let blocks: Vec<_> = blocks.collect();
            edges.retain(|&(a, b)| blocks[a].layer < blocks[b].layer);
            let places = place(&blocks, &edges);
            let is_left = |a: usize, b: usize| places[a].0 + blocks[a].columns <= places[b].0;
            let is_above = |a: usize, b: usize| places[a].1 + blocks[a].height <= places[b].1;
            prop_assert!(edges.iter().all(|&(a, b)| is_left(a, b)));
            for a in 0..blocks.len() {
                prop_assert!((0..a).all(|b| is_left(a, b) || is_left(b, a) || is_above(a, b) || is_above(b, a)));
            }
        }
    }
}
