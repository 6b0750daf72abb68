//! What a member of a cluster needs: an etcd that takes its writes, and the services that it shares.

use futures_util::future::join_all;

use rollcall_model::{pattern, spelling::nearest};
use rollcall_outbound::{
    etcd::{self, Client},
    proxy::Proxies,
};

use super::{Finding, Level};
use crate::daemon::config::Settings;

/// Warns of each entry of `shared_services` that matches no configured service.
pub(super) fn shared_services(config: &Settings) -> Vec<Finding> {
    let names = || config.registrations.iter().map(|it| it.instance.service.as_str());
    let patterns = config.cluster.iter().flat_map(|cluster| &cluster.shared_services);
    let unmatched = patterns.filter(|it| !names().any(|name| pattern::matches(it, name)));
    let finding = |entry: &String| {
        let text = format!("`{entry}` in `cluster.shared_services` matches no configured service");
        let meant = nearest(entry, names()).map(|name| format!("did you mean `{name}`? "));
        let help = "every daemon probes a service that is not shared, and registers it as its own";
        Finding::warning("shared services", text, format!("{}{help}", meant.unwrap_or_default()))
    };
    unmatched.map(finding).collect()
}

/// Tries every member of etcd as the daemon would use it. Nothing is written.
pub(super) async fn members(config: &Settings) -> Vec<Finding> {
    const SUBJECT: &str = "etcd";
    let Some(cluster) = &config.cluster else { return Vec::new() };
    let (prefix, proxies) = (cluster.prefix(), config.outbound.proxies().unwrap_or_default());
    let one = |endpoint: &String| {
        let alone = etcd::Config { endpoints: vec![endpoint.clone()], ..cluster.etcd.clone() };
        Box::pin(try_member(alone, &proxies, &prefix))
    };
    let results = join_all(cluster.etcd.endpoints.iter().map(one)).await;
    let (working, all) = (results.iter().filter(|it| it.is_ok()).count(), results.len());
    let level = if working == 0 { Level::Error } else { Level::Warning };
    let finding =
        |(text, help): (String, &str)| Finding { level, ..Finding::error(SUBJECT, text, help) };
    let failed = results.into_iter().filter_map(Result::err);
    let text = format!("{working} of {all} endpoints take reads and writes under {prefix}");
    let summary = (working > 0).then(|| Finding::ok(SUBJECT, text));
    summary.into_iter().chain(failed.map(finding)).collect()
}

/// Fails with what is wrong and what to change.
async fn try_member(
    config: etcd::Config,
    proxies: &Proxies,
    prefix: &str,
) -> Result<(), (String, &'static str)> {
    const UNREACHABLE: &str = "start it, or correct the firewall or `cluster.etcd`";
    let (address, key) = (config.addresses().concat(), format!("{prefix}space"));
    let client = Client::through(&config, proxies).map_err(|text| (text, UNREACHABLE))?;
    let tried = async {
        client.get(key.as_str()).await?;
        client.try_write(&key).await
    };
    tried.await.map_err(|error| {
        if error.is_full() {
            (format!("{address} is out of space"), "compact, defragment and disarm its alarm")
        } else if matches!(error, etcd::Error::Refused(_)) {
            let help = "correct the credentials, or let the user read and write `cluster.prefix`";
            (format!("{address}: {error}"), help)
        } else {
            // The error names the member.
            (error.to_string(), UNREACHABLE)
        }
    })
}
