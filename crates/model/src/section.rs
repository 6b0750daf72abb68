//! How a section of the configuration says what is wrong with it. The loader adds the positions.

use std::{collections::BTreeMap, fmt::Display};

/// Settings with rules that their types do not express.
#[doc(hidden)]
pub trait Section {
    fn problems(&self) -> Vec<Flaw>;
}

impl<T: Section> Section for Option<T> {
    fn problems(&self) -> Vec<Flaw> {
        self.iter().flat_map(T::problems).collect()
    }
}

/// An entry of a section that is a list or a map. The entry's crate may not implement [`Section`] for
/// those, so it implements this.
pub trait Entry {
    /// The list or the map.
    type All;

    fn problems(all: &Self::All) -> Vec<Flaw>;
}

impl<T: Entry<All = Self>> Section for Vec<T> {
    fn problems(&self) -> Vec<Flaw> {
        T::problems(self)
    }
}

impl<T: Entry<All = Self>> Section for BTreeMap<String, T> {
    fn problems(&self) -> Vec<Flaw> {
        T::problems(self)
    }
}

/// One problem of a section.
#[derive(Debug, PartialEq, Eq)]
pub struct Flaw {
    /// Empty for the section as a whole.
    pub key: String,
    pub message: String,
    /// What is written under the value.
    pub label: String,
    pub help: Vec<String>,
    pub is_warning: bool,
}

impl Flaw {
    pub fn error(key: &str, message: impl Into<String>) -> Self {
        let (key, message, label) = (key.to_owned(), message.into(), "set here".to_owned());
        Self { key, message, label, help: Vec::new(), is_warning: false }
    }

    /// An error if the value of `key` is not valid, which says what it `must`.
    pub fn unless(is_valid: bool, key: &str, value: impl Display, must: &str) -> Option<Self> {
        (!is_valid).then(|| {
            Self::error(key, format!("`{key}` must {must}")).label(format!("set to {value}"))
        })
    }

    pub fn label(self, label: impl Into<String>) -> Self {
        Self { label: label.into(), ..self }
    }

    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help.push(help.into());
        self
    }
}

/// The flaws among these.
pub fn flaws<const N: usize>(all: [Option<Flaw>; N]) -> Vec<Flaw> {
    all.into_iter().flatten().collect()
}
