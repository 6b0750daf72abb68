//! Texts with blanks where they name an instance, so that all instances can share them.
//!
//! `service:web-1` and `HTTP GET http://10.0.0.1:80/: 200 OK` differ from those of other instances
//! only in what is known anyway.

use std::{borrow::Cow, cmp::Ordering};

use arcstr::ArcStr;

use super::RecentTexts;

/// Begins a text with blanks. A text that begins with it by itself gets a second one instead.
const MARK: char = '\0';

/// Stand for the id, the address and the port.
const BLANKS: [u8; 3] = [1, 2, 3];

/// Longer texts are not searched: they rarely repeat.
const LONGEST: usize = 1024;

/// What fills the blanks of a template.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Blanks<'a> {
    /// The id of the instance.
    pub id: &'a str,
    /// Its address.
    pub address: &'a str,
    /// Its port; zero if there is none.
    pub port: u16,
}

/// Any text, from which what it says of an instance has been left out. It reads as it was if it is
/// given the same [`Blanks`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Template(ArcStr);

impl<'a> Blanks<'a> {
    fn words<'b>(self, digits: &'b mut itoa::Buffer) -> [&'b str; 3]
    where
        'a: 'b,
    {
        [self.id, self.address, if self.port == 0 { "" } else { digits.format(self.port) }]
    }
}

impl Template {
    /// Leaves out each of the blanks wherever it is a whole word.
    pub fn new(text: &ArcStr, blanks: Blanks<'_>) -> Self {
        if text.starts_with(MARK) {
            return Self(format!("{MARK}{text}").into());
        }
        let [id, address, port] = BLANKS;
        if text.len() > LONGEST || memchr::memchr3(id, address, port, text.as_bytes()).is_some() {
            return Self(text.clone());
        }
        let mut digits = itoa::Buffer::new();
        let words = blanks.words(&mut digits);
        let [id, address, port] = words.map(|word| word.bytes().next().unwrap_or(0));
        let (mut short, mut done) = (String::new(), 0);
        for at in memchr::memchr3_iter(id, address, port, text.as_bytes()) {
            let mut all = words.into_iter().zip(BLANKS);
            if at >= done
                && let Some((word, blank)) = all.find(|(word, _)| is_word_at(text, at, word))
            {
                if short.is_empty() {
                    short.reserve(text.len() + 1);
                    short.push(MARK);
                }
                short.push_str(&text[done..at]);
                short.push(blank.into());
                done = at + word.len();
            }
        }
        Self(if short.is_empty() { text.clone() } else { (short + &text[done..]).into() })
    }

    /// The same template, sharing its memory with a recent equal one.
    #[must_use]
    pub fn shared(mut self, recent: &mut RecentTexts) -> Self {
        recent.share(&mut self.0);
        self
    }

    /// About how many bytes the text has, without what fills its blanks.
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// The text.
    pub fn text(&self, blanks: Blanks<'_>) -> Cow<'_, str> {
        if !self.0.starts_with(MARK) {
            return Cow::Borrowed(&self.0);
        }
        let mut text = String::with_capacity(self.size() + blanks.id.len() + 32);
        self.pieces(blanks, |piece| text.push_str(piece));
        Cow::Owned(text)
    }

    /// The text, which is not copied unless it has blanks.
    pub fn to_text(&self, blanks: Blanks<'_>) -> ArcStr {
        match self.text(blanks) {
            Cow::Borrowed(_) => self.0.clone(),
            Cow::Owned(text) => text.into(),
        }
    }

    /// Compares the text with another, without allocating.
    pub fn compare(&self, blanks: Blanks<'_>, other: &str) -> Ordering {
        let (mut order, mut rest) = (Ordering::Equal, other.as_bytes());
        self.pieces(blanks, |piece| {
            let (same, others) = rest.split_at(piece.len().min(rest.len()));
            (order, rest) = (order.then_with(|| piece.as_bytes().cmp(same)), others);
        });
        order.then(0.cmp(&rest.len()))
    }

    /// Calls `each` with the consecutive parts of the text.
    fn pieces(&self, blanks: Blanks<'_>, mut each: impl FnMut(&str)) {
        let Some(short) = self.0.strip_prefix(MARK) else { return each(&self.0) };
        if short.starts_with(MARK) {
            return each(short);
        }
        let (mut digits, [id, address, port]) = (itoa::Buffer::new(), BLANKS);
        let words = blanks.words(&mut digits);
        let mut done = 0;
        for at in memchr::memchr3_iter(id, address, port, short.as_bytes()) {
            each(&short[done..at]);
            each(words[usize::from(short.as_bytes()[at] - id)]);
            done = at + 1;
        }
        each(&short[done..]);
    }
}

/// Whether a word begins at this byte of a text, and is not part of a longer one.
fn is_word_at(text: &str, at: usize, word: &str) -> bool {
    let (before, from) = text.as_bytes().split_at(at);
    let is_apart = |next: Option<&u8>| !next.is_some_and(u8::is_ascii_alphanumeric);
    !word.is_empty()
        && is_apart(before.last())
        && from.strip_prefix(word.as_bytes()).is_some_and(|after| is_apart(after.first()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn instances_have_the_same_template() {
        let of = |id, address, port| {
            let text = format!("{id}: GET http://{address}:{port}/health: 200 OK");
            Template::new(&text.into(), Blanks { id, address, port })
        };
        assert_eq!(of("web-1", "10.0.0.1", 80), of("h", "db.example", 20));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4000))]
        #[test]
        fn any_text_reads_as_it_was(
            text in "[\0\u{1}]?[a1é: \0]{0,8}\u{3}?",
            (id, address, port) in ("[a1é:\0\u{2}]{0,2}", "[a1é]{0,2}", 0_u16..12),
            (keep, more) in (0_usize..12, "[a1é]?"),
        ) {
            let blanks = Blanks { id: &id, address: &address, port };
            let template = Template::new(&text.as_str().into(), blanks);
            prop_assert_eq!(&*template.text(blanks), &text);
            prop_assert_eq!(&*template.to_text(blanks), &text);
            let other = text.chars().take(keep).collect::<String>() + &more;
            prop_assert_eq!(template.compare(blanks, &other), text.cmp(&other));
        }
    }
}
