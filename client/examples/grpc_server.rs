//! A gRPC server that is registered as an instance of `demo` while it runs.
//!
//! `grpc_server LISTEN [DELAY_MS]`. `ROLLCALL_GRPC` is the registry's URL.

#![allow(clippy::print_stderr, reason = "an example tells what it does")]

use std::{env, error::Error, net::SocketAddr, time::Duration};

use futures_util::stream::Empty;
use rollcall_client::{Client, Service};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};
use tonic::{
    Request, Response, Status,
    metadata::AsciiMetadataValue,
    transport::{Server, server::TcpIncoming},
};
use tonic_health::pb::{
    HealthCheckRequest, HealthCheckResponse,
    health_check_response::ServingStatus,
    health_server::{Health, HealthServer},
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = env::args().skip(1);
    let listen: SocketAddr = args.next().ok_or("usage: grpc_server LISTEN [DELAY_MS]")?.parse()?;
    let delay = Duration::from_millis(args.next().map_or(Ok(0), |text| text.parse())?);
    let url = env::var("ROLLCALL_GRPC").unwrap_or_else(|_| "http://127.0.0.1:8502".to_owned());
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;

    // Listen first, so that nobody is sent to a closed port.
    let incoming = TcpIncoming::bind(listen)?.with_nodelay(Some(true));
    let address = incoming.local_addr()?;
    let service = Service::new("demo", address.ip().to_string(), address.port());
    let registration = Client::builder(url).build()?.register(service).await?;
    eprintln!("serving at {address}; registry: {:?}", registration.listing());

    let stopping = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        if let Err(error) = registration.deregister().await {
            eprintln!("not deregistered: {error}");
        }
        // Serve on until the callers have heard of it.
        sleep(Duration::from_millis(200)).await;
    };
    let demo = HealthServer::new(Demo { address: address.to_string().parse()?, delay });
    Ok(Server::builder().serve_with_incoming_shutdown(demo, incoming, stopping).await?)
}

/// Stands for the program's own service. It implements gRPC's health service, which needs no proto file.
struct Demo {
    address: AsciiMetadataValue,
    delay: Duration,
}

#[tonic::async_trait]
impl Health for Demo {
    async fn check(
        &self,
        _: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        sleep(self.delay).await;
        let mut response =
            Response::new(HealthCheckResponse { status: ServingStatus::Serving.into() });
        response.metadata_mut().insert("served-by", self.address.clone());
        Ok(response)
    }

    type WatchStream = Empty<Result<HealthCheckResponse, Status>>;

    async fn watch(
        &self,
        _: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        Err(Status::unimplemented("only Check is served"))
    }
}
