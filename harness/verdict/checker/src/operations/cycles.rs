//! Finds cycles of dependencies, and names each after the weakest order that it needs.
//!
//! Strongly connected components are computed six times, from the fewest kinds of edges to the
//! most, and only among the operations that are in a cycle of all edges, so that a history without
//! cycles is traversed once. A component is reported under a kind only if it contains no cycle of a
//! kind that implies it: every cycle in it then needs each kind of edge in the name.

use super::Options;
use super::graph::{EdgeCursor, EdgeKinds, Graph, PROCESS, REALTIME, WRITE_READ, WRITE_WRITE};
use super::ids::OperationId;
use super::tarjan::{Component, Tarjan};
use model::finding::{Edge, Kind};
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, VecDeque};

pub(super) struct Cycle {
    /// Each operation, with the edge that leads to the next one; the last edge leads to the first
    /// operation.
    pub(super) steps: Vec<(OperationId, Edge)>,
    /// The number of operations in its component.
    pub(super) component: u64,
    /// The search reached its limit, so there may be a shorter cycle.
    pub(super) unfinished: bool,
}

#[derive(Default)]
pub(super) struct Cycles {
    pub(super) count: u64,
    pub(super) kept: Vec<Cycle>,
}

/// One of the six searches: a kind of cycle, and the edges that it may use.
struct Level {
    kind: Kind,
    edges: EdgeKinds,
    /// Bits of the earlier levels whose cycles imply one of this kind.
    implied_by: u8,
}

const fn level(kind: Kind, edges: EdgeKinds, implied_by: u8) -> Level {
    Level { kind, edges, implied_by }
}

const ALL: EdgeKinds = WRITE_WRITE.with(WRITE_READ).with(PROCESS).with(REALTIME);

// The bits of the levels, by their index in `LEVELS`.
const G0: u8 = 1;
const G0_PROCESS: u8 = 1 << 1;
const G0_REALTIME: u8 = 1 << 2;
const G1C: u8 = 1 << 3;
const G1C_PROCESS: u8 = 1 << 4;

const LEVELS: [Level; 6] = [
    level(Kind::G0, WRITE_WRITE, 0),
    level(Kind::G0Process, WRITE_WRITE.with(PROCESS), G0),
    level(Kind::G0Realtime, WRITE_WRITE.with(PROCESS).with(REALTIME), G0 | G0_PROCESS),
    level(Kind::G1c, WRITE_WRITE.with(WRITE_READ), G0),
    level(Kind::G1cProcess, WRITE_WRITE.with(WRITE_READ).with(PROCESS), G0 | G0_PROCESS | G1C),
    level(Kind::G1cRealtime, ALL, G0 | G0_PROCESS | G0_REALTIME | G1C | G1C_PROCESS),
];

const NO_PART: u32 = u32::MAX;

/// Those of the edges that the options count as dependencies.
fn enabled(edges: EdgeKinds, options: &Options) -> EdgeKinds {
    if options.ww_deps { edges } else { edges.without(WRITE_WRITE) }
}

pub(super) fn cycles(graph: &Graph, options: &Options) -> BTreeMap<Kind, Cycles> {
    let mut tarjan = Tarjan::new(graph.nodes());
    let mut components: Vec<Vec<u32>> = Vec::new();
    let operations = 0..graph.operations;
    tarjan.components(graph, enabled(ALL, options).reduced(), operations, None, |nodes| {
        components.push(nodes.to_vec())
    });
    let mut classifier = Classifier {
        graph,
        options,
        parts: vec![NO_PART; if components.is_empty() { 0 } else { graph.nodes() as usize }],
        marks: FxHashMap::default(),
        tarjan,
        found: BTreeMap::new(),
    };
    for (part, nodes) in components.iter_mut().enumerate() {
        nodes.sort_unstable();
        classifier.classify(part as u32, nodes);
    }
    classifier.found
}

/// Finds the kinds of cycles within each *part*: a strongly connected component by all edges.
struct Classifier<'a> {
    graph: &'a Graph<'a>,
    options: &'a Options,
    /// By node: the number of its part, while that part is searched.
    parts: Vec<u32>,
    /// By node: the bits of the levels at which it is in a cycle.
    marks: FxHashMap<u32, u8>,
    tarjan: Tarjan,
    found: BTreeMap<Kind, Cycles>,
}

impl Classifier<'_> {
    fn classify(&mut self, part: u32, nodes: &[u32]) {
        for node in nodes {
            self.parts[*node as usize] = part;
        }
        self.marks.clear();
        for (bit, level) in LEVELS.iter().enumerate() {
            let edges = enabled(level.edges, self.options);
            // Process order and real time alone form no cycle.
            if !edges.has(WRITE_WRITE) && !edges.has(WRITE_READ) {
                continue;
            }
            self.tarjan.forget(nodes);
            let mut components = Vec::new();
            let within = Component { parts: &self.parts, part };
            let roots = nodes.iter().copied().filter(|node| self.graph.is_operation(*node));
            self.tarjan.components(self.graph, edges.reduced(), roots, Some(&within), |nodes| {
                components.push(nodes.to_vec());
            });
            for component in &mut components {
                component.sort_unstable();
                self.add_component(bit, level, edges, component);
            }
        }
        // Reset, so that these nodes do not count as part of the next component.
        for node in nodes {
            self.parts[*node as usize] = NO_PART;
        }
    }

    /// Records a component of one level, unless it contains a cycle that implies this level.
    fn add_component(&mut self, bit: usize, level: &Level, edges: EdgeKinds, nodes: &[u32]) {
        let marked = |node: &u32| self.marks.get(node).copied().unwrap_or(0);
        let implied = nodes.iter().any(|node| marked(node) & level.implied_by != 0);
        for node in nodes {
            *self.marks.entry(*node).or_default() |= 1 << bit;
        }
        if implied {
            return;
        }
        let found = self.found.entry(level.kind).or_default();
        found.count += 1;
        if found.kept.len() >= self.options.findings_max {
            return;
        }
        let search = Search { graph: self.graph, edges, nodes };
        let (steps, unfinished) = search.short_cycle(self.options.cycle_steps_max);
        let steps = steps.into_iter().map(|(node, edge)| (OperationId(node), edge)).collect();
        let operations = nodes.iter().filter(|node| self.graph.is_operation(**node)).count();
        found.kept.push(Cycle { steps, component: operations as u64, unfinished });
    }
}

