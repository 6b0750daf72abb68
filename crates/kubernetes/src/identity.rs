//! Tells one installation of the hub from another, without a permission and without anything that can be deleted.

use arcstr::ArcStr;
use ring::digest::{Context, SHA256};

/// A digest of the authority that a cluster's API server is trusted by, and of the daemon's namespace.
pub struct ClusterId(Context);

impl ClusterId {
    pub(super) fn of(config: &kube::Config) -> Self {
        let mut digest = Context::new(&SHA256);
        // From inside, most clusters have the same address.
        match &config.root_cert {
            Some(authorities) => digest.update(&authorities.concat()),
            None => digest.update(config.cluster_url.to_string().as_bytes()),
        }
        digest.update(config.default_namespace.as_bytes());
        Self(digest)
    }

    /// What all replicas of the hub with this name have in common, and no other hub.
    pub fn hub(mut self, name: &str) -> ArcStr {
        self.0.update(format!("/{name}").as_bytes());
        let digest = self.0.finish();
        let first = digest.as_ref().first_chunk().expect("a digest has 32 bytes");
        arcstr::format!("{:016x}", u64::from_be_bytes(*first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(url: &str, authority: Option<&str>, namespace: &str, name: &str) -> ArcStr {
        let mut config = kube::Config::new(url.parse().unwrap());
        config.root_cert = authority.map(|it| vec![it.into()]);
        config.default_namespace = namespace.into();
        ClusterId::of(&config).hub(name)
    }

    #[test]
    fn hubs_differ_by_their_cluster_namespace_and_name() {
        let own = id("https://10.96.0.1", Some("a"), "rollcall", "hub");
        assert_eq!(own, id("https://api.example", Some("a"), "rollcall", "hub"));
        assert_ne!(own, id("https://10.96.0.1", Some("b"), "rollcall", "hub"));
        assert_ne!(own, id("https://10.96.0.1", Some("a"), "other", "hub"));
        assert_ne!(own, id("https://10.96.0.1", Some("a"), "rollcall", "other"));
        assert_ne!(id("https://a", None, "n", "hub"), id("https://b", None, "n", "hub"));
    }
}
