# One file for blackbox_exporter and for rollcall.
modules:
  http_2xx: { prober: http }
  post:
    prober: http
    http:
      method: POST
      body: '{"a":1}'
      headers: { Content-Type: application/json, Host: shop.example }
      basic_auth: { username: alice, password: secret }
      fail_if_body_not_matches_regexp: ['^POST shop.example application/json 7 Basic YWxpY2U6c2VjcmV0$']
  named: { prober: http, http: { fail_if_body_not_matches_regexp: [" shop.example "] } }
  head: { prober: http, http: { method: HEAD } }
  hasty: { prober: http, timeout: 300ms }
  only_ip6: { prober: http, http: { ip_protocol_fallback: false } }
  ip4: { prober: http, http: { preferred_ip_protocol: ip4 } }
  stays: { prober: http, http: { follow_redirects: false, valid_status_codes: [302, 500] } }
  stays_of_old: { prober: http, http: { no_follow_redirects: true } }
  body:
    prober: http
    http:
      fail_if_body_matches_regexp: ['{"status":"down"}']
      fail_if_body_not_matches_regexp: ['\bwell\b']
  headers:
    prober: http
    http:
      fail_if_header_matches: [{ header: x-state, regexp: bad, allow_missing: true }]
      fail_if_header_not_matches: [{ header: Content-Type, regexp: ^text/ }]
  small: { prober: http, http: { body_size_limit: 1KB } }
  gzip:
    prober: http
    http:
      compression: gzip
      headers: { Accept-Encoding: gzip }
      fail_if_body_not_matches_regexp: [well]
  # What Go's YAML allows beyond the standard, and keys without values.
  spelt:
    prober: http
    timeout:
    http:
      method: "POST"# no space before this
      body: '{
  "a": [1,
	2]
}'
      follow_redirects:
      valid_status_codes: [200, ~]
      headers:
        X-Team:
        Connection: keep-alive
      tls_config:
        insecure_skip_verify:
      fail_if_body_not_matches_regexp: ['^POST \S+  15 $|well']
  empty:
  login:
    prober: http
    http:
      proxy_url: http://127.0.0.1:WEB
      skip_resolve_phase_with_proxy: true
      basic_auth: { username: alice, password: secret }
  needs_tls: { prober: http, http: { fail_if_not_ssl: true } }
  https: &https
    prober: http
    http: &https_options
      tls_config: &trust { ca_file: root.pem }
  https_only_h2:
    <<: *https
    http: { <<: *https_options, valid_http_versions: [HTTP/2.0] }
  https_without_h2:
    prober: http
    http: { tls_config: *trust, enable_http2: false, valid_http_versions: [HTTP/2.0] }
  https_forbidden: { prober: http, http: { tls_config: *trust, fail_if_ssl: true } }
  https_unverified: { prober: http, http: { tls_config: { insecure_skip_verify: true } } }
  https_tls12: { prober: http, http: { tls_config: { ca_file: root.pem, max_version: TLS12 } } }
  https_tls13: { prober: http, http: { tls_config: { ca_file: root.pem, min_version: TLS13 } } }
  https_other_name:
    prober: http
    http: { tls_config: { ca_file: root.pem, server_name: other.example } }
  https_mutual:
    prober: http
    http: { tls_config: { ca_file: root.pem, cert_file: good.pem, key_file: good.key } }

  tcp: { prober: tcp }
  tcp_source: { prober: tcp, tcp: { source_ip_address: 127.0.0.1 } }
  tls: { prober: tcp, tcp: { tls: true, tls_config: *trust } }
  tls_old_allowed:
    { prober: tcp, tcp: { tls: true, tls_config: { ca_file: root.pem, min_version: TLS10 } } }
  tls_own: { prober: tcp, tcp: { tls: true, tls_config: { ca_file: good-alone.pem } } }
  tls_own_other_name:
    prober: tcp
    tcp: { tls: true, tls_config: { ca_file: good-alone.pem, server_name: other.example } }
  tls_own_expired: { prober: tcp, tcp: { tls: true, tls_config: { ca_file: expired-alone.pem } } }
  redis:
    prober: tcp
    tcp:
      query_response:
        - send: ECHO 41
        - { expect: '^(\d)(\d)$', send: "ECHO ${2}${1}\nQUIT" }
        - expect: ^14$
  redis_wrong: { prober: tcp, tcp: { query_response: [{ send: QUIT }, { expect: ^PONG }] } }
  banner_hasty: { prober: tcp, timeout: 300ms, tcp: { query_response: [{ expect: ^SSH }] } }
  starttls:
    prober: tcp
    tcp:
      tls_config: *trust
      query_response:
        - { expect: "^220 ", send: STARTTLS }
        - { expect: ^220 go, starttls: true }
        - send: "GET /ok HTTP/1.0\r\n\r"
        - expect: all is well

  dns_a:
    prober: dns
    dns:
      query_name: web.service.consul
      query_type: A
      validate_answer_rrs:
        fail_if_not_matches_regexp: ['^web\.service\.consul\.\t\d+\tIN\tA\t127\.0\.0\.[12]$']
        fail_if_none_matches_regexp: ['\.2$']
        fail_if_all_match_regexp: [IN]
  dns_forbidden:
    prober: dns
    dns:
      query_name: web.service.consul
      query_type: A
      validate_answer_rrs: { fail_if_matches_regexp: ['\.2$'] }
  dns_not_all:
    prober: dns
    dns:
      query_name: web.service.consul
      query_type: A
      validate_answer_rrs: { fail_if_all_match_regexp: ['\.2$'] }
  dns_srv:
    prober: dns
    dns:
      query_name: web.service.consul
      query_type: SRV
      transport_protocol: tcp
      validate_answer_rrs: { fail_if_not_matches_regexp: ['\tSRV\t1 1 80 \S+\.$'] }
      validate_additional_rrs: { fail_if_none_matches_regexp: ['\tA\t127'] }
  dns_soa: { prober: dns, dns: { query_name: consul, query_type: SOA } }
  dns_absent: { prober: dns, dns: { query_name: no.service.consul } }
  dns_absent_expected:
    prober: dns
    dns:
      query_name: no.service.consul
      valid_rcodes: [NXDOMAIN]
      validate_authority_rrs: { fail_if_not_matches_regexp: ['\tSOA\t\S+\. \S+\.( \d+){5}$'] }
  dns_tls:
    prober: dns
    dns:
      query_name: web.service.consul
      transport_protocol: tcp
      dns_over_tls: true
      tls_config: *trust
  dns_hasty: { prober: dns, timeout: 300ms, dns: { query_name: a, transport_protocol: tcp } }

  icmp: { prober: icmp }
  icmp_large: { prober: icmp, icmp: { payload_size: 1000, ttl: 5, preferred_ip_protocol: ip4 } }
  icmp_only_ip6: { prober: icmp, icmp: { ip_protocol_fallback: false } }

  grpc: { prober: grpc, grpc: { preferred_ip_protocol: ip4 } }
  grpc_down: { prober: grpc, grpc: { service: shop.Down } }
  grpc_unknown: { prober: grpc, grpc: { service: shop.Absent } }
  grpc_tls: { prober: grpc, grpc: { service: shop.Cart, tls: true, tls_config: *trust } }
