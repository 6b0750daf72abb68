//! Keeps secrets out of error messages that quote their input.
//!
//! A mistake can move a secret to anywhere: without a space after its colon, `X-Key:abc` is a key. So
//! it is the shape of a quotation that decides, not the setting that it belongs to.

use std::sync::LazyLock;

use regex::{Captures, Regex};

/// What stands for the part that is left out.
const HIDDEN: &str = "xxxxx";

/// So many letters and digits after a separator may be a secret. A port has fewer.
const SHORTEST_VALUE: usize = 6;

/// So many in a row are taken for a token, if there are both letters and digits.
const SHORTEST_TOKEN: usize = 12;

/// A text in backticks or in double quotes, or a word without the punctuation after it.
static QUOTATION: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"`([^`\n]*)`|"((?:[^"\\\n]|\\.)*)"|([^\s`"]*[^\s`":;,.])"#;
    Regex::new(pattern).expect("it is valid")
});

/// The message, with each quotation from `input` cut off where a secret may begin.
pub fn quotations(message: &str, input: &str) -> String {
    let mut lower = None;
    let hide = |found: &Captures<'_>| {
        let whole = &found[0];
        let quoted = found.iter().skip(1).flatten().next().map_or("", |it| it.as_str());
        let Some(start) = secret_start(quoted) else { return whole.to_owned() };
        // Parsers change the case, and messages escape some characters.
        let input = lower.get_or_insert_with(|| input.to_ascii_lowercase());
        let unescaped = quoted.split('\\').next().unwrap_or_default();
        if !input.contains(&unescaped.to_ascii_lowercase()) {
            return whole.to_owned();
        }
        whole.replacen(quoted, &format!("{}{HIDDEN}", &quoted[..start]), 1)
    };
    QUOTATION.replace_all(message, hide).into_owned()
}

/// Where a secret may begin: in the user of a URL, after a separator, or with a token.
fn secret_start(text: &str) -> Option<usize> {
    if text.contains('@') {
        return Some(0);
    }
    let value = text.find([':', '=', '?', ' ']).map(|at| at + 1).filter(|at| {
        text[*at..].chars().filter(|it| it.is_alphanumeric()).count() >= SHORTEST_VALUE
    });
    let token = text.split(|it: char| !it.is_ascii_alphanumeric()).find(|run| {
        let digits = run.bytes().filter(u8::is_ascii_digit).count();
        run.len() >= SHORTEST_TOKEN && (1..run.len()).contains(&digits)
    });
    value.into_iter().chain(token.and_then(|token| text.find(token))).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quotation_ends_where_a_secret_may_begin() {
        for (input, message, shown) in [
            ("{ X-Key:sesame }", "`X-Key:sesame` is no name", "`X-Key:xxxxx` is no name"),
            ("Me:Pw@db", "`me:pw@db` is no host", "`xxxxx` is no host"),
            (
                "a: https://h/T0/B0/k",
                "cannot read https://h/T0/B0/k: no",
                "cannot read https:xxxxx: no",
            ),
            ("a: Bearer sesame", "string \"Bearer sesame\", not", "string \"Bearer xxxxx\", not"),
            ("a: AUTH sesame\n", r#"found "AUTH sesame\n""#, r#"found "AUTH xxxxx""#),
            ("a: sk_0f8fad5bd9cb", "cannot read sk_0f8fad5bd9cb.", "cannot read sk_xxxxx."),
        ] {
            assert_eq!(quotations(message, input), shown);
        }
    }

    #[test]
    fn names_addresses_paths_and_examples_stay() {
        let input = "intervall: 5 sec, address: 10.0.0.1:8080, url: http://a, file: /etc/ca.pem";
        let message = "`intervall`, `5 sec`, `10.0.0.1:8080`, `http://`, /etc/ca.pem: use for \
                       example http://10.0.0.1:8080/healthz or `insecure: true`";
        assert_eq!(quotations(message, input), message);
    }
}
