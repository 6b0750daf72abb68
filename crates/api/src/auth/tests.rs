//! Compares the decisions of roles with a model that tries every rule on every name.

use std::{collections::BTreeMap, sync::Arc};

use proptest::prelude::*;
use serde_json::json;

use super::{Caller, Level, Resource, role::Role};

type Rules = BTreeMap<String, Level>;

const LEVELS: [Level; 3] = [Level::Deny, Level::Read, Level::Write];

fn rules() -> impl Strategy<Value = Rules> {
    let pattern =
        (prop::collection::vec(prop::sample::select(&['a', 'A', 'b'][..]), 0..3), any::<bool>());
    let pattern = pattern.prop_map(|(letters, is_prefix)| {
        let star = (is_prefix || letters.is_empty()).then_some('*');
        letters.into_iter().chain(star).collect::<String>()
    });
    prop::collection::btree_map(pattern, prop::sample::select(&LEVELS[..]), 0..6)
}

/// All names up to one letter longer than a rule, with a letter that no rule has.
fn names() -> Vec<String> {
    let mut names = vec![String::new()];
    for at in 0..1 + 4 + 16 {
        let longer = ['a', 'A', 'b', 'z'].map(|letter| format!("{}{letter}", names[at]));
        names.extend(longer);
    }
    names
}

/// A role that has the rules for one resource, read as the configuration is.
fn role(resource: Resource, rules: &Rules) -> Arc<Role> {
    let rules: BTreeMap<_, _> =
        rules.iter().map(|(name, level)| (name, level.to_string())).collect();
    Arc::new(Role::new(&serde_json::from_value(json!({ resource.as_str(): rules })).unwrap()))
}

fn model(resource: Resource, rules: &Rules, name: &str) -> Level {
    let is_exact_case = matches!(resource, Resource::Keys | Resource::Events);
    let fold = |text: &str| if is_exact_case { text.to_owned() } else { text.to_lowercase() };
    let rank = |pattern: &str| match pattern.strip_suffix('*') {
        Some(prefix) => fold(name).starts_with(&fold(prefix)).then_some(prefix.len()),
        None => (fold(name) == fold(pattern)).then_some(usize::MAX),
    };
    let Some(best) = rules.keys().filter_map(|pattern| rank(pattern)).max() else {
        return Level::Deny;
    };
    rules.iter().filter(|(pattern, _)| rank(pattern) == Some(best)).map(|r| *r.1).min().unwrap()
}

fn named_resource() -> impl Strategy<Value = Resource> {
    prop::sample::select(Resource::ALL[..6].to_vec())
}

proptest! {
    #[test]
    fn a_caller_may_what_the_most_specific_rule_says(resource in named_resource(), rules in rules()) {
        let caller = Caller::new(None, &role(resource, &rules), None);
        let granted: Vec<_> =
            names().into_iter().map(|name| (model(resource, &rules, &name), name)).collect();
        for level in [Level::Read, Level::Write] {
            for (has, name) in &granted {
                prop_assert_eq!(caller.may(level, resource, name), *has >= level, "{}", name);
                prop_assert_eq!(caller.require(level, resource, name).is_ok(), *has >= level);
            }
            let any = granted.iter().any(|(has, _)| *has >= level);
            prop_assert_eq!(caller.may_any(level, resource), any);
            for (_, prefix) in granted.iter().filter(|(_, name)| name.len() < 3) {
                let mut below = granted.iter().filter(|(_, name)| name.starts_with(prefix));
                let all = below.all(|(has, _)| *has >= level);
                prop_assert_eq!(caller.may_all(level, resource, prefix), all, "{}", prefix);
            }
            for other in Resource::ALL.iter().copied().filter(|other| *other != resource) {
                prop_assert!(!caller.may_any(level, other));
            }
        }
    }

    #[test]
    fn a_caller_is_revoked_exactly_if_it_loses_a_permission(
        resource in named_resource(),
        old in rules(),
        changes in rules(),
        is_added in any::<bool>(),
    ) {
        let kept = old.clone().into_iter().filter(|_| is_added);
        let new: Rules = kept.chain(changes).collect();
        let before = Caller::new(None, &role(resource, &old), None);
        let after = Caller::new(None, &role(resource, &new), Some(&before));
        before.revoke_unless_continued(Some(&after));
        let loses = |name: &String| model(resource, &new, name) < model(resource, &old, name);
        prop_assert_eq!(before.is_revoked(), names().iter().any(loses));
        prop_assert!(!after.is_revoked());
    }
}
