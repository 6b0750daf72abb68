//! Every example of a configuration in the guides is valid.

use std::fs;

use super::run;

const GUIDES: &[(&str, &str)] = &[
    ("quick-start", include_str!("../../../docs/quick-start.md")),
    ("recipes", include_str!("../../../docs/recipes.md")),
    ("consul", include_str!("../../../docs/consul.md")),
    ("status-page", include_str!("../../../docs/status-page.md")),
];

fn examples(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("yaml\n"))
}

#[test]
fn every_example_is_valid() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir(folder.join("consul.d")).unwrap();
    fs::write(folder.join("consul.d/a.hcl"), "service {\nname = \"a\"\ncheck { ttl = \"1h\" }\n}")
        .unwrap();
    for job in ["backup", "sync"] {
        fs::write(folder.join(format!("{job}.token")), "0123456789abcdef").unwrap();
    }
    for name in ["api.token", "client.secret", "shop.password"] {
        fs::write(folder.join(name), "secret").unwrap();
    }
    for (name, page) in GUIDES {
        assert!(examples(page).count() > 0, "{name}");
        for example in examples(page) {
            let here = example.replace("/etc/rollcall/", "").replace("/etc/", "");
            fs::write(folder.join("example.yml"), here).unwrap();
            // Whether pings are allowed depends on the host.
            let strict = if example.contains("icmp") { "" } else { " --strict" };
            let ran = run(folder, &format!("validate example.yml{strict}"));
            assert_eq!(ran.code, 0, "{name}:\n{example}\n{}", ran.err);
        }
    }
}

#[test]
fn every_type_of_check_has_a_recipe() {
    let recipes: String = examples(GUIDES[1].1).collect();
    for key in [
        "http",
        "tcp",
        "grpc",
        "udp",
        "h2ping",
        "certificate",
        "dns",
        "etcd",
        "icmp",
        "exec",
        "websocket",
        "steps",
    ] {
        assert!(recipes.contains(&format!("- {key}:")), "{key}");
    }
}
