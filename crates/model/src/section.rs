//! How a section of the configuration says what is wrong with it. The loader adds the positions.

use std::fmt::Display;

/// Settings with rules that their types do not express.
pub(crate) trait Section {
    fn problems(&self) -> Vec<Flaw>;
}

impl<T: Section> Section for Option<T> {
    fn problems(&self) -> Vec<Flaw> {
        self.iter().flat_map(T::problems).collect()
    }
}

/// One problem of a section.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Flaw {
    /// Empty for the section as a whole.
    pub(crate) key: String,
    pub(crate) message: String,
    /// What is written under the value.
    pub(crate) label: String,
    pub(crate) help: Vec<String>,
    pub(crate) is_warning: bool,
}

impl Flaw {
    pub(crate) fn error(key: &str, message: impl Into<String>) -> Self {
        let (key, message, label) = (key.to_owned(), message.into(), "set here".to_owned());
        Self { key, message, label, help: Vec::new(), is_warning: false }
    }

    /// An error if the value of `key` is not valid, which says what it `must`.
    pub(crate) fn unless(
        is_valid: bool,
        key: &str,
        value: impl Display,
        must: &str,
    ) -> Option<Self> {
        (!is_valid).then(|| {
            Self::error(key, format!("`{key}` must {must}")).label(format!("set to {value}"))
        })
    }

    pub(crate) fn label(self, label: impl Into<String>) -> Self {
        Self { label: label.into(), ..self }
    }

    pub(crate) fn help(mut self, help: impl Into<String>) -> Self {
        self.help.push(help.into());
        self
    }
}

/// The flaws among these.
pub(crate) fn flaws<const N: usize>(all: [Option<Flaw>; N]) -> Vec<Flaw> {
    all.into_iter().flatten().collect()
}
