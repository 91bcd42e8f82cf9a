//! A record of MirrorMaker's checkpoints topic (KIP-382). Integers are big-endian, and a string is
//! its length as an i16 and UTF-8.

use bytes::Buf;

#[derive(Debug, PartialEq, Eq)]
pub struct Checkpoint<'a> {
    pub group: &'a str,
    /// The name of the copy.
    pub topic: &'a str,
    pub partition: u32,
    pub source_offset: i64,
    pub offset: i64,
}

impl Checkpoint<'_> {
    /// `None`: it has another format than version 0.
    pub fn decode<'a>(mut key: &'a [u8], mut value: &[u8]) -> Option<Checkpoint<'a>> {
        value.try_get_i16().ok().filter(|version| *version == 0)?;
        Some(Checkpoint {
            group: string(&mut key)?,
            topic: string(&mut key)?,
            partition: key.try_get_u32().ok()?,
            source_offset: value.try_get_i64().ok()?,
            offset: value.try_get_i64().ok()?,
        })
    }
}

fn string<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let len = usize::from(bytes.try_get_u16().ok()?);
    str::from_utf8(bytes.split_off(..len)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_checkpoints_of_version_0_are_decoded() {
        let key = b"\0\x01g\0\x03A.t\0\0\0\x02";
        let mut value = *b"\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0\x66\0\0";
        let expected =
            Checkpoint { group: "g", topic: "A.t", partition: 2, source_offset: 256, offset: 102 };
        assert_eq!(Checkpoint::decode(key, &value), Some(expected));
        assert!((0..key.len()).all(|len| Checkpoint::decode(&key[..len], &value).is_none()));
        value[1] = 1;
        assert_eq!(Checkpoint::decode(key, &value), None);
    }
}
