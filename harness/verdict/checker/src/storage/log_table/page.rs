//! A page of a log's table. Packed, it has one column for the kind of each entry and one for the
//! slots. Neighbouring records were sent at about the same time, so their slots are close together
//! and need few bits.

use super::{FOREIGN, NOTHING};
use crate::storage::pages::{Page, column};

/// The number of offsets in a page.
pub(crate) const OFFSETS: i64 = 512;
const LENGTH: usize = OFFSETS as usize;

/// The slot of the record at each offset, or [`NOTHING`] or [`FOREIGN`].
#[derive(Clone)]
pub(crate) struct OffsetPage(pub(crate) [u32; LENGTH]);

// The values of the column of kinds.
const KIND_NOTHING: u64 = 0;
const KIND_FOREIGN: u64 = 1;
const KIND_SLOT: u64 = 2;

fn kind_of(occupant: u32) -> u64 {
    match occupant {
        NOTHING => KIND_NOTHING,
        FOREIGN => KIND_FOREIGN,
        _ => KIND_SLOT,
    }
}

impl Page for OffsetPage {
    fn blank() -> OffsetPage {
        OffsetPage([NOTHING; LENGTH])
    }

    fn clear(&mut self) {
        self.0.fill(NOTHING);
    }

    fn pack(&self, out: &mut Vec<u8>) {
        let mut values = [0; LENGTH];
        for (value, occupant) in values.iter_mut().zip(&self.0) {
            *value = kind_of(*occupant);
        }
        column::put(out, &values);
        let slots = self.0.iter().filter(|occupant| kind_of(**occupant) == KIND_SLOT);
        let mut count = 0;
        for occupant in slots {
            values[count] = u64::from(*occupant);
            count += 1;
        }
        column::put(out, &values[..count]);
    }

    fn unpack(&mut self, mut packed: &[u8]) -> Option<()> {
        let mut kinds = [0; LENGTH];
        column::take(&mut packed, &mut kinds)?;
        let count = kinds.iter().filter(|kind| **kind == KIND_SLOT).count();
        let mut slots = [0; LENGTH];
        column::take(&mut packed, &mut slots[..count])?;
        let mut slots = slots.iter();
        for (occupant, kind) in self.0.iter_mut().zip(kinds) {
            *occupant = match kind {
                KIND_NOTHING => NOTHING,
                KIND_FOREIGN => FOREIGN,
                _ => u32::try_from(*slots.next()?).ok()?,
            };
        }
        packed.is_empty().then_some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_page_is_unpacked_unchanged(
            slots in prop::collection::vec(
                prop_oneof![
                    6 => 5000..6000u32,
                    1 => any::<u32>(),
                    1 => Just(FOREIGN),
                    2 => Just(NOTHING)
                ],
                0..LENGTH,
            ),
        ) {
            let mut page = OffsetPage::blank();
            page.0.iter_mut().zip(slots).for_each(|(place, slot)| *place = slot);
            let mut packed = Vec::new();
            page.pack(&mut packed);
            let mut back = OffsetPage::blank();
            prop_assert!(back.unpack(&packed).is_some());
            prop_assert!(back.0 == page.0);
        }

        #[test]
        fn random_bytes_never_panic(packed in prop::collection::vec(any::<u8>(), 0..400)) {
            let _ = OffsetPage::blank().unpack(&packed);
        }
    }
}
