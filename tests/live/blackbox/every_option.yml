# Every prober and option of blackbox_exporter 0.28, and the `websocket` prober of its next release.
# After a module's name is either a target that it must succeed with, or what it must say it lacks.
# `:NAME` is the port of a server, and `<NAME>` the text of a file.
modules:
  http: # works with https://127.0.0.1:GOOD/echo
    prober: http
    timeout: 30s
    http:
      valid_status_codes: [200]
      valid_http_versions: [HTTP/1.1, HTTP/2.0]
      method: POST
      headers: { Content-Type: text/plain, Host: shop.example, Connection: keep-alive }
      http_headers: { X-Team: { values: [a], secrets: [b], files: [secret] } }
      body: abc
      body_size_limit: 1MB
      compression: identity
      follow_redirects: true
      fail_if_ssl: false
      fail_if_not_ssl: true
      fail_if_body_matches_regexp: [GET]
      fail_if_body_not_matches_regexp: ["^POST shop.example text/plain 3 Basic YWxpY2U6c2VjcmV0$"]
      fail_if_header_matches: [{ header: X-State, regexp: bad, allow_missing: true }]
      fail_if_header_not_matches: [{ header: Server, regexp: nginx }]
      basic_auth: { username: alice, password: secret }
      enable_http2: true
      enable_http3: false
      preferred_ip_protocol: ip4
      ip_protocol_fallback: false
      tls_config:
        { ca_file: root.pem, server_name: shop.example, min_version: TLS10, max_version: TLS13 }
  files: # works with 127.0.0.1:WEB/echo
    prober: http
    http:
      method: PUT
      body_file: secret
      no_follow_redirects: true
      basic_auth: { username_file: secret, password_file: secret }
      fail_if_body_not_matches_regexp: [" 6 Basic c2VjcmV0OnNlY3JldA==$"]
  authorization: # works with 127.0.0.1:WEB/echo
    prober: http
    http:
      authorization: { type: Token, credentials: a }
      fail_if_body_not_matches_regexp: [" Token a$"]
  authorization_file: # works with 127.0.0.1:WEB/echo
    prober: http
    http:
      authorization: { credentials_file: secret }
      fail_if_body_not_matches_regexp: &bearer [" Bearer secret$"]
  bearer_token: # works with 127.0.0.1:WEB/echo
    prober: http
    http: { bearer_token: secret, fail_if_body_not_matches_regexp: *bearer }
  bearer_token_file: # works with 127.0.0.1:WEB/echo
    prober: http
    http: { bearer_token_file: secret, fail_if_body_not_matches_regexp: *bearer }
  gzip: # works with 127.0.0.1:WEB/large.txt
    prober: http
    http: { compression: gzip, headers: { Accept-Encoding: "br, gzip;q=0.5" } }
  deflate: # works with 127.0.0.1:WEB/deflated
    prober: http
    http: { compression: deflate, fail_if_body_not_matches_regexp: [^ok$] }
  proxy: # works with http://shop.invalid/ok
    prober: http
    http:
      proxy_url: http://127.0.0.1:WEB
      proxy_connect_header: { Proxy-Authorization: [Bearer a] }
      skip_resolve_phase_with_proxy: true
      proxy_from_environment: false
      no_proxy: ""
  tls_files: # works with https://127.0.0.1:MUTUAL/
    prober: http
    http: { tls_config: { insecure_skip_verify: true, cert_file: good.pem, key_file: good.key } }
  tls_inline: # works with https://127.0.0.1:MUTUAL/
    prober: http
    http: { tls_config: { ca: <root.pem>, cert: <good.pem>, key: <good.key> } }
  oauth2: # works with 127.0.0.1:API/api
    prober: http
    http:
      oauth2:
        client_id: monitor
        client_secret: <client-secret>
        grant_type: client_credentials
        token_url: https://127.0.0.1:SECURE_API/token
        scopes: [health]
        endpoint_params: { audience: shop }
        tls_config: { ca_file: applications.pem }
  oauth2_by_proxy: # works with 127.0.0.1:WEB/echo
    prober: http
    http:
      oauth2:
        client_id: monitor
        client_secret_file: secret
        token_url: http://127.0.0.1:CLOSED/token
        proxy_url: http://127.0.0.1:WEB
        proxy_connect_header: { Proxy-Authorization: [Bearer a] }
        proxy_from_environment: false
        no_proxy: ""
      fail_if_body_not_matches_regexp: [" Bearer issued$"]
  oauth2_jwt: # lacks `grant_type`
    prober: http
    http:
      oauth2:
        client_id: monitor
        token_url: http://127.0.0.1:WEB/token
        grant_type: urn:ietf:params:oauth:grant-type:jwt-bearer
        client_certificate_key_id: a
        client_certificate_key: ""
        client_certificate_key_file: good.key
        client_certificate_key_ref: ""
        signature_algorithm: RS256
        iss: monitor
        audience: shop
        claims: { team: [a] }
  oauth2_ref: # lacks `client_secret_ref`
    prober: http
    http: { oauth2: { client_id: a, client_secret_ref: b, token_url: "http://127.0.0.1:WEB/token" } }
  http3: # lacks `enable_http3`
    prober: http
    http: { enable_http3: true, enable_http2: false, valid_http_versions: [HTTP/3.0] }
  cel: # lacks `fail_if_body_json_matches_cel`
    { prober: http, http: { fail_if_body_json_matches_cel: body.down } }
  not_cel: # lacks `fail_if_body_json_not_matches_cel`
    { prober: http, http: { fail_if_body_json_not_matches_cel: body.up } }
  brotli: # lacks `compression: br`
    { prober: http, http: { compression: br } }
  socks: # lacks SOCKS
    { prober: http, http: { proxy_url: "socks5://127.0.0.1:CLOSED" } }
  no_proxy: # lacks `no_proxy`
    { prober: http, http: { proxy_url: "http://127.0.0.1:WEB", no_proxy: shop.invalid } }
  environment: # lacks `proxy_from_environment`
    { prober: http, http: { proxy_from_environment: true } }
  old_tls: # lacks `max_version: TLS11`
    { prober: http, http: { tls_config: { min_version: TLS10, max_version: TLS11 } } }
  ca_ref: # lacks `ca_ref`
    { prober: http, http: { tls_config: { ca_ref: a } } }
  cert_ref: # lacks `cert_ref`
    { prober: http, http: { tls_config: { cert_ref: a, key_ref: b } } }
  password_ref: # lacks `username_ref`
    { prober: http, http: { basic_auth: { username_ref: a, password_ref: b } } }
  credentials_ref: # lacks `credentials_ref`
    { prober: http, http: { authorization: { credentials_ref: a } } }

  tcp: # works with 127.0.0.1:STARTTLS
    prober: tcp
    tcp:
      preferred_ip_protocol: ip6
      ip_protocol_fallback: true
      source_ip_address: 127.0.0.1
      tls: false
      tls_config: { ca_file: root.pem }
      query_response:
        - { expect: "^220 (.*)", labels: [{ name: state, value: "${1}" }], send: STARTTLS }
        - { expect_bytes: "220 go ahead\r\n", starttls: true }
  unix: # works with nginx.sock
    prober: unix
    unix:
      tls: true
      tls_config: { ca_file: root.pem, server_name: shop.example }
      query_response: [{ send: "GET /ok HTTP/1.0\r\n\r" }, { expect: all is well }]

  dns: # works with 127.0.0.1:DOT
    prober: dns
    dns:
      preferred_ip_protocol: ip4
      ip_protocol_fallback: false
      source_ip_address: 127.0.0.1
      transport_protocol: tcp
      dns_over_tls: true
      tls_config: { ca_file: root.pem }
      query_name: web.service.consul
      query_type: SRV
      query_class: IN
      recursion_desired: false
      valid_rcodes: [NOERROR, BADCOOKIE]
      validate_answer_rrs: &rules
        fail_if_matches_regexp: [MX]
        fail_if_all_match_regexp: [IN]
        fail_if_not_matches_regexp: [consul]
        fail_if_none_matches_regexp: [consul]
      validate_authority_rrs: { fail_if_matches_regexp: [MX] }
      validate_additional_rrs: *rules

  icmp: # works with 127.0.0.1
    prober: icmp
    icmp:
      preferred_ip_protocol: ip4
      ip_protocol_fallback: false
      source_ip_address: 127.0.0.1
      dont_fragment: true
      payload_size: 64
      ttl: 5
  icmp_small: # lacks `payload_size`
    { prober: icmp, icmp: { payload_size: 4 } }

  grpc: # works with 127.0.0.1:GOOD
    prober: grpc
    grpc:
      service: shop.Cart
      metadata: { x-team: [a, b] }
      preferred_ip_protocol: ip4
      ip_protocol_fallback: false
      tls: true
      tls_config: { ca_file: root.pem }
  grpc_binary: # lacks `-bin`
    { prober: grpc, grpc: { metadata: { trace-bin: [a] } } }

  websocket: # works with wss://127.0.0.1:SECURE_WS/greeting
    prober: websocket
    websocket:
      preferred_ip_protocol: ip4
      ip_protocol_fallback: false
      http_config:
        basic_auth: { username: alice, password: secret }
        tls_config: { ca_file: applications.pem }
      headers: { X-Team: { values: [a] }, Host: { values: [shop.example] } }
      query_response:
        - { expect: "^wel(.*)$", send: "${1} in" }
        - expect: ^you said come in$
  websocket_by_proxy: # lacks `http_config.proxy_url`
    { prober: websocket, websocket: { http_config: { proxy_url: "http://127.0.0.1:WEB" } } }
