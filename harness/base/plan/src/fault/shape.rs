//! The shapes in which a cluster can be partitioned: which nodes still reach each other.
//!
//! Partitions are symmetric, and the same random number gives the same partition. Clients reach
//! every node.

use model::random::Random;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The most nodes that a plan can have: brokers `n1` to `n31`, dedicated controllers `c1` to `c9`.
const BROKERS_MAX: usize = 31;
const NODES_MAX: usize = BROKERS_MAX + 9;

/// How the nodes are partitioned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Two random halves. If the number of nodes is odd, the second one is larger.
    Halves,
    /// Two random halves, and one node that reaches both.
    Bridge,
    /// Every node reaches a majority, and no two nodes the same one.
    MajoritiesRing,
    /// The racks of the plan.
    Racks(Racks),
}

impl Shape {
    pub(crate) const NAMES: [&str; 4] = ["halves", "bridge", "majorities-ring", "racks"];

    /// The value of `shape` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Shape::Halves => "halves",
            Shape::Bridge => "bridge",
            Shape::MajoritiesRing => "majorities-ring",
            Shape::Racks(_) => "racks",
        }
    }

    /// The smallest cluster in which the shape is possible.
    pub fn nodes_min(self) -> usize {
        match self {
            Shape::Halves | Shape::Racks(_) => 2,
            Shape::Bridge => 4,
            Shape::MajoritiesRing => 5,
        }
    }

    /// The number of nodes that count as damaged: all that are not on the largest side. In a ring
    /// there are no sides, and all count.
    pub fn damages(self, nodes: usize) -> usize {
        match self {
            Shape::Halves => nodes / 2,
            Shape::Bridge => nodes.saturating_sub(1) / 2,
            Shape::MajoritiesRing => nodes,
            Shape::Racks(racks) => {
                nodes - racks.lists().iter().map(Vec::len).max().unwrap_or(0).min(nodes)
            }
        }
    }

    /// The damaged nodes, each with the nodes that it cannot reach.
    pub fn cuts(self, nodes: &[String], draw: u64) -> BTreeMap<String, BTreeSet<String>> {
        let mut order = nodes.to_vec();
        Random::for_faults(draw, "shape").shuffle(&mut order);
        let sides: Vec<Vec<String>> = match self {
            Shape::MajoritiesRing => return ring(&order),
            Shape::Halves => {
                let (left, right) = order.split_at(order.len() / 2);
                vec![left.to_vec(), right.to_vec()]
            }
            Shape::Bridge => {
                let (_bridge, others) = order.split_first().expect("a cluster has nodes");
                let (left, right) = others.split_at(others.len() / 2);
                vec![left.to_vec(), right.to_vec()]
            }
            Shape::Racks(racks) => racks.lists(),
        };
        // The largest side does not count as damaged. Of equal ones, `rev` selects the first.
        let largest = (0..sides.len()).rev().max_by_key(|at| sides[*at].len());
        let mut cuts = BTreeMap::new();
        for (at, side) in sides.iter().enumerate().filter(|(at, _)| Some(*at) != largest) {
            let others = sides.iter().enumerate().filter(|(other, _)| *other != at);
            let others: BTreeSet<String> = others.flat_map(|(_, side)| side.clone()).collect();
            cuts.extend(side.iter().map(|node| (node.clone(), others.clone())));
        }
        cuts
    }
}

/// Each node reaches its nearest neighbours on both sides, as many as it needs for a majority
/// including itself.
fn ring(order: &[String]) -> BTreeMap<String, BTreeSet<String>> {
    let count = order.len();
    let reach = (count / 2).div_ceil(2);
    let far = |a: usize, b: usize| {
        let distance = a.abs_diff(b);
        distance.min(count - distance) > reach
    };
    let cut_at = |at: usize| {
        let cut = (0..count).filter(|other| far(at, *other)).map(|other| order[other].clone());
        (order[at].clone(), cut.collect())
    };
    (0..count).map(cut_at).collect()
}

/// The rack of each node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Racks {
    /// Indexed by [`node_index`]; racks are numbered from 1, and 0 means no rack.
    rack_of: [u8; NODES_MAX],
}

