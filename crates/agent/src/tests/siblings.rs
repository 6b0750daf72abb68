//! The recovery of one check has the others of its instance probed.

use rollcall_model::clock::played;

use super::*;

impl Rig {
    /// The checks that are to be probed at once, a second later.
    async fn rechecked(&mut self) -> Vec<String> {
        wait(1.0).await;
        let commands = std::iter::from_fn(|| self.commands.try_recv().ok()).flatten();
        let key = |command| if let Command::Recheck(key) = command { Some(key) } else { None };
        commands.filter_map(key).map(|key| key.to_string()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_has_the_critical_checks_of_the_same_instance_probed_unless_it_flaps() {
    let _clock = played::begin(Timestamp::from_seconds(1_795_183_200));
    let mut rig = Rig::new().await.without_guard();
    let instance = |id| configured::registration("web", id, &["fast", "hourly", "well"]);
    rig.agent.configure(vec![instance("web-1"), instance("web-2")]).await;
    rig.tasks.spawn("publisher", Arc::clone(&rig.agent).publish(rig.stop.clone()));
    for id in ["web-1", "web-2"] {
        rig.observe(id, "hourly", &[FAILED; 3]).await;
    }
    wait(1.0).await;
    rig.observe("web-1", "well", &[Outcome::Success]).await;
    let mut rounds = Vec::new();
    for _ in 0..8 {
        rig.observe("web-1", "fast", &[FAILED; 3]).await;
        assert_eq!(rig.rechecked().await, [""; 0]);
        rig.observe("web-1", "fast", &[Outcome::Success]).await;
        rounds.push(rig.rechecked().await);
    }
    assert_eq!(rounds[0], ["web-1:hourly"]);
    assert_eq!(rounds[7], [""; 0]);
}
