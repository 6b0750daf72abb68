# The modules of `rollcall blackbox` in a container that has no file mounted.
modules:
  http_2xx: { prober: http, http: { preferred_ip_protocol: ip4 } }
  http_post_2xx: { prober: http, http: { method: POST } }
  tcp_connect: { prober: tcp }
  icmp: { prober: icmp }
  icmp_ttl5: { prober: icmp, timeout: 5s, icmp: { ttl: 5 } }
  grpc: { prober: grpc, grpc: { tls: true, preferred_ip_protocol: ip4 } }
  ssh_banner:
    prober: tcp
    tcp: { query_response: [{ expect: "^SSH-2.0-" }, { send: SSH-2.0-rollcall }] }
