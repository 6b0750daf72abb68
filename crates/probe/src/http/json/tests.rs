//! What is expected, and what is said of it.

use serde_json::json;

use super::*;

fn read(expectation: Value) -> Result<JsonExpectation, serde_json::Error> {
    serde_json::from_value(expectation)
}

#[track_caller]
fn check(expectation: Value, body: &Value) -> Option<String> {
    unmet(&[read(expectation).unwrap()], body.to_string().as_bytes())
}

#[test]
fn every_selected_value_must_be_as_expected() {
    let body = json!({ "up": [{ "n": "a", "s": 1 }, { "n": "b", "s": 1.0 }], "none": null });
    for met in [
        json!({ "path": "$.up[*].s", "equals": 1 }),
        json!({ "path": "$.up[?@.n == 'b'].s", "equals": 1 }),
        json!({ "path": "$.none", "equals": null }),
        json!({ "path": "$.up[0]", "equals": { "s": 1, "n": "a" } }),
        json!({ "path": "$..n", "matches": "^[ab]$" }),
        json!({ "path": "$.up[0]", "matches": "\"s\":1" }),
        json!({ "path": "$.up[?length(@.n) == 1]" }),
        json!({ "path": "$.up[?match(@.n, '[ab]')].s", "equals": 1 }),
        json!({ "path": "$..up[?@.s == $.up[0].s]..n", "matches": "^[ab]$" }),
        json!({ "path": "$.none", "exists": true }),
        json!({ "path": "$.down", "exists": false }),
    ] {
        assert_eq!(check(met.clone(), &body), None, "{met}");
    }
    for (unmet, text) in [
        (json!({ "path": "$.up[*].n", "equals": "a" }), "$.up[*].n is \"b\"; expected \"a\""),
        (json!({ "path": "$.down", "equals": "a" }), "$.down is missing; expected \"a\""),
        (json!({ "path": "$..n", "matches": "^a" }), "$..n is \"b\"; expected /^a/"),
        (json!({ "path": "$.down" }), "$.down is missing; expected a value"),
        (json!({ "path": "$.none", "exists": false }), "$.none is null; expected none"),
    ] {
        assert_eq!(check(unmet, &body).unwrap(), text);
    }
    let long = json!({ "a": "x".repeat(9000) });
    assert!(check(json!({ "path": "$.a", "equals": 1 }), &long).unwrap().len() < 100);
}

#[test]
fn a_value_is_unequal_less_or_greater() {
    let big = 9_007_199_254_740_993_u64;
    for (mut want, value, said) in [
        (json!({ "not_equals": "down" }), json!("up"), ""),
        (json!({ "not_equals": "down" }), json!(null), ""),
        (json!({ "not_equals": "1.1" }), json!("1.10"), ""),
        (json!({ "not_equals": big }), json!(big - 1), ""),
        (json!({ "not_equals": null }), json!(null), "is null; expected anything but null"),
        (json!({ "not_equals": 0 }), json!(0.0), "is 0.0; expected anything but 0"),
        (json!({ "not_equals": 0 }), json!("0"), "is \"0\"; expected anything but 0"),
        (json!({ "not_equals": "true" }), json!(true), "is true; expected anything but \"true\""),
        (json!({ "not_matches": "^d" }), json!("odd"), ""),
        (json!({ "not_matches": "^d" }), json!("down"), "is \"down\"; expected no /^d/"),
        (json!({ "less_than": 5 }), json!(4.9), ""),
        (json!({ "less_than": "10" }), json!("9"), ""),
        (json!({ "less_than": 5 }), json!(5), "is 5; expected less than 5"),
        (json!({ "less_than": 5 }), json!("10"), "is \"10\"; expected less than 5"),
        (json!({ "less_than": 5 }), json!(null), "is null; expected less than 5"),
        (json!({ "less_than": 5 }), json!(""), "is \"\"; expected less than 5"),
        (json!({ "at_most": 5 }), json!("NaN"), "is \"NaN\"; expected at most 5"),
        (json!({ "at_most": 5 }), json!(5.0), ""),
        (json!({ "at_most": 5, "optional": true }), json!(null), ""),
        (json!({ "greater_than": big - 1 }), json!(big), ""),
        (json!({ "greater_than": big - 1 }), json!(big.to_string()), ""),
        (json!({ "greater_than": -1 }), json!(u64::MAX), ""),
        (json!({ "greater_than": 0 }), json!(-0.0), "is -0.0; expected greater than 0"),
        (json!({ "at_least": 1, "at_most": 1 }), json!(1), ""),
        (
            json!({ "at_least": 1, "at_most": 2 }),
            json!(0),
            "is 0; expected at least 1 and at most 2",
        ),
        (json!({ "length": true, "equals": 1 }), json!("\u{e9}"), ""),
        (json!({ "length": true, "not_equals": 0 }), json!({ "a": 1 }), ""),
        (json!({ "length": true, "equals": 0 }), json!([7]), "has a length of 1; expected 0"),
        (json!({ "length": true, "equals": 0 }), json!(0), "is 0, which has no length; expected 0"),
    ] {
        want["path"] = "$.a".into();
        let expected = (!said.is_empty()).then(|| format!("$.a {said}"));
        assert_eq!(check(want.clone(), &json!({ "a": value })), expected, "{want} {value}");
    }
}

