//! `rollcall notify test`: sends a sample to each receiver of a configuration.

use std::{io::Write, time::Duration};

use http::Response;
use serde_json::json;

use super::{Exit, run, show};
use crate::{
    daemon::{
        config::{Accepted, Settings},
        receivers,
    },
    model::{Cause, CheckKey, Status, Transition, clock},
    monitor::events::Event,
    outbound::{
        Outbound,
        http::{Client, Destination, Error},
    },
    runtime::metrics::Daemon,
    sink::{
        Hook,
        messages::{Message, Messenger},
    },
};

/// How long the sample alert fires. It must outlast a route's `group_wait`.
const ALERT_LASTS: Duration = Duration::from_secs(120);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Send a sample to each webhook and Alertmanager of a configuration, and print their answers.
    ///
    /// The samples are sent from this process, and say that they are tests. A pager may ring. The exit
    /// code is 1 if any receiver has not accepted its sample.
    Test(Args),
}

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    files: run::FileArgs,
    /// Only this one of `webhooks`, counted from 1.
    #[arg(long, value_name = "N")]
    webhook: Option<usize>,
}

type Answer = Result<Response<String>, Error>;

pub(super) async fn run(
    Command::Test(args): Command,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let Some(Accepted { config, warnings }) = run::load(&args.files.into())? else {
        return Ok(Exit::Usage);
    };
    show(&warnings)?;
    let is_wanted = |number: usize| args.webhook.is_none_or(|only| only == number);
    let webhooks: Vec<_> =
        (1..).zip(&config.webhooks).filter(|(number, _)| is_wanted(*number)).collect();
    let alertmanagers = if args.webhook.is_some() { &[][..] } else { &config.alertmanagers };
    if webhooks.is_empty() && alertmanagers.is_empty() {
        match args.webhook {
            Some(number) => eprintln!("rollcall: the configuration has no webhook {number}"),
            None => eprintln!(
                "rollcall: no receivers; give --config FILE with `webhooks` or `alertmanagers`"
            ),
        }
        return Ok(Exit::Usage);
    }
    let outbound = Outbound::new(&config.outbound, &Daemon::new()).map_err(anyhow::Error::msg)?;
    let client = |to: &Destination| Client::for_notifications(to.clone(), &outbound);
    let mut is_well = true;
    for (number, webhook) in webhooks {
        let hook = webhook.read().map_err(anyhow::Error::msg)?;
        let format = json!(webhook.format);
        let name = format!("webhook {number} ({})", format.as_str().unwrap_or_default());
        let answer = Box::pin(to_webhook(client(&hook.destination), &hook, &config)).await;
        is_well &= report(out, &name, &hook.destination, &answer)?;
    }
    for (number, url) in (1..).zip(alertmanagers) {
        let to = config.alerting.destination(url).map_err(anyhow::Error::msg)?;
        let answer = client(&to).post_json_to_all(alert(&config)).await.map(|it| it.answer);
        is_well &= report(out, &format!("Alertmanager {number}"), &to, &answer)?;
    }
    Ok(if is_well { Exit::Ok } else { Exit::Failure })
}

/// Returns whether the sample was accepted.
fn report(
    out: &mut impl Write,
    name: &str,
    to: &Destination,
    answer: &Answer,
) -> anyhow::Result<bool> {
    let said = match answer {
        Ok(answer) if answer.body().is_empty() => format!("accepted: {}", answer.status()),
        Ok(answer) => format!("accepted: {}: {}", answer.status(), answer.body()),
        Err(error) => format!("failed: {error}"),
    };
    writeln!(out, "{name} at {} {said}", to.address())?;
    out.flush()?;
    Ok(answer.is_ok())
}

async fn to_webhook(client: Client, hook: &Hook, config: &Settings) -> Answer {
    let Some(format) = hook.format.clone() else {
        return client.post_json(transition()).await;
    };
    let [opened, ended] = Message::samples(&config.node_name, config.alerting.links().overview());
    let site = config.alerting.site(&config.datacenter);
    let messenger = Messenger { client, format, urgency: hook.urgency.clone(), site };
    let answer = messenger.post(&opened).await?;
    if messenger.format.keeps_state() {
        messenger.post(&ended).await?;
    }
    Ok(answer)
}

/// A change to `passing`, since no later one would end a failure.
fn transition() -> Vec<u8> {
    let valid = "the name is valid";
    let transition = Transition {
        service: "rollcall-test".parse().expect(valid),
        key: CheckKey {
            instance: "rollcall-test".parse().expect(valid),
            check: "test".parse().expect(valid),
        },
        from: Status::Unknown,
        to: Status::Passing,
        at: clock::now(),
        cause: Cause::Operator { reason: "only a test".into() },
    };
    receivers::encode(&Event { sequence: 0, transition }).to_string().into_bytes()
}

/// Without a severity, the shipped routes lead it to the receiver `default`.
fn alert(config: &Settings) -> Vec<u8> {
    let mut labels = json!(config.alerting.labels);
    labels["alertname"] = "RollcallTest".into();
    let alert = json!({
        "labels": labels,
        "annotations": { "summary": "This is only a test of rollcall's alerts." },
        "endsAt": clock::now().after(ALERT_LASTS).to_string(),
    });
    json!([alert]).to_string().into_bytes()
}
