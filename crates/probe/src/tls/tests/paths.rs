//! Which certificates count: those on the verified path, on every hop.

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use rollcall_model::{Validity, clock};

use super::*;
use crate::tls::{
    chain_validity,
    testing::{serve, server_config},
};

const DAY: i64 = 86_400;

/// Days from now.
type Days = (i64, i64);

/// A name with its key.
struct Party(&'static str, KeyPair);

fn today() -> i64 {
    static START: std::sync::LazyLock<i64> = std::sync::LazyLock::new(|| clock::now().millis());
    *START / 1000
}

fn dated(params: &mut CertificateParams, (first, last): Days) {
    let at = |day: i64| {
        date_time_ymd(1970, 1, 1) + Duration::from_secs((today() + day * DAY).unsigned_abs())
    };
    (params.not_before, params.not_after) = (at(first), at(last));
}

impl Party {
    fn new(name: &'static str) -> Self {
        Self(name, KeyPair::generate().unwrap())
    }

    fn params(&self) -> CertificateParams {
        let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, self.0);
        if self.0 != "leaf" {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        params
    }

    fn by(&self, issuer: &Self, days: Days) -> rcgen::Certificate {
        let mut params = self.params();
        dated(&mut params, days);
        params.signed_by(&self.1, &Issuer::new(issuer.params(), &issuer.1)).unwrap()
    }

    /// Probes a server with this key and chain.
    async fn ask(
        &self,
        chain: &[&rcgen::Certificate],
        roots: &[&rcgen::Certificate],
    ) -> Observation {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, roots.iter().map(|it| it.pem()).collect::<String>()).unwrap();
        let chain: Vec<CertificateDer<'_>> = chain.iter().map(|it| it.der().clone()).collect();
        let key = PrivateKeyDer::try_from(self.1.serialize_der()).unwrap();
        let config = server_config().with_no_client_auth().with_single_cert(chain, key).unwrap();
        let server = serve("", config).await;
        let spec = match roots {
            [] => json!({ "trust": false }),
            _ => json!({ "tls": { "ca_file": file.path() } }),
        };
        ask(&target(&AnySpec::Certificate(testing::spec(spec)), server.endpoint())).await
    }
}

/// The validity of the certificate that expires first.
fn first(observation: &Observation) -> Days {
    let Validity { start, expiry } =
        chain_validity(observation.certificate.as_ref().unwrap()).unwrap();
    let day = |at: Timestamp| (at.millis() / 1000 - today()) / DAY;
    (day(start), day(expiry))
}

#[tokio::test]
async fn only_the_path_that_lasts_longest_counts() {
    let [old, root, mid, leaf] = ["old", "root", "mid", "leaf"].map(Party::new);
    let (anchor, ending) = (root.by(&root, (-900, 900)), root.by(&root, (-900, 9)));
    let (own, between) = (leaf.by(&mid, (-10, 80)), mid.by(&root, (-500, 500)));
    let (cross, short) = (root.by(&old, (-900, -30)), mid.by(&root, (-400, 5)));
    let forged = Party::new("mid").by(&old, (-1, 700));
    for (chain, roots, expected, days) in [
        (vec![&own, &between, &cross], vec![&anchor], "success", (-10, 80)),
        (vec![&own, &short, &between], vec![&anchor], "success", (-10, 80)),
        (vec![&own, &between], vec![&ending, &anchor], "success", (-10, 80)),
        (vec![&own, &short], vec![&anchor], "warning tls_expired", (-400, 5)),
        (vec![&own, &forged, &short], vec![&anchor], "warning tls_expired", (-400, 5)),
        (vec![&own, &between], vec![&ending], "warning tls_expired", (-900, 9)),
        (vec![&own, &forged], vec![&anchor], "failure tls_untrusted", (-10, 80)),
        (vec![&own, &short], vec![], "warning tls_expired", (-400, 5)),
        (vec![&own, &cross], vec![], "success", (-10, 80)),
    ] {
        let seen = leaf.ask(&chain, &roots).await;
        assert_eq!((verdict(&seen).as_str(), first(&seen)), (expected, days), "{seen:?}");
    }
}

#[tokio::test]
async fn a_missing_intermediate_is_called_that() {
    let [other, root, mid, leaf] = ["other", "root", "mid", "leaf"].map(Party::new);
    let days = (-10, 80);
    let (anchor, stranger) = (root.by(&root, days), other.by(&other, days));
    let (own, between) = (leaf.by(&mid, days), mid.by(&root, days));
    for (chain, roots, detail) in [
        (vec![&own], &anchor, "has a missing intermediate, `CN=mid`"),
        (vec![&own, &anchor], &anchor, "missing intermediate"),
        (vec![&own, &between], &stranger, "its chain ends at `CN=root`"),
        (vec![&own, &between, &anchor], &stranger, "its issuer is unknown; add the CA"),
    ] {
        let seen = leaf.ask(&chain, &[roots]).await;
        check(&seen, "failure tls_untrusted", seen.certificate_expiry(), detail);
    }
}

#[tokio::test]
async fn the_most_urgent_certificate_of_all_hops_is_reported() {
    let (authority, stranger) = (Authority::new("ours"), Authority::new("other"));
    let (soon, late, fresh) = ((-80, 10), (-10, 80), (-1, 5));
    for (hops, last, expected, days) in [
        ([soon, late, late], &authority, "success 200", soon),
        ([late, soon, late], &authority, "success 200", soon),
        ([late, late, soon], &authority, "success 200", soon),
        ([fresh, soon, fresh], &authority, "success 200", soon),
        ([soon, soon, late], &stranger, "failure tls_untrusted 302", late),
    ] {
        let mut servers = vec![last.serve(|params| dated(params, hops[2])).await];
        for days in [hops[1], hops[0]] {
            let next = servers.last().unwrap().address;
            let answer = format!("HTTP/1.1 302 x\r\nLocation: https://{next}/\r\n\r\n");
            servers.push(authority.serve_saying(&answer, |params| dated(params, days)).await);
        }
        let json = json!({ "tls": authority.trust(&json!({})), "follow_redirects": 2 });
        let seen = ask(&target(&AnySpec::Http(testing::spec(json)), servers[2].endpoint())).await;
        assert_eq!((verdict(&seen).as_str(), first(&seen)), (expected, days), "{hops:?}");
    }
}
