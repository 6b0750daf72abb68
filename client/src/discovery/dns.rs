//! Finds instances by SRV records.

use std::{error::Error, net::SocketAddr, time::Duration};

use hickory_resolver::{
    Resolver,
    config::{ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig},
    net::runtime::TokioRuntimeProvider,
    proto::rr::{Name, RData, Record, RecordType},
};
use tokio::time::timeout;

use crate::Instance;

const TIMEOUT: Duration = Duration::from_secs(2);

/// The instances under a name, with what is `known` about them besides.
///
/// An empty answer is an error: a server says the same if it does not serve the domain, or hides the
/// service.
pub(super) async fn look_up(
    server: SocketAddr,
    name: &str,
    known: &[Instance],
) -> Result<Vec<Instance>, Box<dyn Error + Send + Sync>> {
    // Over UDP, an answer holds only a few instances.
    let mut connection = ConnectionConfig::tcp();
    connection.port = server.port();
    let servers = vec![NameServerConfig::new(server.ip(), true, vec![connection])];
    let config = ResolverConfig::from_name_servers(servers);
    let mut builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
    builder.options_mut().use_hosts_file = ResolveHosts::Never;
    let (resolver, name) = (builder.build()?, Name::from_ascii(name)?);
    let answer = timeout(TIMEOUT, resolver.lookup(name, RecordType::SRV)).await??;
    let instance = |record: &Record| {
        let RData::SRV(srv) = &record.data else { return None };
        let mut addresses = answer.additionals().iter().filter(|extra| extra.name == srv.target);
        let host = addresses.find_map(|extra| extra.data.ip_addr()).map_or_else(
            || srv.target.to_ascii().trim_end_matches('.').to_owned(),
            |ip| ip.to_string(),
        );
        let known = known.iter().find(|one| one.port == srv.port && one.host == host);
        Some(known.cloned().unwrap_or(Instance { host, port: srv.port, ..Instance::default() }))
    };
    let mut found: Vec<_> = answer.answers().iter().filter_map(instance).collect();
    found.retain(|one| one.port > 0);
    // The server shuffles them.
    found.sort_by_cached_key(Instance::address);
    if found.is_empty() { Err("no instance has a port".into()) } else { Ok(found) }
}
