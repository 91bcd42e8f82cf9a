//! Indexes into the checker's tables, with one type for each table. They have 32 bits, because the
//! checker stores several of them for each record.

/// A key, numbered in the order in which keys first appear.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct KeyId(pub(super) u32);

/// A row within the log of one key.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct RowId(pub(super) u32);

/// An operation, numbered in the order of completion. It is not the `:index` of the history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OperationId(pub(super) u32);

/// A process, numbered in the order in which processes first appear. It is not the `:process` of
/// the history.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct ProcessId(pub(super) u32);

impl KeyId {
    #[inline]
    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}

impl RowId {
    /// No row, in tables where an `Option` would double the size.
    pub(super) const NONE: RowId = RowId(u32::MAX);

    #[inline]
    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}

impl OperationId {
    /// No operation, in tables where an `Option` would double the size.
    pub(super) const NONE: OperationId = OperationId(u32::MAX);

    #[inline]
    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}

impl ProcessId {
    #[inline]
    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}
