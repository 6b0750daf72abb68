//! What a daemon meets when it asks whether it has lost its uplink.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use rollcall_judge::self_health::SelfHealth;
use rollcall_model::{Observation, Outcome, Reason, clock};
use rollcall_monitor::checks::CheckTable;
use rollcall_probe::{Endpoint, Held, Prober, Target};
use rollcall_scheduler::canary::Lookout;

use super::script::{Fault, Ms, Script, Site};

pub(super) fn address_of(host: usize, site: Site) -> SocketAddr {
    ([198, 51, 100, u8::try_from(host).unwrap()], site.port).into()
}

#[derive(Debug, Clone)]
struct Internet {
    script: Arc<Script>,
    began: Instant,
}

impl Prober for Internet {
    async fn probe(&self, target: &Target, timeout: Duration) -> Observation {
        let (Endpoint { host, port }, script) = (target.endpoint(), &self.script);
        let peer = Some(format!("{host}:{port}").parse().unwrap());
        let (now, started) =
            (Ms::try_from(self.began.elapsed().as_millis()).unwrap(), clock::now());
        let mut addresses = script.instances.iter().map(|it| Some(address_of(it.host, it.site?)));
        let fault = addresses.position(|it| it == peer).and_then(|it| script.fault(it, now));
        let (takes, outcome) = if script.cut_off.contains(&now) || fault == Some(Fault::IsSilent) {
            (timeout, Outcome::Failure(Reason::TimeoutConnect))
        } else {
            (Duration::from_millis(30), Outcome::Success)
        };
        sleep(takes).await;
        Observation { peer, ..Observation::new(started, takes, outcome) }
    }

    async fn hold(&self, _: &Target, _: Duration, life: Duration) -> Held {
        sleep(life).await;
        Held::Expired
    }
}

pub(super) async fn run(script: Arc<Script>, began: Instant, check_table: Arc<CheckTable>) {
    let internet = Internet { script, began };
    let lookout = Lookout {
        own: internet.clone(),
        prober: internet,
        receivers: || vec![vec![SocketAddr::from(([203, 0, 113, 1], 443))]],
        networks: Vec::new,
        anchors: Vec::new(),
        check_table,
        self_health: SelfHealth::default(),
    };
    lookout.run().await;
}
