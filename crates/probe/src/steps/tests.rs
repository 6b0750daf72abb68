//! What goes from step to step, and what a failure says and does not say.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    Network, ProbeSpec, Prober, Target,
    testing::{self, PATIENCE, Server, ask, denied_listener, hold, replying, response, verdict},
};

fn check(steps: Value, server: &Server) -> Target {
    testing::target(&ProbeSpec::Steps(testing::spec(steps)), server.endpoint())
}

/// The result and the detail after the URL, if the first of two steps gets this response.
async fn after(answer: String, first: Value) -> (String, String) {
    let server = Server::answering(answer).await;
    let second = json!({ "http": { "headers": { "X-Key": "{{a}}" } } });
    let observation = ask(&check(json!([first, second]), &server)).await;
    let detail = observation.detail.as_deref().unwrap_or_default();
    let detail = detail.replace(&format!(" GET http://{}/:", server.address), "");
    (verdict(&observation), detail.replace("(credentials, not shown)", "*"))
}

#[tokio::test]
async fn a_value_is_escaped_for_its_place() {
    let body = json!({ "text": "a/\"b\"&c d", "list": [7, 8] }).to_string();
    let (server, requests) = replying(move |_, _| response(200, "X-Id: id=42; x\r\n", &body)).await;
    let post = |kind: &str, body: &str| json!({ "http": { "method": "POST", "headers": { "content-type": kind }, "body": body } });
    let steps = json!([
        { "http": {}, "take": {
            "a": { "json": "$.text" },
            "n": { "json": "$.list[*]" },
            "id": { "header": "x-id", "matches": r"id=(\d+)" },
            "list": { "matches": r"\[.*\]" },
        } },
        { "http": {
            "url": format!("http://{}/{{{{a}}}}/{{{{ n }}}}?q={{{{a}}}}", server.address),
            "headers": { "X-Key": "{{ a }}:{{id}}" },
        } },
        post("application/json", r#"{"a":"{{a}}","list":{{list}}}"#),
        post("application/x-www-form-urlencoded", "a={{a}}"),
        post("text/plain", "{{a}}"),
    ]);
    assert_eq!(verdict(&ask(&check(steps, &server)).await), "success 200");
    let (requests, encoded) = (requests.lock().unwrap(), "a%2F%22b%22%26c%20d");
    assert!(requests[1].starts_with(&format!("GET /{encoded}/7?q={encoded} ")), "{requests:?}");
    assert!(requests[1].contains("X-Key: a/\"b\"&c d:42\r\n"), "{requests:?}");
    let bodies: Vec<_> = requests.iter().map(|it| it.split_once("\r\n\r\n").unwrap().1).collect();
    let form = format!("a={encoded}");
    assert_eq!(bodies[2..], [r#"{"a":"a/\"b\"&c d","list":[7,8]}"#, &form, "a/\"b\"&c d"]);
}

#[tokio::test]
async fn a_value_that_is_not_there_fails_its_step_without_quoting_the_response() {
    let long = format!("\"{}\"", "x".repeat(70_000));
    for (body, take, reason, problem) in [
        (r#"{"b":"secret"}"#, json!({ "json": "$.a" }), "body", "$.a is missing"),
        (r#"{"a":null}"#, json!({ "json": "$.a" }), "body", "$.a is missing"),
        ("secret", json!({ "json": "$.a" }), "body", "the body is not JSON"),
        ("secret", json!({ "matches": r"\d" }), "body", r"the body does not match /\d/"),
        ("secret", json!({ "header": "X-A" }), "header", "the header X-A is missing"),
        (&long, json!({}), "body", "it is longer than 8 KiB"),
        (&long, json!({ "json": "$" }), "body", "the body is longer than 64 KiB"),
    ] {
        let first = json!({ "name": "login", "http": {}, "take": { "a": take } });
        let (result, detail) = after(response(200, "", body), first).await;
        assert_eq!(result, format!("failure {reason} 200"));
        let expected = format!("step 1 of 2 (login): cannot take `a`: {problem}");
        assert!(detail.starts_with(&expected) && !detail.contains("secret"), "{detail}");
    }
}

#[tokio::test]
async fn a_value_is_found_in_the_beginning_of_a_long_page() {
    let page = format!("key=1234 {}", "x".repeat(200_000));
    let first = json!({ "http": {}, "take": { "a": { "matches": r"key=(\d+)" } } });
    assert_eq!(after(response(200, "", &page), first).await.0, "success 200");
}

#[tokio::test]
async fn a_value_cannot_add_a_header() {
    let first = json!({ "http": {}, "take": { "a": {} } });
    let (result, detail) = after(response(200, "", "a\r\nX-Admin: 1"), first).await;
    assert_eq!(result, "failure header");
    assert_eq!(detail, "step 2 of 2: a value for the header X-Key has control characters");
}

#[tokio::test]
async fn a_value_is_decoded_once_and_only_on_request() {
    for (decode, written, sent) in [
        ("none", "a&#43;b%3D", "a&#43;b%3D"),
        ("html", "abcd&#43;efgh/ijkl==", "abcd+efgh/ijkl=="),
        ("html", "&#x2B;&plus;&sol;&quot;&amp;lt;%3D", "++/\"&lt;%3D"),
        ("html", "?a=1&copy=2&unknown;", "?a=1&copy=2&unknown;"),
        ("url", "a+b%2Bc%3d%253D&amp;%zz%", "a+b+c=%3D&amp;%zz%"),
    ] {
        let (server, requests) = replying(move |_, _| response(200, "", written)).await;
        let steps = json!([
            { "http": {}, "take": { "a": { "decode": decode } } },
            { "http": { "method": "POST", "body": "{{a}}" } },
        ]);
        assert_eq!(verdict(&ask(&check(steps, &server)).await), "success 200");
        assert_eq!(requests.lock().unwrap()[1].split_once("\r\n\r\n").unwrap().1, sent);
    }
}

#[tokio::test]
async fn a_decoded_value_is_text_and_cannot_add_a_header() {
    let control = "step 2 of 2: a value for the header X-Key has control characters";
    for (decode, written, expected) in [
        ("url", "a%FF", "step 1 of 2: cannot take `a`: it is not UTF-8 once it is decoded"),
        ("url", "a%0D%0AX-Admin: 1", control),
        ("html", "a&#10;X-Admin: 1", control),
    ] {
        let first = json!({ "http": {}, "take": { "a": { "decode": decode } } });
        assert_eq!(after(response(200, "", written), first).await.1, expected);
    }
}

#[tokio::test]
async fn a_decoded_value_is_hidden_in_each_of_its_forms() {
    for (decode, forms) in [
        ("html", r#"k&#43;&quot;9z k+"9z k%2B%229z k+\"9z"#),
        ("url", r#"%6b+%22%39z k+"9z k%2B%229z k+\"9z"#),
    ] {
        let take = json!({ "a": { "matches": r"\S+", "decode": decode } });
        let first = json!({ "http": { "body_contains": "ok" }, "take": take });
        let (_, detail) = after(response(200, "", forms), first).await;
        assert!(detail.ends_with(r#"; body: "* * * *""#), "{detail}");
    }
}

/// The verdict, the detail and the number of requests, if a path gets this value as `a` and a dot as `b`.
async fn with_path(path: &str, value: &str) -> (String, String, usize) {
    let body = json!({ "a": value, "b": "." }).to_string();
    let (server, requests) = replying(move |_, _| response(200, "", &body)).await;
    let steps = json!([
        { "http": {}, "take": { "a": { "json": "$.a" }, "b": { "json": "$.b" } } },
        { "http": { "url": format!("http://{}{path}", server.address) } },
    ]);
    let observation = ask(&check(steps, &server)).await;
    let detail = observation.detail.as_deref().unwrap_or_default().to_owned();
    (verdict(&observation), detail, requests.lock().unwrap().len())
}

#[tokio::test]
async fn a_value_cannot_climb_out_of_a_path() {
    let alone =
        ["..", ".", "%2e%2E", ".%252e", "../x", "x/..", r"..\x", "..%2Fx", "..;x", "..?", ".\t."];
    let joined = [
        ("/orders/.{{a}}", "."),
        ("/orders/..{{a}}/x", ""),
        ("/orders/{{a}}%2E?q=1", "."),
        ("/orders/%2{{a}}", "e"),
        ("/orders/{{a}}{{b}}/x", "."),
        ("/orders/x{{a}}..", "/"),
    ];
    for (path, value) in alone.map(|value| ("/orders/{{a}}/x", value)).into_iter().chain(joined) {
        let (result, detail, requests) = with_path(path, value).await;
        assert_eq!((result.as_str(), requests), ("failure body", 1), "{path} {value}");
        let cause = ": not sent: with `a`, the path has a segment `.` or `..`";
        assert!(detail.starts_with("step 2 of 2: ") && detail.ends_with(cause), "{detail}");
    }
}

#[tokio::test]
async fn dots_that_do_not_climb_are_sent() {
    for (path, value) in [
        ("/{{a}}", "v1..2"),
        ("/{{a}}", "..."),
        ("/{{a}}", ".well-known/a.b"),
        ("/{{a}}.json", ".."),
        ("/?next=/{{a}}", ".."),
    ] {
        let (result, _, requests) = with_path(path, value).await;
        assert_eq!((result.as_str(), requests), ("success 200", 2), "{path} {value}");
    }
}

/// A site with a token in its login form, and another in a cookie for its API.
fn guarded_site(request: &str) -> String {
    let body = request.split_once("\r\n\r\n").unwrap().1;
    let has = |text: &str| request.contains(text);
    if has("GET /login ") {
        let form = r#"<input type="hidden" name="csrf" value="abcd&#43;efgh/ijkl==">"#;
        response(200, "Set-Cookie: session=guest\r\n", form)
    } else if has("POST /login ")
        && has("session=guest")
        && body == "csrf=abcd%2Befgh%2Fijkl%3D%3D&user=monitor&password=open%26sesame"
    {
        response(302, "Location: /account\r\n", "")
    } else if has("GET /sanctum/csrf-cookie ") {
        response(
            204,
            "Set-Cookie: id=1; path=/\r\nSet-Cookie: XSRF-TOKEN=eyJpdiI6%3D; path=/\r\n",
            "",
        )
    } else if has("POST /api/search ") && has("id=1") && has("X-XSRF-TOKEN: eyJpdiI6=\r\n") {
        response(200, "", "")
    } else {
        response(403, "", "")
    }
}

#[tokio::test]
async fn the_recipe_for_csrf_tokens_passes_because_it_decodes() {
    let recipes = include_str!("../../../../docs/recipes.md");
    let section = recipes.split_once("## [CSRF tokens]").unwrap().1;
    let recipe = section.split("```").nth(1).unwrap().strip_prefix("yaml").unwrap();
    let (server, _) = replying(|request, _| guarded_site(request)).await;
    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(password.path(), "open&sesame\n").unwrap();
    let recipe = recipe
        .replace("https://shop.example.org", &format!("http://{}", server.address))
        .replace("/etc/rollcall/shop.password", password.path().to_str().unwrap());
    let undecoded = recipe.replace("decode: html", "decode: none");
    let undecoded = undecoded.replace("decode: url", "decode: none");
    let mut verdicts = Vec::new();
    for text in [recipe, undecoded] {
        let config: Value = serde_saphyr::from_str(&text).unwrap();
        for service in config["services"].as_array().unwrap() {
            let steps = service["checks"][0]["steps"].clone();
            verdicts.push(verdict(&ask(&check(steps, &server)).await));
        }
    }
    assert_eq!(
        verdicts,
        ["success 302", "success 200", "failure status 403", "failure status 403"]
    );
}

#[tokio::test]
async fn the_step_that_takes_a_value_does_not_show_it_either() {
    let answer = response(200, "Set-Cookie: id=c00kie\r\n", r#"{"a":"t0ken-t0ken","b":"c00kie"}"#);
    let first = json!({ "http": { "body_contains": "ok" }, "take": { "a": { "json": "$.a" } } });
    assert_eq!(
        after(answer, first).await.1,
        r#"step 1 of 2: 200 OK; the body does not contain "ok"; body: "{"a":"*","b":"*"}""#
    );
}

#[tokio::test]
async fn cookies_go_from_step_to_step_but_not_to_the_next_probe() {
    let (server, requests) =
        Server::recording(response(302, "Set-Cookie: id=1\r\nLocation: /\r\n", "")).await;
    let step = |cookies| json!({ "http": { "expected_status": 302, "cookies": cookies } });
    let target = check(json!([step(true), step(false), step(true)]), &server);
    for _ in 0..2 {
        assert_eq!(verdict(&ask(&target).await), "success 302");
    }
    let requests = requests.lock().unwrap();
    let sent: Vec<_> = requests.iter().map(|it| it.contains("Cookie: id=1\r\n")).collect();
    assert_eq!(sent, [false, false, true, false, false, true]);
}

#[tokio::test]
async fn a_redirect_takes_no_value_to_another_origin() {
    let (other, requests) = Server::recording(response(200, "", "")).await;
    let location = format!("Location: http://{}/\r\n", other.address);
    let (server, _) = replying(move |_, number| match number {
        1 => response(200, "", "t0ken"),
        _ => response(302, &location, ""),
    })
    .await;
    let steps = json!([
        { "http": {}, "take": { "a": {} } },
        { "http": { "headers": { "X-Key": "{{a}}" }, "follow_redirects": 1 } },
    ]);
    assert_eq!(verdict(&ask(&check(steps, &server)).await), "success 200");
    assert!(!requests.lock().unwrap()[0].contains("t0ken"));
}

#[tokio::test]
async fn a_timeout_names_its_step() {
    let _clock = rollcall_testing::stepped_clock();
    let server = Server::start(|mut stream| async move { hold(&mut stream).await }).await;
    let target = check(json!([{ "name": "slow", "http": {} }, { "http": {} }]), &server);
    let observation = Network::default().probe(&target, Duration::from_millis(200)).await;
    assert!(verdict(&observation).starts_with("failure timeout_"), "{observation:?}");
    assert!(observation.detail.unwrap().starts_with("step 1 of 2 (slow): GET http://"));
}

#[tokio::test]
async fn the_egress_policy_holds_for_every_step_and_its_redirects() {
    let (listener, network) = denied_listener();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let server = Server::answering(response(302, &format!("Location: {url}\r\n"), "")).await;
    for second in [json!({ "url": url }), json!({ "follow_redirects": 1 })] {
        let steps = json!([{ "http": { "expected_status": 302 } }, { "http": second }]);
        let observation = network.probe(&check(steps, &server), PATIENCE).await;
        assert!(verdict(&observation).starts_with("failure denied"), "{observation:?}");
        assert!(observation.detail.unwrap().starts_with("step 2 of 2: "));
    }
    assert!(listener.accept().is_err());
}
