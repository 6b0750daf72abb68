//! The gRPC service `rollcall.v1.Registry`, as `proto/rollcall/v1/registry.proto` describes it.

use std::sync::Arc;

use http::Extensions;
use serde_json::json;
use tonic::{Request, Response, Status, Streaming, codec::CompressionEncoding};

use rollcall_agent::register::Terms;
use rollcall_definition::{ServiceDefinition, decode_json};

use super::{
    calls::{Calls, Messages, write},
    heartbeats::Heartbeats,
    pb::{
        self,
        registry_server::{Registry, RegistryServer},
    },
    watch::{Tokens, Watch},
};
use crate::{
    auth::{Caller, Denied, Level, Resource},
    overload::{Kind, Permit},
    owner::token,
    params::Params,
    places::Places,
};

/// Maximum size of a request in bytes, as for registrations and results over HTTP.
const MAX_REQUEST: usize = 512 * 1024;

/// Maximum number of concurrent heartbeat streams.
const MAX_HEARTBEAT_STREAMS: usize = 100_000;

/// The registry service.
pub(crate) fn service(calls: Arc<Calls>) -> RegistryServer<Handlers> {
    let streams = Places::new("heartbeat streams", MAX_HEARTBEAT_STREAMS);
    RegistryServer::new(Handlers { calls, streams, tokens: Tokens::default() })
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_REQUEST)
}

#[derive(Debug)]
pub(crate) struct Handlers {
    calls: Arc<Calls>,
    streams: Places,
    tokens: Tokens,
}

#[tonic::async_trait]
impl Registry for Handlers {
    async fn register(
        &self,
        mut request: Request<pb::RegisterRequest>,
    ) -> Result<Response<pb::RegisterResponse>, Status> {
        const CALL: &str = "rollcall.v1.Registry/Register";
        let caller = self.calls.admit(&mut request, Kind::Write)?;
        let (metadata, request, wanted) = request.into_parts();
        let id = if wanted.id.is_empty() { &wanted.service } else { &wanted.id };
        let allowed = caller
            .require(Level::Write, Resource::Services, &wanted.service)
            .and_then(|()| caller.require_own_instance(&self.calls.view, id));
        self.require(allowed, &request, CALL).await?;
        let check_id = format!("service:{id}");
        let definition = definition(&wanted, id, &check_id)?;
        let token =
            caller.owner().unwrap_or_else(|| token(&Params::parse(None), metadata.as_ref()));
        let terms = Terms { replaces_checks: false, respects_owner: true, token };
        let agent = Arc::clone(&self.calls.view.agent);
        let work = async move { agent.register_instance(&definition, terms).await };
        write(&self.calls, &request, CALL, work).await?;
        Ok(Response::new(pb::RegisterResponse { check_id }))
    }

    async fn deregister(
        &self,
        mut request: Request<pb::DeregisterRequest>,
    ) -> Result<Response<pb::DeregisterResponse>, Status> {
        const CALL: &str = "rollcall.v1.Registry/Deregister";
        let caller = self.calls.admit(&mut request, Kind::Write)?;
        let (_, request, pb::DeregisterRequest { id }) = request.into_parts();
        let allowed = require_any(&caller, Level::Write, Resource::Services)
            .and_then(|()| caller.require_own_instance(&self.calls.view, &id));
        self.require(allowed, &request, CALL).await?;
        let agent = Arc::clone(&self.calls.view.agent);
        write(&self.calls, &request, CALL, async move { agent.deregister(&id).await }).await?;
        Ok(Response::new(pb::DeregisterResponse {}))
    }

    type HeartbeatStream = Messages<pb::HeartbeatResponse>;

    async fn heartbeat(
        &self,
        mut request: Request<Streaming<pb::HeartbeatRequest>>,
    ) -> Result<Response<Self::HeartbeatStream>, Status> {
        let caller = self.calls.admit(&mut request, Kind::Heartbeat)?;
        let (_, mut request, incoming) = request.into_parts();
        // Each heartbeat takes a permit of its own.
        request.remove::<Arc<Permit>>();
        let allowed = require_any(&caller, Level::Write, Resource::Nodes)
            .or_else(|_| require_any(&caller, Level::Write, Resource::Services));
        self.require(allowed, &request, Heartbeats::CALL).await?;
        let place = self.streams.take(&caller)?;
        let heartbeats = Heartbeats::new(Arc::clone(&self.calls), request, place);
        Ok(Response::new(self.calls.until_ended(caller, heartbeats.answer(incoming))))
    }

    type WatchStream = Messages<pb::WatchResponse>;

    async fn watch(
        &self,
        mut request: Request<pb::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let caller = self.calls.admit(&mut request, Kind::Read)?;
        let (_, request, wanted) = request.into_parts();
        // Without any node, every service would seem to have no instances.
        let allowed = caller
            .require(Level::Read, Resource::Services, &wanted.service)
            .and_then(|()| require_any(&caller, Level::Read, Resource::Nodes));
        self.require(allowed, &request, "rollcall.v1.Registry/Watch").await?;
        if wanted.service.is_empty() {
            return Err(Status::invalid_argument("service is required"));
        }
        let place = self.calls.watches.take(&caller)?;
        let catalog = Arc::clone(self.calls.view.catalog());
        if catalog.read().index() == 0 {
            return Err(Status::unavailable("the catalog has not been read yet"));
        }
        let watch = Watch::new(catalog, &wanted.service, caller.clone(), &self.tokens, place);
        Ok(Response::new(self.calls.until_ended(caller, watch.messages(&wanted.resume_token))))
    }
}

impl Handlers {
    async fn require(
        &self,
        allowed: Result<(), Denied>,
        request: &Extensions,
        call: &str,
    ) -> Result<(), Status> {
        match allowed {
            Ok(()) => Ok(()),
            Err(denied) => Err(self.calls.refuse(request, call, denied).await),
        }
    }
}

/// Requires a permission on at least one name.
fn require_any(caller: &Caller, level: Level, resource: Resource) -> Result<(), Denied> {
    if caller.may_any(level, resource) { Ok(()) } else { caller.require(level, resource, "") }
}

/// The registration in Consul's form, which is how it is validated and stored.
fn definition(
    wanted: &pb::RegisterRequest,
    id: &str,
    check_id: &str,
) -> Result<Box<ServiceDefinition>, Status> {
    if wanted.ttl_ms == 0 {
        return Err(Status::invalid_argument("ttl_ms is required"));
    }
    let mut check = json!({ "CheckID": check_id, "TTL": format!("{}ms", wanted.ttl_ms) });
    if wanted.deregister_after_ms > 0 {
        check["DeregisterCriticalServiceAfter"] =
            json!(format!("{}ms", wanted.deregister_after_ms));
    }
    let definition = json!({
        "Name": wanted.service, "ID": id, "Address": wanted.address, "Port": wanted.port,
        "Tags": wanted.tags, "Meta": wanted.meta, "Check": check,
    });
    decode_json(definition.to_string().as_bytes())
        .map_err(|error| Status::invalid_argument(error.to_string()))
}