#[test]
fn a_comparison_is_for_all_values_and_needs_one_unless_it_is_optional() {
    let body = json!({ "a": [1, 7, 2] });
    for (want, said) in [
        (json!({ "path": "$.a[*]", "less_than": 8 }), None),
        (json!({ "path": "$.a[*]", "less_than": 7 }), Some("$.a[*] is 7; expected less than 7")),
        (
            json!({ "path": "$.a[*]", "not_equals": 2 }),
            Some("$.a[*] is 2; expected anything but 2"),
        ),
        (
            json!({ "path": "$.b", "not_equals": 2 }),
            Some("$.b is missing; expected anything but 2"),
        ),
        (json!({ "path": "$.b", "at_most": 2 }), Some("$.b is missing; expected at most 2")),
        (json!({ "path": "$.b", "not_equals": 2, "optional": true }), None),
    ] {
        assert_eq!(check(want, &body).as_deref(), said);
    }
}

#[test]
fn comparisons_that_cannot_be_meant_are_refused() {
    for (mut want, why) in [
        (json!({ "not_equals": 1, "at_most": 2 }), "only one of `equals`"),
        (json!({ "less_than": 1, "at_most": 2 }), "only one of `less_than` and `at_most`"),
        (json!({ "greater_than": 1, "at_least": 2 }), "only one of `greater_than` and `at_least`"),
        (json!({ "at_least": 2, "less_than": 2 }), "no number is within these bounds"),
        (json!({ "less_than": "5s" }), "expected a number"),
        (json!({ "less_than": null }), "expected a number"),
        (json!({ "length": true, "equals": "a" }), "`length` needs"),
        (json!({ "optional": true }), "`optional` needs"),
    ] {
        want["path"] = "$".into();
        let error = read(want).unwrap_err().to_string();
        assert!(error.starts_with(why), "{error}");
    }
}

#[test]
fn what_cannot_be_meant_is_refused() {
    let error = |expectation| read(expectation).unwrap_err().to_string();
    let both = json!({ "path": "$", "equals": 1, "exists": true });
    assert!(error(both).starts_with("only one of"));
    assert!(error(json!({ "path": "status" })).starts_with("invalid JSONPath (RFC 9535): at"));
    assert!(
        error(json!({ "path": "$[?match(@.a)]" })).starts_with("invalid JSONPath (RFC 9535): at")
    );
    assert!(error(json!({ "equals": 1 })).starts_with("missing field `path`"));
}

#[test]
fn a_path_that_costs_too_much_on_a_body_is_not_evaluated_and_says_so() {
    let deep = format!("{}1{}", "[".repeat(100), "]".repeat(100));
    let expectation = read(json!({ "path": "$..*..*..*..*", "exists": false })).unwrap();
    let text = unmet(&[expectation], deep.as_bytes()).unwrap();
    assert!(text.starts_with("$..*..*..*..* would take up to"), "{text}");
    assert!(
        text.ends_with("(101 values, 101 deep); at most 4000000 are allowed for all paths"),
        "{text}"
    );
}

#[test]
fn paths_share_what_they_may_cost() {
    let values = format!("[{}]", vec!["1"; 32_000].join(","));
    let one = || read(json!({ "path": "$[?@ && @ && @ && @ && @ && @ && @ && @ == 1]" })).unwrap();
    let expected: Vec<_> = std::iter::repeat_with(one).take(16).collect();
    assert_eq!(unmet(&expected[..4], values.as_bytes()), None);
    let text = unmet(&expected, values.as_bytes()).unwrap();
    assert!(text.contains("are allowed for all paths"), "{text}");
}

#[test]
fn an_expression_does_not_look_at_a_text_again_and_again() {
    let deep = |levels: usize| {
        format!("{}\"{}\"{}", "[".repeat(levels), "a".repeat(50_000), "]".repeat(levels))
    };
    let all = || [read(json!({ "path": "$..*", "matches": "a" })).unwrap()];
    assert_eq!(unmet(&all(), deep(4).as_bytes()), None);
    let text = unmet(&all(), deep(6).as_bytes()).unwrap();
    assert_eq!(text, "$..* selects more than 262144 bytes");
}