/// A search within one component, whose `nodes` are sorted.
struct Search<'a> {
    graph: &'a Graph<'a>,
    edges: EdgeKinds,
    nodes: &'a [u32],
}

/// The node from which each node was reached, and the edge.
type Parents = FxHashMap<u32, (u32, Edge)>;

/// The search has used up its steps.
struct LimitReached;

impl Search<'_> {
    fn has(&self, node: u32) -> bool {
        self.nodes.binary_search(&node).is_ok()
    }

    /// The shortest cycle, as far as the limit allows; otherwise any cycle. Also returns whether
    /// the search reached the limit.
    fn short_cycle(&self, steps_max: u64) -> (Vec<(u32, Edge)>, bool) {
        let mut steps_left = steps_max;
        let mut best: Option<Vec<(u32, Edge)>> = None;
        let mut unfinished = false;
        for start in self.nodes.iter().filter(|node| self.graph.is_operation(**node)) {
            let best_length = best.as_ref().map_or(u32::MAX, |best| best.len() as u32);
            // No node is its own predecessor, so no cycle is shorter than this.
            if best_length == 2 {
                break;
            }
            match self.shortest_through(*start, best_length, &mut steps_left) {
                Ok(Some(cycle)) => best = Some(cycle),
                Ok(None) => {}
                Err(LimitReached) => {
                    unfinished = true;
                    break;
                }
            }
        }
        (best.unwrap_or_else(|| self.any_cycle()), unfinished)
    }

    /// The shortest cycle through `start` with fewer operations than `length_limit`. This is a 0-1
    /// breadth-first search: an operation adds 1 to the length of a path, and a barrier adds 0.
    fn shortest_through(
        &self,
        start: u32,
        length_limit: u32,
        steps_left: &mut u64,
    ) -> Result<Option<Vec<(u32, Edge)>>, LimitReached> {
        let mut parents = Parents::default();
        let mut queue = VecDeque::from([(start, 0u32)]);
        let mut lengths: FxHashMap<u32, u32> = FxHashMap::default();
        while let Some((node, length)) = queue.pop_front() {
            if lengths.get(&node).is_some_and(|known| *known < length) {
                continue;
            }
            let mut cursor = EdgeCursor::default();
            while let Some((before, edge)) =
                self.graph.next_predecessor(node, self.edges, &mut cursor)
            {
                *steps_left = steps_left.checked_sub(1).ok_or(LimitReached)?;
                if !self.has(before) {
                    continue;
                }
                let cost = length + u32::from(self.graph.is_operation(before));
                if before == start {
                    if cost >= length_limit {
                        return Ok(None);
                    }
                    return Ok(Some(self.unroll(&parents, start, node, edge)));
                }
                if cost >= length_limit || lengths.get(&before).is_some_and(|known| *known <= cost)
                {
                    continue;
                }
                lengths.insert(before, cost);
                parents.insert(before, (node, edge));
                if cost == length {
                    queue.push_front((before, cost));
                } else {
                    queue.push_back((before, cost));
                }
            }
        }
        Ok(None)
    }

    /// Converts the search path, which runs backward in time, to a cycle that runs forward.
    fn unroll(&self, parents: &Parents, start: u32, last: u32, edge: Edge) -> Vec<(u32, Edge)> {
        let mut steps = vec![(start, edge)];
        let mut node = last;
        while node != start {
            let (after, edge) = parents[&node];
            if self.graph.is_operation(node) {
                steps.push((node, edge));
            }
            node = after;
        }
        steps
    }

    /// Follows edges within the component until a node repeats.
    fn any_cycle(&self) -> Vec<(u32, Edge)> {
        let mut seen: FxHashMap<u32, usize> = FxHashMap::default();
        let mut path: Vec<(u32, Edge)> = Vec::new();
        let mut node = self.nodes[0];
        loop {
            if let Some(begin) = seen.insert(node, path.len()) {
                path.drain(..begin);
                break;
            }
            let mut cursor = EdgeCursor::default();
            let mut edges =
                std::iter::from_fn(|| self.graph.next_predecessor(node, self.edges, &mut cursor));
            let next = edges.find(|(before, _)| self.has(*before));
            let (before, edge) = next.expect("a node of a component has an edge within it");
            path.push((before, edge));
            node = before;
        }
        // The path runs backward in time: `path[i].0` precedes `path[i - 1].0`.
        path.reverse();
        path.retain(|(node, _)| self.graph.is_operation(*node));
        path
    }
}