impl Racks {
    /// `None` if a name occurs twice, or is not that of a node.
    pub fn new(lists: &[Vec<String>]) -> Option<Racks> {
        let mut rack_of = [0; NODES_MAX];
        for (at, list) in lists.iter().enumerate() {
            for node in list {
                let rack = rack_of.get_mut(node_index(node)?)?;
                if *rack != 0 {
                    return None;
                }
                *rack = u8::try_from(at + 1).ok()?;
            }
        }
        Some(Racks { rack_of })
    }

    /// The nodes of each rack: brokers before controllers, by number.
    pub fn lists(self) -> Vec<Vec<String>> {
        let count = usize::from(self.rack_of.iter().copied().max().unwrap_or(0));
        let mut lists = vec![Vec::new(); count];
        for (at, rack) in self.rack_of.iter().enumerate().filter(|(_, rack)| **rack > 0) {
            let name = match at.checked_sub(BROKERS_MAX) {
                None => format!("n{}", at + 1),
                Some(controller) => format!("c{}", controller + 1),
            };
            lists[usize::from(*rack) - 1].push(name);
        }
        lists
    }
}

impl fmt::Debug for Racks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lists().fmt(f)
    }
}

/// The index of a node in [`Racks`].
fn node_index(node: &str) -> Option<usize> {
    let (prefix, number) = node.split_at_checked(1)?;
    let number = number.parse::<usize>().ok()?.checked_sub(1)?;
    match prefix {
        "n" if number < BROKERS_MAX => Some(number),
        "c" if BROKERS_MAX + number < NODES_MAX => Some(BROKERS_MAX + number),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(count: usize) -> Vec<String> {
        (1..=count).map(|n| format!("n{n}")).collect()
    }

    /// The nodes that a node still reaches, including itself.
    fn reaches(
        node: &String,
        all: &[String],
        cuts: &BTreeMap<String, BTreeSet<String>>,
    ) -> BTreeSet<String> {
        let cut = |a: &String, b: &String| cuts.get(a).is_some_and(|peers| peers.contains(b));
        all.iter().filter(|other| !cut(node, other) && !cut(other, node)).cloned().collect()
    }

    #[test]
    fn in_a_ring_every_node_reaches_a_majority_and_none_reaches_all() {
        for count in 5..12 {
            let all = nodes(count);
            let cuts = Shape::MajoritiesRing.cuts(&all, 7);
            let views: Vec<_> = all.iter().map(|node| reaches(node, &all, &cuts)).collect();
            assert!(views.iter().all(|view| view.len() > count / 2 && view.len() < count));
            let distinct: BTreeSet<_> = views.iter().collect();
            assert_eq!(distinct.len(), count, "no two nodes reach the same majority");
            assert_eq!(cuts.len(), Shape::MajoritiesRing.damages(count));
        }
    }

    #[test]
    fn nodes_reach_only_their_half_and_the_bridge_reaches_both() {
        for (shape, everywhere) in [(Shape::Halves, 0), (Shape::Bridge, 1)] {
            for count in 4..9 {
                let all = nodes(count);
                let cuts = shape.cuts(&all, 3);
                assert_eq!(cuts.len(), shape.damages(count));
                let views: Vec<_> = all.iter().map(|node| reaches(node, &all, &cuts)).collect();
                let whole = views.iter().filter(|view| view.len() == count).count();
                assert_eq!(whole, everywhere);
                let left = cuts.keys().next().unwrap();
                assert_eq!(reaches(left, &all, &cuts).len(), cuts.len() + everywhere);
            }
        }
    }

    #[test]
    fn racks_are_stored_and_printed_as_in_the_plan() {
        let lists = vec![
            vec!["n1".to_string(), "c1".to_string()],
            vec!["n2".to_string(), "n3".to_string(), "n4".to_string()],
        ];
        let racks = Racks::new(&lists).unwrap();
        assert_eq!(racks.lists(), lists);
        let all: Vec<String> = lists.concat();
        let cuts = Shape::Racks(racks).cuts(&all, 1);
        assert_eq!(cuts.len(), 2);
        assert_eq!(cuts["c1"], lists[1].iter().cloned().collect());
        for wrong in [vec![vec!["n1"], vec!["n1"]], vec![vec!["n32"]], vec![vec!["x"], vec![""]]] {
            let wrong: Vec<Vec<String>> = wrong
                .into_iter()
                .map(|list| list.into_iter().map(str::to_string).collect())
                .collect();
            assert_eq!(Racks::new(&wrong), None);
        }
    }
}
