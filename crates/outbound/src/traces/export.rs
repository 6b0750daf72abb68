//! Sends spans to the collector in batches.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use opentelemetry::KeyValue;
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{
    Protocol as Otlp, RetryPolicy, SpanExporter, WithExportConfig as _, WithHttpConfig as _,
    WithTonicConfig as _,
};
use opentelemetry_sdk::{
    Resource,
    resource::{EnvResourceDetector, TelemetryResourceDetector},
    trace::{SpanData, SpanExporter as _},
};
use prometheus::IntCounter;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use rollcall_runtime::build;

use super::{Settings, Tracer, Transport};
use crate::{
    Outbound,
    http::{Client, Error},
};

/// How many probes and requests may wait for export.
const QUEUE: usize = 2048;

/// How many of them go into one request.
const BATCH: usize = 128;

/// How long spans gather, and how long a daemon that stops waits for the last ones.
const GATHER: Duration = Duration::from_secs(1);

/// The task that exports what a [`Tracer`] records.
#[derive(Debug)]
pub struct Exporter {
    /// With the time when it was made.
    otlp: (SpanExporter, Instant),
    resource: Resource,
    protocol: Transport,
    client: Arc<Client>,
    queue: mpsc::Receiver<Vec<SpanData>>,
    exported: IntCounter,
    dropped: IntCounter,
}

/// Makes a tracer and its exporter. Connects to nothing yet.
pub fn start(
    settings: &Settings,
    node: &str,
    outbound: &Outbound,
) -> Result<(Tracer, Exporter), String> {
    let client = Arc::new(Client::new(settings.destination.clone(), outbound));
    let resource = resource(node);
    let otlp = (connect(settings.protocol, &client, &resource)?, Instant::now());
    let (sender, queue) = mpsc::channel(QUEUE);
    let [exported, dropped] =
        ["exported", "dropped"].map(|it| outbound.spans.with_label_values(&[it]));
    let tracer = Tracer::new(settings, sender, dropped.clone());
    Ok((
        tracer,
        Exporter { otlp, resource, protocol: settings.protocol, client, queue, exported, dropped },
    ))
}

fn connect(
    protocol: Transport,
    client: &Arc<Client>,
    resource: &Resource,
) -> Result<SpanExporter, String> {
    // The client makes the retries.
    let (builder, once) = (SpanExporter::builder(), RetryPolicy::disabled());
    let otlp = match protocol {
        Transport::Http => builder
            .with_http()
            .with_protocol(Otlp::HttpBinary)
            .with_endpoint(client.url().as_str())
            .with_http_client(Http(Arc::clone(client)))
            .with_retry_policy(once)
            .build(),
        Transport::Grpc => builder
            .with_tonic()
            .with_protocol(Otlp::Grpc)
            .with_channel(client.grpc_channel())
            .with_retry_policy(once)
            .build(),
    };
    let mut otlp = otlp.map_err(|error| error.to_string())?;
    otlp.set_resource(resource);
    Ok(otlp)
}

/// The standard variables take precedence.
fn resource(node: &str) -> Resource {
    let name = std::env::var("OTEL_SERVICE_NAME").ok().filter(|name| !name.is_empty());
    Resource::builder_empty()
        .with_service_name("rollcall")
        .with_attribute(KeyValue::new("service.version", build::VERSION))
        .with_attribute(KeyValue::new("service.instance.id", node.to_owned()))
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_detector(Box::new(EnvResourceDetector::new()))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
        .build()
}

impl Exporter {
    pub async fn run(mut self, stop: CancellationToken) {
        let mut is_failing = false;
        let exporting = async {
            loop {
                if self.queue.len() < BATCH {
                    sleep(GATHER).await;
                }
                let result = self.export().await;
                if let Err(error) = &result
                    && !is_failing
                {
                    warn!(receiver = self.client.name(), error, "Cannot export traces");
                }
                is_failing = result.is_err();
            }
        };
        stop.run_until_cancelled(exporting).await;
        if !self.queue.is_empty() {
            drop(timeout(GATHER, self.export()).await);
        }
    }

    /// Waits for spans, and sends one batch. Spans that cannot be sent are dropped.
    async fn export(&mut self) -> Result<(), String> {
        let mut traces = Vec::new();
        self.queue.recv_many(&mut traces, BATCH).await;
        let spans: Vec<_> = traces.into_iter().flatten().collect();
        // A gRPC channel would stay with its server for ever.
        if self.otlp.1.elapsed() >= crate::http::MAX_CONNECTION_AGE {
            self.otlp = (connect(self.protocol, &self.client, &self.resource)?, Instant::now());
        }
        let attempt = || async {
            self.otlp.0.export(spans.clone()).await.map_err(|it| Error::Transport(it.to_string()))
        };
        let result = match self.protocol {
            Transport::Http => attempt().await,
            Transport::Grpc => self.client.call(attempt).await,
        };
        let counter = if result.is_ok() { &self.exported } else { &self.dropped };
        counter.inc_by(spans.len() as u64);
        result.map_err(|error| error.to_string())
    }
}

#[derive(Debug)]
struct Http(Arc<Client>);

#[tonic::async_trait]
impl HttpClient for Http {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let (head, body) = request.into_parts();
        Ok(self.0.send(head.method, head.headers, body).await?)
    }
}
