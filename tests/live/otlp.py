"""A receiver of OTLP over gRPC and HTTP, and an HTTP and a gRPC target that note `traceparent`.

Usage: otlp.py OTLP_GRPC OTLP_HTTP TARGET_GRPC TARGET_HTTP (ports). Prints a line of JSON for
every span and every header.
"""

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from harness import Response, StandIn
from opentelemetry.proto.collector.trace.v1 import (
    trace_service_pb2,
    trace_service_pb2_grpc,
)

lock = threading.Lock()


def note(**fields):
    with lock:
        print(json.dumps(fields), flush=True)


def values(attributes):
    return {a.key: getattr(a.value, a.value.WhichOneof("value")) for a in attributes}


def receive(request, transport, key):
    for resource in request.resource_spans:
        for scope in resource.scope_spans:
            for span in scope.spans:
                note(
                    transport=transport,
                    key=key,
                    service=values(resource.resource.attributes)["service.name"],
                    name=span.name,
                    trace=span.trace_id.hex(),
                    span=span.span_id.hex(),
                    parent=span.parent_span_id.hex(),
                    error=span.status.message,
                    attributes=values(span.attributes),
                )


class Collector(trace_service_pb2_grpc.TraceServiceServicer):
    def Export(self, request, context):
        receive(request, "grpc", dict(context.invocation_metadata()).get("x-key"))
        return trace_service_pb2.ExportTraceServiceResponse()


class Health(health_pb2_grpc.HealthServicer):
    def Check(self, request, context):
        note(target="grpc", traceparent=dict(context.invocation_metadata()).get("traceparent"))
        return health_pb2.HealthCheckResponse(status="SERVING")


def probed(request):
    note(target="http", traceparent=request.headers.get("traceparent"))


def exported(request):
    if request.path != "/v1/traces":
        return Response(404)
    spans = trace_service_pb2.ExportTraceServiceRequest.FromString(request.body)
    receive(spans, "http", request.headers.get("x-key"))
    return Response()


otlp_grpc, otlp_http, target_grpc, target_http = map(int, sys.argv[1:])
server = grpc.server(ThreadPoolExecutor(4))
trace_service_pb2_grpc.add_TraceServiceServicer_to_server(Collector(), server)
health_pb2_grpc.add_HealthServicer_to_server(Health(), server)
for port in (otlp_grpc, target_grpc):
    server.add_insecure_port(f"127.0.0.1:{port}")
server.start()
for port in (otlp_http, target_http):
    StandIn(port, get=probed, post=exported)
server.wait_for_termination()
