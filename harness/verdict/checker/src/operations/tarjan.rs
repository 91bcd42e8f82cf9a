//! Strongly connected components by Tarjan's algorithm: linear time, no recursion.

use super::graph::{EdgeCursor, EdgeKinds, Graph};

/// The `order` of a node that the search has not reached.
const UNVISITED: u32 = 0;
/// The `order` of a node whose component is complete.
const COMPLETE: u32 = u32::MAX;

/// Restricts a search to the nodes of one part.
pub(super) struct Component<'a> {
    /// By node: the number of its part.
    pub(super) parts: &'a [u32],
    pub(super) part: u32,
}

/// What a recursive search would keep on the stack: a node, and the edges that it has left.
struct Frame {
    node: u32,
    cursor: EdgeCursor,
}

/// Memory that is reused between searches.
pub(super) struct Tarjan {
    /// By node: the order of its discovery, from 1.
    order: Vec<u32>,
    /// By node: the lowest `order` that it reaches among the nodes on `path`.
    low: Vec<u32>,
    frames: Vec<Frame>,
    /// The visited nodes whose components are not complete.
    path: Vec<u32>,
    discovered: u32,
}

impl Tarjan {
    pub(super) fn new(nodes: u32) -> Tarjan {
        let nodes = nodes as usize;
        Tarjan {
            order: vec![UNVISITED; nodes],
            low: vec![0; nodes],
            frames: Vec::new(),
            path: Vec::new(),
            discovered: 0,
        }
    }

    /// Passes every component of more than one node that can be reached from `roots` to `found`.
    pub(super) fn components(
        &mut self,
        graph: &Graph,
        kinds: EdgeKinds,
        roots: impl Iterator<Item = u32>,
        within: Option<&Component>,
        mut found: impl FnMut(&[u32]),
    ) {
        for root in roots {
            if self.order[root as usize] == UNVISITED {
                self.search(graph, kinds, root, within, &mut found);
            }
        }
    }

    /// Resets these nodes for another search.
    pub(super) fn forget(&mut self, nodes: &[u32]) {
        for node in nodes {
            self.order[*node as usize] = UNVISITED;
        }
        self.discovered = 0;
    }

    fn enter(&mut self, node: u32) {
        self.discovered += 1;
        self.order[node as usize] = self.discovered;
        self.low[node as usize] = self.discovered;
        self.path.push(node);
        self.frames.push(Frame { node, cursor: EdgeCursor::default() });
    }

    fn search(
        &mut self,
        graph: &Graph,
        kinds: EdgeKinds,
        root: u32,
        within: Option<&Component>,
        found: &mut impl FnMut(&[u32]),
    ) {
        self.enter(root);
        while let Some(frame) = self.frames.last_mut() {
            let node = frame.node;
            let Some((before, _)) = graph.next_predecessor(node, kinds, &mut frame.cursor) else {
                self.leave(node, found);
                continue;
            };
            if within.is_some_and(|within| within.parts[before as usize] != within.part) {
                continue;
            }
            match self.order[before as usize] {
                UNVISITED => self.enter(before),
                COMPLETE => {}
                order => {
                    let low = &mut self.low[node as usize];
                    *low = (*low).min(order);
                }
            }
        }
    }

    fn leave(&mut self, node: u32, found: &mut impl FnMut(&[u32])) {
        self.frames.pop();
        let low = self.low[node as usize];
        if let Some(parent) = self.frames.last() {
            let parent = &mut self.low[parent.node as usize];
            *parent = (*parent).min(low);
        }
        if low != self.order[node as usize] {
            return;
        }
        let begin = self.path.iter().rposition(|on_path| *on_path == node);
        let begin = begin.expect("a node is on the path until its component is complete");
        for member in &self.path[begin..] {
            self.order[*member as usize] = COMPLETE;
        }
        if self.path.len() - begin > 1 {
            found(&self.path[begin..]);
        }
        self.path.truncate(begin);
    }
}
