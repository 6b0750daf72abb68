//! How much memory a body takes once it is parsed as JSON.
//!
//! That can be eighty times its length, as for `[{"a":0},…]`. So a large body is measured first, by a
//! pass that allocates nothing, and is parsed only if the budget for bodies has room for the result.

use std::fmt;

use serde::{
    Deserializer,
    de::{DeserializeSeed, MapAccess, SeqAccess, Visitor},
};
use serde_json::Value;

use rollcall_model::Reason;

use crate::{
    bodies::{self, Budget, Reservation},
    fault::Fault,
};

/// Most bytes for a parsed body. The rest of the budget is for the body as it came, so that such a
/// probe finds room when it is alone.
const MAX_PARSED: usize = 120 << 20;
const _: () = assert!(MAX_PARSED < bodies::MAX_BYTES);

/// An object is a B-tree of the standard library. Each node has room for so many members, and holds
/// about half as many once there are several nodes.
const NODE_MEMBERS: usize = 11;
const NODE_BYTES: usize = 640;

/// The first allocation of a list has room for so many items.
const LEAST_ITEMS: usize = 4;

/// Takes the memory for parsing a body, until the reservation is dropped.
pub(crate) fn reserve(body: &[u8], budget: &Budget) -> Result<Reservation, Fault> {
    let mut reservation = budget.reserve();
    if body.len() <= bodies::FREE {
        return Ok(reservation);
    }
    let mut parser = serde_json::Deserializer::from_slice(body);
    // A syntax error may come after much has been built, so what precedes it counts as well.
    let mut bytes = 0;
    drop(Footprint(&mut bytes).deserialize(&mut parser));
    if bytes > MAX_PARSED {
        let detail = format!(
            "the body would take {} MiB when parsed as JSON; at most {} MiB are allowed",
            bytes.div_ceil(1 << 20),
            MAX_PARSED >> 20
        );
        return Err(Fault::new(Reason::Body, detail));
    }
    reservation.grow_to(bytes)?;
    Ok(reservation)
}

/// Adds up the bytes that a [`Value`] has on the heap.
struct Footprint<'a>(&'a mut usize);

impl<'de> DeserializeSeed<'de> for Footprint<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Footprint<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        *self.0 += text.len().next_multiple_of(16);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let (mut length, mut capacity) = (0, 0);
        while items.next_element_seed(Footprint(self.0))?.is_some() {
            if length == capacity {
                let more = capacity.max(LEAST_ITEMS);
                capacity += more;
                *self.0 += more * size_of::<Value>();
            }
            length += 1;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let mut length = 0_usize;
        while members.next_key_seed(Footprint(self.0))?.is_some() {
            members.next_value_seed(Footprint(self.0))?;
            // The first split adds a root as well as a second leaf.
            *self.0 += match length {
                0 => NODE_BYTES,
                1..NODE_MEMBERS => 0,
                NODE_MEMBERS => 2 * NODE_BYTES,
                _ => NODE_BYTES / (NODE_MEMBERS / 2),
            };
            length += 1;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(item: &str, count: usize) -> String {
        format!("[{}]", vec![item; count].join(","))
    }

    #[test]
    fn parsed_bodies_share_the_budget() {
        // 0.8 MB as text, and 69 MiB as values.
        let (body, budget) = (list(r#"{"a":0}"#, 100_000), Budget::default());
        let first = reserve(body.as_bytes(), &budget).unwrap();
        assert!(bodies::is_refusal(&reserve(body.as_bytes(), &budget).unwrap_err()));
        assert!(reserve(list(r#"{"a":0}"#, 8000).as_bytes(), &budget).is_ok(), "a small one");
        drop(first);
        assert!(reserve(body.as_bytes(), &budget).is_ok());
    }

    #[test]
    fn a_body_that_no_budget_could_hold_fails_even_if_it_is_malformed() {
        let body = list(r#"{"a":0}"#, 500_000);
        for body in [&body[..], &body[..body.len() - 1]] {
            let fault = reserve(body.as_bytes(), &Budget::default()).unwrap_err();
            assert_eq!(fault.outcome, rollcall_model::Outcome::Failure(Reason::Body));
            assert!(fault.detail.contains("would take 329 MiB"), "{}", fault.detail);
        }
    }

    #[test]
    fn four_mebibytes_of_ordinary_records_fit() {
        let record =
            r#"{"id":123456,"name":"a service","status":"UP","tags":["a","b"],"load":0.5}"#;
        let body = list(record, (4 << 20) / (record.len() + 1));
        assert!(reserve(body.as_bytes(), &Budget::default()).is_ok());
    }
}
