//! Keeps secrets out of error messages that quote their input, and out of what other programs have written.
//!
//! A mistake can move a secret to anywhere: without a space after its colon, `X-Key:abc` is a key. So
//! it is the shape of a quotation that decides, not the setting that it belongs to.

use std::{borrow::Cow, sync::LazyLock};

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

/// The forms in which logs have passwords. In each, the only group is the secret.
static PASSWORD: LazyLock<Regex> = LazyLock::new(|| {
    // The password in a URL may have any character, since such a mistake is a reason to log the URL.
    let in_address = [r"://[^ \t\r\n:/]*:([^ \t\r\n]+)@", r#":([^ \t\r\n"']+)@(?:tcp|unix)\("#];
    forms("pass(?:word|wd)?|pwd", &in_address)
});

/// The same for keys and tokens.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let bare = ["://([A-Za-z0-9_.~-]{16,})@", "(?:Bearer|Basic) ([A-Za-z0-9+/._=-]{16,})"];
    forms("secret|token|(?:api|access|secret|account)[_-]?key|sig(?:nature)?", &bare)
});

/// Matches the `others`, and the value of a setting or of a JSON key whose name ends in one of the `names`.
fn forms(names: &str, others: &[&str]) -> Regex {
    let assigned = format!(r#"(?i-u:{names})=(?:"([^"]+)"|'([^']+)'|([^ \t\r\n"'&;]+))"#);
    let in_json = format!(r#"(?i-u:{names})["'] ?: ?["']([^"']+)"#);
    Regex::new(&[&others.join("|"), &assigned, &in_json].map(String::as_str).join("|"))
        .expect("it is valid")
}

/// Another program's text, without the credentials that can be told by their form. Call it before the text is cut.
pub fn credentials(text: &str) -> String {
    hide(&TOKEN, &passwords(text)).into_owned()
}

/// The same, but only for passwords.
pub fn passwords(text: &str) -> Cow<'_, str> {
    hide(&PASSWORD, text)
}

fn hide<'a>(forms: &Regex, text: &'a str) -> Cow<'a, str> {
    forms.replace_all(text, |found: &Captures<'_>| {
        let mut groups = found.iter().flatten();
        let (Some(whole), Some(secret)) = (groups.next(), groups.next()) else {
            return found[0].to_owned();
        };
        // An image may be named by a port and a digest.
        if text[secret.end()..].starts_with("@sha256:") {
            return whole.as_str().to_owned();
        }
        [&text[whole.start()..secret.start()], HIDDEN, &text[secret.end()..whole.end()]].concat()
    })
}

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
    fn credentials_are_hidden_in_what_programs_log() {
        for form in [
            "cannot connect to postgres://app:SECRET@db:5432/shop: refused",
            "redis://:SECRET@redis",
            "smtp://me@example.org:SECRET@smtp.example.org",
            "dial app:SECRET@tcp(db:3306)/shop",
            "host=db password=SECRET dbname=shop",
            "Server=db;Pwd=SECRET;User=app",
            "DB_PASSWORD='SECRET' is wrong",
            "GET /v1?access_token=SECRET&page=2",
            r#"{"apiKey": "SECRET", "user": "app"}"#,
        ] {
            for secret in ["hunter2", "p@s/s:w0rd"] {
                let logged = form.replace("SECRET", secret);
                let shown = credentials(&logged);
                assert!(!shown.contains("w0rd") && !shown.contains("hunter"), "{shown}");
            }
            assert_eq!(credentials(&form.replace("SECRET", "a1")), form.replace("SECRET", HIDDEN));
        }
        assert_eq!(credentials("Bearer eyJhbGciOi.eyJzdWIi.c2ln"), "Bearer xxxxx");
        assert_eq!(credentials("https://ghp_0123456789abcdef@git/a"), "https://xxxxx@git/a");
    }

    #[test]
    fn what_only_speaks_of_credentials_stays() {
        for text in [
            r#"secret "db" not found"#,
            r#"password authentication failed for user "app""#,
            "failed to fetch anonymous token: 401 Unauthorized",
            "docker://registry:5000/web@sha256:0af7 not found",
            "ssh://git@host:22/repo, http://db:5432/ and ops@example.org",
            "Basic authentication is required",
        ] {
            assert_eq!(credentials(text), text);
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
