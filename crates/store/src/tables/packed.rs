//! Checks as the tables hold them: 40 bytes each, beside their instance.
//!
//! The id, the definition and the output of a check are usually the same for all instances of a
//! service, but for the instance's own id, address and port. So they are held as templates, once.

use std::{
    borrow::Cow,
    hash::{Hash, Hasher},
    ops::Deref,
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_model::{
    clock::{ShortTimestamp, Timestamp},
    compact::{Blanks, Template},
};

use super::text::Texts;
use crate::row::{Check, CheckShape, Health, Service, Stamp};

/// A [`Check`] without what its instance tells. The fields of its shape are accessible through
/// `Deref`, its texts through [`PackedCheck::of`].
#[derive(Debug, Clone)]
pub struct PackedCheck {
    /// The published status.
    pub status: Health,
    /// Whether the status is based on a result.
    pub judged: bool,
    /// When it was created and last changed.
    pub stamp: Stamp,
    since: ShortTimestamp,
    output: Template,
    fixed: Arc<Fixed>,
}

/// What results do not change.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fixed {
    shape: Arc<CheckShape>,
    id: Template,
    definition: Template,
    /// The id of its instance, if the node has none with that id; otherwise empty.
    missing: ArcStr,
}

/// Equal shapes are one allocation, so its address stands for its contents.
impl Hash for Fixed {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (Arc::as_ptr(&self.shape), &self.id, &self.definition, &self.missing).hash(state);
    }
}

/// A check in the tables, read in place.
#[derive(Debug, Clone, Copy)]
pub struct CheckRef<'a> {
    /// The check, also accessible through `Deref`.
    pub packed: &'a PackedCheck,
    /// The instance it belongs to, unless it belongs to its node.
    pub instance: Option<&'a Service>,
}

pub(super) fn blanks(instance: Option<&Service>) -> Blanks<'_> {
    let of = instance.map(|row| Blanks { id: &row.id, address: &row.address, port: row.port });
    of.unwrap_or_default()
}

impl PackedCheck {
    /// Packs a check whose shape is shared already.
    pub(super) fn new(check: &Check, instance: Option<&Service>, texts: &mut Texts) -> Self {
        let mut template =
            |text: &ArcStr| Template::new(text, blanks(instance)).shared(&mut texts.words);
        let fixed = Fixed {
            shape: Arc::clone(&check.shape),
            id: template(&check.id),
            definition: template(&check.definition),
            missing: if instance.is_some() { ArcStr::new() } else { check.service.clone() },
        };
        Self {
            status: check.status,
            judged: check.judged,
            stamp: check.stamp,
            since: check.since().into(),
            output: template(&check.output),
            fixed: texts.fixed.share(fixed),
        }
    }

    /// The check with the instance that it had in the tables.
    pub const fn of<'a>(&'a self, instance: Option<&'a Service>) -> CheckRef<'a> {
        CheckRef { packed: self, instance }
    }

    /// Replaces the status and the output.
    pub fn set_result(&mut self, status: Health, output: &ArcStr) {
        (self.status, self.output) = (status, Template::new(output, Blanks::default()));
    }

    /// The status as Consul writes it.
    pub fn status(&self) -> &str {
        self.word_for(self.status)
    }

    /// When the check got its status.
    pub fn since(&self) -> Timestamp {
        self.since.get()
    }

    /// About how many bytes its long texts have.
    pub fn text_size(&self) -> usize {
        self.output.size() + self.notes.len() + self.fixed.definition.size()
    }
}

/// Where the check with this id is, or belongs, among checks that are ordered by id.
pub(super) fn search(
    checks: &[PackedCheck],
    instance: Option<&Service>,
    id: &str,
) -> Result<usize, usize> {
    checks.binary_search_by(|check| check.fixed.id.compare(blanks(instance), id))
}

impl<'a> CheckRef<'a> {
    /// See [`Check::id`].
    pub fn id(self) -> Cow<'a, str> {
        self.packed.fixed.id.text(blanks(self.instance))
    }

    /// See [`Check::service`].
    pub fn service(self) -> &'a ArcStr {
        self.instance.map_or(&self.packed.fixed.missing, |instance| &instance.id)
    }

    /// See [`Check::output`].
    pub fn output(self) -> Cow<'a, str> {
        self.packed.output.text(blanks(self.instance))
    }

    /// See [`Check::definition`].
    pub fn definition(self) -> Cow<'a, str> {
        self.packed.fixed.definition.text(blanks(self.instance))
    }

    /// The whole row.
    pub fn unpack(self) -> Check {
        let (fixed, blanks) = (&self.packed.fixed, blanks(self.instance));
        Check {
            id: fixed.id.to_text(blanks),
            service: self.service().clone(),
            status: self.status,
            judged: self.judged,
            since: self.since().millis(),
            output: self.output.to_text(blanks),
            definition: fixed.definition.to_text(blanks),
            stamp: self.stamp,
            shape: Arc::clone(&fixed.shape),
        }
    }
}

impl Deref for PackedCheck {
    type Target = CheckShape;

    fn deref(&self) -> &CheckShape {
        &self.fixed.shape
    }
}

impl Deref for CheckRef<'_> {
    type Target = PackedCheck;

    fn deref(&self) -> &PackedCheck {
        self.packed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_that_only_differ_in_their_instances_share_their_texts() {
        let (mut texts, like) = (Texts::default(), Check::default());
        let [one, two] = [1, 2].map(|port| {
            let (id, address) = (format!("web-{port}").into(), format!("10.0.0.{port}").into());
            let instance = Service { id, address, port, ..Service::default() };
            let check = Check {
                id: format!("service:web-{port}").into(),
                service: instance.id.clone(),
                output: format!("TCP connect 10.0.0.{port}:{port}: Success").into(),
                definition: format!(r#"{{"tcp":"10.0.0.{port}:{port}"}}"#).into(),
                ..like.clone()
            };
            PackedCheck::new(&check, Some(&instance), &mut texts)
        });
        assert!(Arc::ptr_eq(&one.fixed, &two.fixed));
        assert_eq!(one.output, two.output);
    }
}
