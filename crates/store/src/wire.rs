//! The encoding of changes: JSON, with one array of written rows and deleted keys per change.
//!
//! JSON names its fields, so a file can outlive the version that wrote it, and people can read it.

use std::{borrow::Cow, sync::Arc};

use serde::{Deserialize, Serialize, Serializer as _};

use super::{
    row::{Index, Key, Pair, Row},
    tables::{Change, Mark},
};

/// One step of a change. Borrows its contents when writing.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Step<R = Row, K = Key, M = Mark> {
    /// This row was written.
    #[serde(rename = "+")]
    Put(R),
    /// This key-value pair was written with the value that it already had, which is omitted.
    #[serde(rename = "~")]
    Keep(R),
    /// The row with this key was deleted.
    #[serde(rename = "-")]
    Delete(K),
    /// The state has this index.
    #[serde(rename = "=")]
    Index(Index),
    /// A part of the state has this index.
    #[serde(rename = "@")]
    Mark(M),
}

/// Encodes a change, replacing the contents of the buffer.
pub(super) fn encode(changes: &[Change], bytes: &mut Vec<u8>) {
    write(
        bytes,
        changes.iter().map(|change| match (&change.before, &change.after) {
            // A session can hold more than fits into the log at once, and releases all of it together.
            (Some(Row::Pair(before)), Some(Row::Pair(after)))
                if Arc::ptr_eq(&before.value, &after.value) =>
            {
                let pair = Pair { value: Arc::default(), ..Pair::clone(after) };
                Step::Keep(Cow::Owned(pair.into()))
            }
            (_, Some(row)) => Step::Put(Cow::Borrowed(row)),
            (_, None) => Step::Delete(&change.key),
        }),
    );
}

/// Encodes some of these rows, replacing the contents of the buffer. Returns how many.
pub(super) fn encode_rows(rows: &mut impl Iterator<Item = Row>, bytes: &mut Vec<u8>) -> usize {
    /// The size in bytes at which there are enough. Values of pairs are up to half as long.
    const ENOUGH: usize = 1 << 20;
    bytes.clear();
    let mut count = 0;
    while bytes.len() < ENOUGH
        && let Some(row) = rows.next()
    {
        bytes.push(if count == 0 { b'[' } else { b',' });
        serde_json::to_writer(&mut *bytes, &Lent::Put(Cow::Owned(row))).expect(IS_JSON);
        count += 1;
    }
    bytes.extend_from_slice(if count == 0 { b"[]" } else { b"]" });
    count
}

/// Encodes indexes of parts of the state, replacing the contents of the buffer.
pub(super) fn encode_marks(marks: &[Mark], bytes: &mut Vec<u8>) {
    write(bytes, marks.iter().map(Step::Mark));
}

/// Encodes the index of a snapshot, replacing the contents of the buffer.
pub(super) fn encode_index(index: Index, bytes: &mut Vec<u8>) {
    write(bytes, std::iter::once(Step::Index(index)));
}

const IS_JSON: &str = "texts and numbers under string keys are JSON";

/// A step that borrows what it can.
type Lent<'a> = Step<Cow<'a, Row>, &'a Key, &'a Mark>;

fn write<'a>(bytes: &mut Vec<u8>, steps: impl Iterator<Item = Lent<'a>>) {
    bytes.clear();
    serde_json::Serializer::new(bytes).collect_seq(steps).expect(IS_JSON);
}

/// Decodes the steps of a change.
pub(super) fn decode(bytes: &[u8]) -> serde_json::Result<Vec<Step>> {
    // Checked once as a whole, rather than each string by itself.
    let text = str::from_utf8(bytes).map_err(serde::de::Error::custom)?;
    let mut reader = serde_json::Deserializer::from_str(text);
    // Requests and files are limited in depth where they come in. A row wraps their JSON in further
    // levels, so the same limit here would refuse what a write has accepted.
    reader.disable_recursion_limit();
    let steps = Vec::deserialize(&mut reader)?;
    reader.end()?;
    Ok(steps)
}

/// Bytes as base64.
pub(super) mod base64_bytes {
    use super::Arc;
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer, de::Error as _};

    pub(crate) fn serialize<S: Serializer>(
        bytes: &Arc<[u8]>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        STANDARD.encode(bytes).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Arc<[u8]>, D::Error> {
        let text = String::deserialize(deserializer)?;
        STANDARD.decode(text).map(Into::into).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(key: usize, session: &str) -> Pair {
        let (key, value) = (key.to_string().into(), vec![0; 512 << 10].into());
        Pair { key, value, session: session.into(), ..Pair::default() }
    }

    #[test]
    fn large_rows_are_encoded_few_at_a_time() {
        let rows: Vec<Row> = (0..5).map(|n| pair(n, "").into()).collect();
        let (mut rest, mut bytes, mut sizes) = (rows.into_iter(), Vec::new(), Vec::new());
        while encode_rows(&mut rest, &mut bytes) > 0 {
            sizes.push(decode(&bytes).unwrap().len());
        }
        assert_eq!(sizes, [2, 2, 1]);
        assert_eq!(bytes, b"[]");
    }

    #[test]
    fn a_lock_that_is_released_is_written_without_its_value() {
        let existing = pair(1, "s");
        let free = Pair { session: "".into(), ..existing.clone() };
        let (before, after) = (Row::from(existing), Row::from(free));
        let mut bytes = Vec::new();
        encode(
            &[Change { key: before.key(), before: Some(before), after: Some(after) }],
            &mut bytes,
        );
        assert!(bytes.len() < 200, "{}", bytes.len());
        assert!(
            matches!(&*decode(&bytes).unwrap(), [Step::Keep(Row::Pair(pair))] if pair.session.is_empty())
        );
    }
}
