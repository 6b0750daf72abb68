//! The limits on the metadata of services.

use std::fmt::Display;

/// Most entries per instance.
const MOST: usize = 64;

/// The longest key and value, in bytes.
const LONGEST_KEY: usize = 128;
const LONGEST_VALUE: usize = 512;

/// The prefix of keys that Consul reserves for itself.
const RESERVED: &str = "consul-";

/// Checks the metadata of an instance against Consul's limits. The error is Consul's text.
pub fn validate<'a, T, I>(pairs: I) -> Result<(), String>
where
    T: AsRef<str> + Display + 'a,
    I: IntoIterator<Item = (&'a T, &'a T), IntoIter: ExactSizeIterator>,
{
    let pairs = pairs.into_iter();
    let found = pairs.len();
    if found > MOST {
        return Err(format!(
            "Node metadata cannot contain more than {MOST} key/value pairs, found {found}"
        ));
    }
    for (key, value) in pairs {
        pair(key.as_ref(), value.as_ref())
            .map_err(|text| format!("Couldn't load metadata pair ('{key}', '{value}'): {text}"))?;
    }
    Ok(())
}

fn pair(key: &str, value: &str) -> Result<(), String> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if key.is_empty() {
        return Err("Key cannot be blank".to_owned());
    }
    if !key.chars().all(is_word) {
        return Err("Key contains invalid characters".to_owned());
    }
    if key.len() > LONGEST_KEY {
        return Err(format!("Key is too long (limit: {LONGEST_KEY} characters)"));
    }
    if key.starts_with(RESERVED) {
        return Err(format!("Key prefix '{RESERVED}' is reserved for internal use"));
    }
    if value.len() > LONGEST_VALUE {
        return Err(format!("Value is too long (limit: {LONGEST_VALUE} characters)"));
    }
    Ok(())
}
