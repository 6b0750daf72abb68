//! Calls the instances of `demo`, four calls at a time, and prints the totals as JSON until it is stopped.
//!
//! `ROLLCALL_GRPC` is the registry's URL.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example tells what it does")]

use std::{cell::RefCell, collections::BTreeMap, env, error::Error, time::Duration};

use futures_util::future::join_all;
use rollcall_client::{Channel, Client, Discovery};
use serde_json::json;
use tokio::time::sleep;
use tonic::Code;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

#[derive(Default)]
struct Totals {
    /// By address.
    served: BTreeMap<String, u64>,
    retried: u64,
    lost: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = env::var("ROLLCALL_GRPC").unwrap_or_else(|_| "http://127.0.0.1:8502".to_owned());
    let demo = Client::builder(url).build()?.follow("demo").await?;
    let channel = Channel::builder(&demo).timeout(Duration::from_secs(10)).build()?;

    let totals = RefCell::default();
    let callers = (0..4).map(|_| call(HealthClient::new(channel.clone()), &totals));
    tokio::join!(join_all(callers), report(&demo, &totals));
    Ok(())
}

async fn call(mut client: HealthClient<Channel>, totals: &RefCell<Totals>) {
    loop {
        let mut answer = client.check(HealthCheckRequest::default()).await;
        // This call is safe to repeat.
        if answer.as_ref().is_err_and(|status| status.code() == Code::Unavailable) {
            totals.borrow_mut().retried += 1;
            answer = client.check(HealthCheckRequest::default()).await;
        }
        match answer {
            Ok(response) => {
                let by = response.metadata().get("served-by").and_then(|by| by.to_str().ok());
                *totals.borrow_mut().served.entry(by.unwrap_or("?").to_owned()).or_default() += 1;
            }
            Err(status) => {
                eprintln!("lost a call: {}", status.message());
                totals.borrow_mut().lost += 1;
            }
        }
        sleep(Duration::from_millis(10)).await;
    }
}

async fn report(demo: &Discovery, totals: &RefCell<Totals>) {
    loop {
        sleep(Duration::from_millis(250)).await;
        let Totals { served, retried, lost } = &*totals.borrow();
        let source = format!("{:?}", demo.source());
        println!(
            "{}",
            json!({"source": source, "served": served, "retried": retried, "lost": lost})
        );
    }
}
