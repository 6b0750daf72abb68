//! `rollcall reload`: lets the daemon read its configuration again.

use std::{io::Write, time::Duration};

use anyhow::bail;
use http::StatusCode;

use super::{
    Exit,
    client::{Call, Client},
};

/// How long the daemon may take for a very large configuration.
const PATIENCE: Duration = Duration::from_secs(300);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
}

/// Prints what has changed, or fails with everything that is wrong.
pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let answer = args.client.call(&Call::put("/-/reload", "").patient(PATIENCE)).await?;
    if answer.status == StatusCode::INTERNAL_SERVER_ERROR {
        bail!("the reload failed\n{}", String::from_utf8_lossy(&answer.body).trim_end());
    }
    writeln!(out, "{}", String::from_utf8_lossy(&answer.success()?).trim_end())?;
    Ok(Exit::Ok)
}
