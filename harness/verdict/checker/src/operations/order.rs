//! The version order of each log. Positions are dense, so gaps between offsets do not count.

use super::OperationChecker;
use super::logs::{Log, Logs, NO_OFFSET, NONE, SendState};
use model::operation::Stage;

/// The version order of one key.
pub(super) struct Order {
    /// Position of each row; `NONE` for rows without an offset.
    position: Vec<u32>,
    /// By position: the row that represents it.
    picks: Vec<u32>,
    /// By position: the operation whose write determines the order of writers. `NONE`: there is no
    /// writer, or the value also has an earlier position.
    writers: Vec<u32>,
    /// All rows with an offset, sorted by offset.
    sorted: Vec<u32>,
    /// By row, see [`NextStep`].
    onward: Vec<NextStep>,
}

/// Properties of reading a row and then its `next` row, as readers without lag do.
#[derive(Clone, Copy)]
struct NextStep {
    /// The log's order alone implies that the row's writer precedes the writer of the next row.
    implied: bool,
    /// The number of such steps from this row that advance by one position each and do not reach a
    /// failed send.
    straight: u16,
}

impl Order {
    fn new(log: &Log) -> Order {
        let with_offset = |row: &u32| log.row(*row).offset != NO_OFFSET;
        let mut sorted: Vec<u32> = (0..log.rows.len() as u32).filter(with_offset).collect();
        // If there are different values at an offset, a row that was read represents it; among
        // these, the lowest value.
        sorted.sort_unstable_by_key(|row| {
            let place = log.row(*row);
            (place.offset, !log.is_polled(log.main(*row)), place.value)
        });
        let mut order = Order {
            position: vec![NONE; log.rows.len()],
            picks: Vec::new(),
            writers: Vec::new(),
            sorted,
            onward: Vec::new(),
        };
        for row in &order.sorted {
            let offset = log.row(*row).offset;
            if order.picks.last().is_none_or(|pick| log.row(*pick).offset != offset) {
                order.picks.push(*row);
            }
            order.position[*row as usize] = order.picks.len() as u32 - 1;
        }
        order.set_writers(log);
        order.set_onward(log);
        order
    }

    fn set_writers(&mut self, log: &Log) {
        self.writers = vec![NONE; self.picks.len()];
        for (position, pick) in self.picks.iter().enumerate() {
            let main = log.main(*pick);
            let Some((first, _)) = self.extent(log, main) else { continue };
            if first as usize == position
                && let Some(writer) = log.writer(main)
            {
                self.writers[position] = writer;
            }
        }
    }

    fn set_onward(&mut self, log: &Log) {
        let implies = (0..log.rows.len() as u32).map(|row| self.implies(log, row));
        self.onward = implies.map(|implied| NextStep { implied, straight: 0 }).collect();
        for position in (1..self.picks.len()).rev() {
            let (row, next) = (self.picks[position - 1], self.picks[position]);
            let is_next = log.row(row).next == next && self.onward[row as usize].implied;
            if is_next && log.send_state(log.main(next)) != SendState::Fail {
                let straight = self.onward[next as usize].straight;
                self.onward[row as usize].straight = straight.saturating_add(1);
            }
        }
    }

    fn implies(&self, log: &Log, row: u32) -> bool {
        let next = log.row(row).next;
        let is_write = |row: u32, position: u32| {
            self.pick(position) == row && self.writer_at(position) != NONE
        };
        next != NONE
            && self.position(row).zip(self.position(next)).is_some_and(|(own, after)| {
                own < after && is_write(row, own) && is_write(next, after)
            })
    }

    /// Whether reading the next row implies the dependency of reading this one. Only valid with
    /// write-write dependencies.
    #[inline]
    pub(super) fn is_implied(&self, row: u32) -> bool {
        self.onward[row as usize].implied
    }

    /// Skips rows that add no dependency: how many of the `left` rows read after this one have
    /// consecutive positions, are implied and are not of a failed send; and the last of them.
    #[inline]
    pub(super) fn ahead(&self, row: u32, left: u32) -> Option<(u32, u32)> {
        let steps = u32::from(self.onward[row as usize].straight).min(left);
        (steps > 0).then(|| (steps, self.picks[(self.position[row as usize] + steps) as usize]))
    }

    pub(super) fn position(&self, row: u32) -> Option<u32> {
        let position = self.position[row as usize];
        (position != NONE).then_some(position)
    }

    pub(super) fn pick(&self, position: u32) -> u32 {
        self.picks[position as usize]
    }

    /// The first and the last position of a value, given its main row.
    pub(super) fn extent(&self, log: &Log, main: u32) -> Option<(u32, u32)> {
        let mut extent: Option<(u32, u32)> = None;
        for row in log.places(main) {
            let Some(position) = self.position(row) else { continue };
            let (first, last) = extent.unwrap_or((position, position));
            extent = Some((first.min(position), last.max(position)));
        }
        extent
    }

    /// The distance in positions between two rows; `None`: the offset of one of them is unknown.
    #[inline]
    pub(super) fn step(&self, from: u32, to: u32) -> Option<i64> {
        Some(i64::from(self.position(to)?) - i64::from(self.position(from)?))
    }

    /// The position of the last write before the first position of a value, given its main row;
    /// `None`: one of them has no writer.
    pub(super) fn write_before(&self, log: &Log, main: u32) -> Option<u32> {
        let (first, _) = self.extent(log, main)?;
        if log.main(self.pick(first)) != main || self.writer_at(first) == NONE {
            return None;
        }
        let before = self.writers[..first as usize].iter().rposition(|writer| *writer != NONE)?;
        Some(before as u32)
    }

    pub(super) fn writer_at(&self, position: u32) -> u32 {
        self.writers[position as usize]
    }

    /// The rows of each offset that has more than one.
    pub(super) fn conflicts<'a>(&'a self, log: &'a Log) -> impl Iterator<Item = &'a [u32]> {
        self.sorted
            .chunk_by(|a, b| log.row(*a).offset == log.row(*b).offset)
            .filter(|rows| rows.len() > 1)
    }
}

impl OperationChecker {
    /// Determines which indeterminate operations took effect, and adds the offsets that were
    /// reported to them.
    pub(super) fn settle(&mut self) {
        for number in 0..self.table.list.len() as u32 {
            if self.table.done(number).stage == Stage::Info {
                let read = self.table.sends(number).iter().any(|sent| {
                    let log = self.logs.get(sent.key);
                    log.is_polled(log.main(sent.row))
                });
                self.table.list[number as usize].committed = read;
            }
        }
        for claim in std::mem::take(&mut self.claims) {
            if self.table.done(claim.operation).committed {
                self.logs.get_mut(claim.key).row_at(claim.value, claim.offset);
            }
        }
    }
}

pub(super) fn orders(logs: &Logs) -> Vec<Order> {
    logs.list.iter().map(Order::new).collect()
}
