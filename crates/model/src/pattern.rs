//! Patterns of service names, as every setting takes them that chooses services.

/// Whether a name is the pattern, or matches its wildcards `*`, `?` and `[]`.
pub fn matches(pattern: &str, name: &str) -> bool {
    // A name may itself contain what is a wildcard.
    pattern == name
        || pattern.strip_suffix('*').is_some_and(|prefix| name.starts_with(prefix))
        || (has_wildcard(pattern) && glob::Pattern::new(pattern).is_ok_and(|it| it.matches(name)))
}

pub fn any_matches(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, name))
}

/// The pattern that matches only this name.
pub fn escape(name: &str) -> String {
    glob::Pattern::escape(name)
}

pub fn has_wildcard(pattern: &str) -> bool {
    pattern.contains(['*', '?', '['])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_a_name_or_has_wildcards() {
        for (pattern, name, expected) in [
            ("web", "web", true),
            ("web", "web-1", false),
            ("web", "Web", false),
            ("api-*", "api-1", true),
            ("api-*", "api", false),
            ("*.shop", "web.shop", true),
            ("*.shop", "web.shop2", false),
            ("db-?", "db-a", true),
            ("db-[12]", "db-3", false),
            ("db-[12]", "db-[12]", true),
            ("db[*", "db[1]", true),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
