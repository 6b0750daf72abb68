//! Worlds of scheduled jobs. A script says how each run of a job ends, when maintenance windows are open and
//! when the daemon is away. The real agent, judges and senders run on it, and no failed or missed run may go
//! untold.

mod oracle;
mod play;

use super::{
    find,
    script::{Dice, MINUTE, Ms, SECOND, Span},
    seeds,
};

const LENGTH: Ms = 150 * MINUTE;

/// The time from one run to the next.
const PERIOD: Ms = 20 * MINUTE;
const GRACE: Ms = 4 * MINUTE;
const TTL: Ms = PERIOD + GRACE;

/// How the job is configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Cron,
    Every,
    Ttl,
}

#[derive(Debug, Clone, Copy)]
struct Run {
    begins: Ms,
    /// When it reports, once, and whether that is a success. `None` if it stays away.
    report: Option<(Ms, bool)>,
}

#[derive(Debug)]
struct Script {
    kind: Kind,
    runs: Vec<Run>,
    /// They begin and end at whole minutes.
    windows: Vec<Span>,
    /// Each with whether the daemon was killed.
    absences: Vec<(Span, bool)>,
}

impl Script {
    fn of(seed: u64) -> Self {
        let dice = &mut Dice::new(seed);
        let kind = dice.pick(&[Kind::Cron, Kind::Cron, Kind::Every, Kind::Ttl]);
        let ahead = if kind == Kind::Cron { dice.pick(&[0, 0, 2 * MINUTE]) } else { 0 };
        let gives_up = dice.pick(&[2, 3, 4, 100, 100, 100]);
        let run = |nth| {
            let ends = nth * PERIOD - ahead + dice.seconds(1..200);
            let report = dice.pick(&[Some(true), Some(true), Some(true), Some(false), None]);
            Run {
                begins: nth * PERIOD,
                report: report.filter(|_| nth < gives_up).map(|it| (ends, it)),
            }
        };
        let runs: Vec<_> = (1..=LENGTH / PERIOD).map(run).collect();
        let (mut windows, mut absences) = (Vec::new(), Vec::<(Span, bool)>::new());
        let is_nightly = dice.one_in(3);
        for run in &runs {
            let opens = run.begins + dice.within(-3..8) * MINUTE;
            let window = opens..opens + dice.within(1..9) * MINUTE;
            windows.extend((is_nightly || dice.one_in(3)).then_some(window));
            let stops = run.begins + dice.seconds(-300..600);
            let lasts = dice.pick(&[3 * SECOND, 3 * SECOND, 2 * MINUTE, 8 * MINUTE, 27 * MINUTE]);
            if dice.one_in(3) && absences.last().is_none_or(|it| it.0.end + MINUTE < stops) {
                absences.push((stops..stops + lasts, dice.one_in(2)));
            }
        }
        Self { kind, runs, windows, absences }
    }

    /// The reports that arrive.
    fn reports(&self) -> impl Iterator<Item = (Ms, bool)> {
        let all = self.runs.iter().filter_map(|run| run.report);
        all.filter(|(at, _)| self.absences.iter().all(|it| !it.0.contains(at)))
    }
}

#[test]
fn no_failed_or_missed_run_goes_untold() {
    let faults = find(seeds(2, 30), |seed| {
        let script = Script::of(seed);
        let heard = play::play(&script);
        let fault = oracle::check(&script, &heard).err()?;
        Some(format!("WORLD_SEED={seed}: {fault}\n{script:?}\n{}", heard.log.join("\n")))
    });
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}
