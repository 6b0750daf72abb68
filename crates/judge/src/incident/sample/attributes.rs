//! The four attributes by which a cause can tell the failing instances from the passing ones.

use arcstr::ArcStr;

use crate::incident::place::Place;

/// The names of the [`Attributes`], in their order.
pub(crate) const KEYS: [&str; 4] = ["host", "node", "zone", "version"];

/// Most bytes of a value. A longer one is ignored.
const MAX_VALUE: usize = 256;

/// The host, node, zone and version of an instance, as far as it has them.
pub(crate) type Attributes = [Option<ArcStr>; KEYS.len()];

/// The places of an instance, in order: those that its attributes name, and those that its probes have `met`.
pub fn places(attributes: &Attributes, mut met: Vec<Place>) -> Vec<Place> {
    // The version comes last, and is no place.
    let kinds = [Place::Host, Place::Node, Place::Zone].into_iter().zip(attributes);
    met.extend(kinds.filter_map(|(kind, value)| unless_too_long(value.as_ref()).map(kind)));
    met.sort_unstable();
    met.dedup();
    met
}

/// Narrows what `seen` instances have in `common` to what the `next` one has too.
pub(super) fn narrow(common: &mut Attributes, next: &Attributes, seen: usize) {
    for (common, next) in common.iter_mut().zip(next) {
        if seen == 0 {
            *common = unless_too_long(next.as_ref());
        } else if common != next {
            *common = None;
        }
    }
}

fn unless_too_long(value: Option<&ArcStr>) -> Option<ArcStr> {
    value.filter(|value| value.len() <= MAX_VALUE).cloned()
}
