//! Finds a path that a pattern of an Ingress or a route matches.

use regex_syntax::{
    ParserBuilder,
    hir::{Class, Hir, HirKind},
};

/// The longest path that is made up, in bytes.
const LONGEST: usize = 1024;

/// A path that matches, whether the text is meant literally, as a regular expression, or as a prefix
/// that ends in `/*`. `None` if none is found.
pub(super) fn example(pattern: &str) -> Option<String> {
    let is_literal = |text: &str| !text.contains(|c| r"\^$*+?()[]{}|".contains(c));
    let prefix = pattern.strip_suffix('*').filter(|prefix| prefix.ends_with('/'));
    let path = if is_literal(prefix.unwrap_or(pattern)) {
        prefix.unwrap_or(pattern).to_owned()
    } else {
        let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern).ok()?;
        String::from_utf8(shortest(&parsed, b".a1")?).ok()?
    };
    match path.as_str() {
        "" => Some("/".to_owned()),
        _ => Some(path).filter(|path| path.starts_with('/')),
    }
}

/// Takes the first of all alternatives, the fewest repetitions, and of a class one of `liked`.
fn shortest(pattern: &Hir, liked: &[u8]) -> Option<Vec<u8>> {
    let text = match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) => Vec::new(),
        HirKind::Literal(literal) => literal.0.to_vec(),
        HirKind::Class(class) => {
            let class = match class {
                Class::Bytes(class) => class.clone(),
                Class::Unicode(class) => class.to_byte_class()?,
            };
            let has = |byte: &u8| class.iter().any(|it| (it.start()..=it.end()).contains(byte));
            vec![liked.iter().copied().chain((b'!'..=b'~').rev()).find(has)?]
        }
        HirKind::Capture(group) => shortest(&group.sub, liked)?,
        HirKind::Alternation(all) => all.iter().find_map(|one| shortest(one, liked))?,
        HirKind::Repetition(repeated) => {
            // A dot by itself is usually meant as one, but `/.` is no path.
            let once = shortest(&repeated.sub, b"a1")?;
            once.repeat(usize::try_from(repeated.min).ok().filter(|times| *times <= LONGEST)?)
        }
        HirKind::Concat(all) => all.iter().try_fold(Vec::new(), |mut text, one| {
            text.extend(shortest(one, liked)?);
            (text.len() <= LONGEST).then_some(text)
        })?,
    };
    (text.len() <= LONGEST).then_some(text)
}
