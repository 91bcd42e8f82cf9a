//! A map with an entry for each send in flight.
//!
//! Consecutive sends of a session share a chunk. A hash map of single sends keeps the size that it
//! had in the longest outage, and then nearly every access misses the processor's caches.

use model::history::{RecordId, Session};
use rustc_hash::FxHashMap;

const CHUNK_SENDS: usize = 32;

/// A map from the id of each send in flight to a value, in no particular order.
pub struct OpenSends<T> {
    /// None of them is empty.
    chunks: FxHashMap<(Session, u64), Box<Chunk<T>>>,
}

struct Chunk<T> {
    count: usize,
    sends: [Option<T>; CHUNK_SENDS],
}

/// The key of a send's chunk, and its index there.
fn place(id: &RecordId) -> ((Session, u64), usize) {
    let length = CHUNK_SENDS as u64;
    ((id.session, id.sequence / length), (id.sequence % length) as usize)
}

impl<T> Default for OpenSends<T> {
    fn default() -> Self {
        OpenSends { chunks: FxHashMap::default() }
    }
}

impl<T> OpenSends<T> {
    pub(crate) fn insert(&mut self, id: RecordId, value: T) {
        let (key, index) = place(&id);
        let empty = || Box::new(Chunk { count: 0, sends: [const { None }; CHUNK_SENDS] });
        let chunk = self.chunks.entry(key).or_insert_with(empty);
        chunk.count += usize::from(chunk.sends[index].replace(value).is_none());
    }

    pub(crate) fn remove(&mut self, id: &RecordId) -> Option<T> {
        let (key, index) = place(id);
        let chunk = self.chunks.get_mut(&key)?;
        let value = chunk.sends[index].take()?;
        chunk.count -= 1;
        if chunk.count == 0 {
            self.chunks.remove(&key);
        }
        Some(value)
    }

    pub(crate) fn contains_key(&self, id: &RecordId) -> bool {
        let (key, index) = place(id);
        self.chunks.get(&key).is_some_and(|chunk| chunk.sends[index].is_some())
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.chunks.values_mut().flat_map(|chunk| &mut chunk.sends).flatten()
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = T> {
        self.chunks.into_values().flat_map(|chunk| chunk.sends).flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::random::Random;

    #[test]
    fn it_behaves_like_a_map_and_frees_its_chunks() {
        let (mut open, mut expected) = (OpenSends::default(), FxHashMap::default());
        let mut random = Random::new(1, "open sends");
        for step in 0..10_000 {
            let session = Session(random.below(3) as u32);
            let id = RecordId { session, sequence: random.below(100).wrapping_sub(2) };
            assert_eq!(open.contains_key(&id), expected.contains_key(&id));
            if random.below(2) == 0 {
                open.insert(id, step);
                expected.insert(id, step);
            } else {
                assert_eq!(open.remove(&id), expected.remove(&id));
            }
        }
        assert_eq!(open.values_mut().count(), expected.len());
        assert!(expected.iter().all(|(id, step)| open.remove(id) == Some(*step)));
        assert!(open.chunks.is_empty());
    }
}
