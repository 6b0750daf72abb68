//! The recipes for excluded texts and for limits on JSON values do what the manual says.

use std::fs;

use serde_json::{Value, json};

use crate::support::daemon::{Daemon, program};

const RECIPES: &str = include_str!("../../docs/recipes.md");

/// A daemon that runs a recipe, and another whose keys stand in for the pages of `example.org`.
struct Recipe {
    daemon: Daemon,
    site: Daemon,
    _folders: [tempfile::TempDir; 2],
}

impl Recipe {
    fn start(heading: &str) -> Self {
        let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let site = Daemon::start(folders[0].path(), None);
        let (_, section) = RECIPES.split_once(&format!("## [{heading}]")).unwrap();
        let (_, block) = section.split_once("```yaml\n").unwrap();
        let (yaml, _) = block.split_once("```").unwrap();
        let urls = regex::Regex::new(r"https://example\.org/(\w+)").unwrap();
        let yaml = urls.replace_all(yaml, format!("http://{}/v1/kv/$1?raw", site.http));
        assert!(!yaml.contains("example"), "{yaml}");
        let file = folders[1].path().join("rollcall.yml");
        fs::write(&file, yaml.as_bytes()).unwrap();
        Self { daemon: Daemon::start(folders[1].path(), Some(&file)), site, _folders: folders }
    }

    /// Serves a body and probes the service. It must fail and say `failure`, or pass if that is empty.
    #[track_caller]
    fn assert(&self, service: &str, body: &str, failure: &str) {
        assert_eq!(self.site.send("PUT", &format!("/v1/kv/{service}"), body).status, 200);
        let check = format!("{service}-127.0.0.1-{}:http", self.site.http.port());
        let mut probe = program();
        probe.args(["probe", "--check", &check, "--http-addr", &self.daemon.http.to_string()]);
        let output = probe.output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.success(), failure.is_empty(), "{output:?}");
        assert!(said.contains(failure), "{output:?}");
    }
}

#[test]
fn the_recipe_for_a_text_that_must_not_appear_works() {
    let recipe = Recipe::start("A text that must not appear");
    let long = "word ".repeat(20_000);
    recipe.assert("blog", "Welcome", "");
    recipe.assert("blog", "Oh. Fatal error: x", r#""Fatal error: x"; expected no "Fatal error""#);
    recipe.assert("blog", "We are UNDER Maintenance", r#"contains "UNDER Maintenance""#);
    recipe.assert("blog", &long, "too long to rule out");
    recipe.assert("news", &long, "");
    recipe.assert("news", &format!("Fatal error {long}"), r#"expected no "Fatal error""#);
}

#[test]
fn the_recipe_for_limits_on_json_values_works() {
    let recipe = Recipe::start("Limits for JSON values");
    let good = json!({
        "status": "UP", "workers": 1, "waiting": 999, "disks": [{ "free": 0.5 }], "version": "1.2",
    });
    let with = |key: &str, value: Value| {
        let mut body = good.clone();
        body[key] = value;
        body.to_string()
    };
    recipe.assert("queue", &good.to_string(), "");
    recipe.assert("queue", "{}", "$.status is missing");
    for (key, value, failure) in [
        ("status", json!("DOWN"), r#"$.status is "DOWN"; expected anything but "DOWN""#),
        ("workers", json!(50), ""),
        ("workers", json!(0), "$.workers is 0; expected at least 1 and at most 50"),
        ("workers", json!(51), "$.workers is 51;"),
        ("waiting", json!(1000), "$.waiting is 1000; expected less than 1000"),
        ("disks", json!([{ "free": 1 }, { "free": 0.1 }]), "is 0.1; expected greater than 0.1"),
        ("version", json!("2-SNAPSHOT"), "expected no /SNAPSHOT/"),
        ("errors", json!([]), ""),
        ("errors", json!(["full"]), "$.errors has a length of 1; expected 0"),
    ] {
        recipe.assert("queue", &with(key, value), failure);
    }
}
