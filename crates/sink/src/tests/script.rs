//! What truly happens to a fleet. It knows nothing of how a daemon sees that.

use std::ops::Range;

use super::rate_limits::Proxy;

/// Milliseconds since the world began.
pub(super) type Ms = i64;
pub(super) type Span = Range<Ms>;

pub(super) const SECOND: Ms = 1000;
pub(super) const MINUTE: Ms = 60 * SECOND;

/// How often the chat is reminded.
pub(super) const REMIND_EVERY: Ms = 90 * SECOND;

const ALWAYS: Span = Ms::MIN..Ms::MAX;

/// The services that share one host.
const ON_ONE_HOST: [&str; 3] = ["git", "mail", "wiki"];

/// `SplitMix64`.
pub(super) struct Dice(u64);

impl Dice {
    pub(super) const fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub(super) const fn within(&mut self, range: Span) -> Ms {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let x = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        range.start + ((x ^ (x >> 31)) >> 1).cast_signed() % (range.end - range.start)
    }

    pub(super) const fn seconds(&mut self, range: Span) -> Ms {
        self.within(range.start * SECOND..range.end * SECOND)
    }

    pub(super) const fn one_in(&mut self, count: Ms) -> bool {
        self.within(0..count) == 0
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::try_from(self.within(0..1000)).unwrap() % all.len()]
    }
}

#[derive(Debug, Clone)]
pub(super) struct Service {
    pub(super) name: &'static str,
    pub(super) declares: &'static [&'static str],
    /// The one that it cannot answer without.
    pub(super) needs: Option<&'static str>,
    /// Whether it keeps idle connections, so that a crash is noticed at once.
    pub(super) keeps_connections: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Instance {
    pub(super) service: &'static str,
    pub(super) host: usize,
    pub(super) site: Option<Site>,
    pub(super) registered: Span,
    /// When it first listens.
    pub(super) starts: Ms,
    pub(super) faults: Vec<(Span, Fault)>,
}

/// How an instance is reached that is probed by a name.
#[derive(Debug, Clone, Copy)]
pub(super) struct Site {
    pub(super) port: u16,
    pub(super) domain: usize,
    pub(super) certificate: usize,
    pub(super) zone: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Refuses,
    IsSilent,
    BadGateway,
    HasExpired,
    HasNoName,
    /// So many of a thousand requests fail.
    Errs(Ms),
    /// A request takes so long, give or take a quarter.
    Takes(Ms),
}

/// What is done to the daemon.
#[derive(Debug, Clone, Copy)]
pub(super) enum Act {
    Reload,
    RenameChecks,
    /// It is away for so long.
    Restart(Ms),
    /// Somebody acknowledges the incident in which this service fails by itself, if there is one.
    Acknowledge(&'static str),
    /// This team acknowledges all that its chat has been told of.
    AcknowledgeAs(&'static str),
}

/// People with a chat and a pager of their own.
#[derive(Debug, Clone)]
pub(super) struct Team {
    /// The value of the label `team`. The team `rest` takes the services that have none.
    pub(super) name: &'static str,
    pub(super) services: &'static [&'static str],
    /// That of its pager.
    pub(super) delay: Ms,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Script {
    pub(super) seed: u64,
    pub(super) length: Ms,
    /// When the receivers accept no connection.
    pub(super) cut_off: Span,
    /// How many daemons there are besides the first.
    pub(super) peers: usize,
    pub(super) services: Vec<Service>,
    pub(super) instances: Vec<Instance>,
    pub(super) windows: Vec<(&'static str, Span)>,
    pub(super) acts: Vec<(Ms, Act)>,
    pub(super) teams: Vec<Team>,
    /// When the label `shift` of all services changes.
    pub(super) relabelled: Option<Ms>,
    pub(super) notify_after: Ms,
    /// That of the checks, unless it is the default.
    pub(super) interval: Option<Ms>,
    /// That of the checks, unless it is the default.
    pub(super) max_backoff: Option<u8>,
    /// So many of a thousand requests always fail.
    pub(super) noise: Ms,
    /// So many of a thousand requests always take three quarters of the timeout.
    pub(super) slow_noise: Ms,
    /// Whether the daemons count their running time, which takes a timer every second.
    pub(super) keeps_availability: bool,
    /// What stands in front of the instances.
    pub(super) proxy: Proxy,
    pub(super) story: Vec<String>,
}

impl Script {
    /// One service of three instances.
    pub(super) fn only(name: &'static str, seed: u64, length: Ms) -> Self {
        let mut script = Self { seed, length, ..Self::default() };
        script.add(Service { name, declares: &[], needs: None, keeps_connections: true }, 3);
        script
    }

    /// The service `assets` with one instance.
    pub(super) fn single(seed: u64, length: Ms) -> Self {
        let mut script = Self::only("assets", seed, length);
        script.instances.truncate(1);
        script
    }

    /// The whole fleet, to which nothing happens.
    pub(super) fn quiet(dice: &mut Dice, seed: u64) -> Self {
        let max_backoff = (seed % 2 == 1).then_some(4);
        let mut script = Self { seed, length: 18 * MINUTE, max_backoff, ..Self::default() };
        for (name, declares, count) in [
            ("db", &[][..], 1),
            ("cache", &[], 1),
            ("api", &["db", "cache"], 3),
            ("site", &["api"], dice.within(2..4)),
            ("assets", &[], 3),
            ("git", &[], 1),
            ("mail", &[], 1),
            ("wiki", &[], 1),
        ] {
            let (needs, keeps_connections) = (declares.first().copied(), dice.one_in(2));
            script.add(Service { name, declares, needs, keeps_connections }, count);
        }
        script
    }

    /// Something happens to each of three parts of the fleet, at the same time.
    pub(super) fn of(seed: u64, peers: usize) -> Self {
        let dice = &mut Dice::new(seed);
        let mut script = Self { peers, ..Self::quiet(dice, seed) };
        if peers > 0 {
            // Something passes at each node, or failures that coincide there would be one incident.
            let service =
                Service { name: "ssh", declares: &[], needs: None, keeps_connections: true };
            script.add(service, Ms::try_from(peers + 1).unwrap());
        }
        (script.notify_after, script.noise) = (dice.pick(&[0, 0, 30 * SECOND]), dice.pick(&[0, 5]));
        script.tell(format!("notify_after {}, noise {}", script.notify_after, script.noise));
        let at = dice.seconds(60..120);
        match dice.within(0..7) {
            0 => script.outage_after_the_cache(dice, at),
            3 => {
                // api does not come back with db.
                let end = at + dice.seconds(40..90);
                script.outage("db", at..end, false);
                script.outage("api", end..end + dice.seconds(200..300), false);
            }
            1 | 2 => script.mishap_of_one(dice, "db", at),
            _ => {
                let service = dice.pick(&["api", "site"]);
                script.mishap_of_several(dice, service, at);
            }
        }
        let at = dice.seconds(60..120);
        script.mishap_of_several(dice, "assets", at);
        let at = dice.seconds(60..120);
        if dice.one_in(2) {
            script.lose_host(at..at + dice.seconds(60..300));
        } else {
            script.mishap_of_one(dice, "mail", at);
        }
        for part in 0..3 {
            let (at, away) = (part * 200 * SECOND + dice.seconds(30..200), dice.seconds(1..6));
            let act = dice.pick(&[Act::Reload, Act::RenameChecks, Act::Restart(away)]);
            script.acts.extend(dice.one_in(2).then_some((at, act)));
        }
        for service in ["db", "api", "site", "assets", "mail"] {
            let act = (dice.seconds(100..300), Act::Acknowledge(service));
            script.acts.extend(dice.one_in(2).then_some(act));
        }
        script.tell(format!("{:?}", script.acts));
        script
    }

    /// The same world, divided among teams that each acknowledge for themselves. Dependencies and the shared host
    /// cross their borders.
    pub(super) fn with_teams(mut self) -> Self {
        let dice = &mut Dice::new(!self.seed);
        self.acts.retain(|(_, act)| !matches!(act, Act::Acknowledge(_)));
        for (name, services) in [
            ("data", &["db", "cache"][..]),
            ("back", &["api", "git"]),
            ("front", &["site", "assets", "wiki"]),
            ("rest", &["mail", "ssh"]),
        ] {
            self.teams.push(Team { name, services, delay: dice.pick(&[0, MINUTE, 2 * MINUTE]) });
            let act = (dice.seconds(100..220), Act::AcknowledgeAs(name));
            self.acts.extend(dice.one_in(2).then_some(act));
        }
        self.relabelled = Some(dice.seconds(120..240));
        self.tell(format!(
            "{:?}, {:?}, relabelled at {:?}",
            self.teams, self.acts, self.relabelled
        ));
        self
    }

    fn mishap_of_one(&mut self, dice: &mut Dice, service: &'static str, at: Ms) {
        match dice.within(0..5) {
            0 => self.outage(service, at..at + dice.seconds(2..12), false),
            1 => {
                let down = dice.seconds(12..20);
                for crash in (0..8).map(|nth| at + nth * 45 * SECOND) {
                    self.outage(service, crash..crash + down, false);
                }
            }
            // A bad back end, or a brown-out.
            2 => self.errors(service, at..at + dice.seconds(200..500), dice.pick(&[333, 800])),
            _ => self.outage(service, at..at + dice.seconds(20..300), dice.one_in(3)),
        }
    }

    fn mishap_of_several(&mut self, dice: &mut Dice, service: &'static str, at: Ms) {
        let (all, long) = (self.instances_of(service), at..at + dice.seconds(100..400));
        match dice.within(0..11) {
            0 | 1 => self.roll_out(dice, service, at),
            2 => self.scale_up(service, at, dice.seconds(15..240)),
            3 => self.scale_up(service, at, 8 * MINUTE),
            4 => self.fail(&all[..1], long, Fault::Refuses),
            5 => self.fail(&all[..2], long, dice.pick(&[Fault::Refuses, Fault::IsSilent])),
            6 if all.len() >= 3 => self.errors(service, at..at + 9 * MINUTE, dice.within(300..450)),
            7 if self.services.iter().all(|it| it.needs != Some(service)) => {
                self.windows.push((service, at - 20 * SECOND..at + dice.seconds(30..400)));
                self.tell(format!("{:?}", self.windows));
                self.outage(service, long, false);
            }
            8 => {
                // It gets worse instance by instance.
                let step = dice.seconds(10..45);
                for (nth, index) in (0..).zip(all) {
                    self.fail(&[index], at + nth * step..long.end, Fault::Refuses);
                }
            }
            9 => {
                // In an outage, all instances are replaced by others that fail for as long.
                self.outage(service, long.clone(), false);
                let gone = at + dice.seconds(20..70);
                let gap = gone..gone + dice.seconds(0..20);
                self.tell(format!("{service} is replaced in {gap:?}"));
                for index in self.replace(&all, &gap) {
                    self.instances[index].starts = long.end;
                }
            }
            _ => self.outage(service, long, dice.one_in(3)),
        }
    }

    /// Each instance restarts as soon as the one before is back.
    fn roll_out(&mut self, dice: &mut Dice, service: &'static str, mut at: Ms) {
        for index in self.instances_of(service) {
            let end = at + dice.seconds(3..25);
            self.fail(&[index], at..end, Fault::Refuses);
            at = end + dice.within(0..3 * SECOND);
        }
    }

    /// More instances are registered than there are, and take so long to listen.
    fn scale_up(&mut self, service: &'static str, at: Ms, takes: Ms) {
        self.tell(format!("{service} gets 4 instances at {at}, which start at {}", at + takes));
        for _ in 0..4 {
            let (host, registered) = (self.instances.len(), at..Ms::MAX);
            self.instances.push(Instance {
                service,
                host,
                registered,
                starts: at + takes,
                ..Instance::default()
            });
        }
    }

    /// These instances go at the start of the `gap`. At its end, others come that never listen. Returns those.
    pub(super) fn replace(&mut self, old: &[usize], gap: &Span) -> Vec<usize> {
        let first = self.instances.len();
        for &index in old {
            self.instances[index].registered.end = gap.start;
            let (registered, starts) = (gap.end..Ms::MAX, Ms::MAX);
            self.instances.push(Instance { registered, starts, ..self.instances[index].clone() });
        }
        (first..self.instances.len()).collect()
    }

    /// The cache dies, which harms nobody. Much later the service that declares it goes down.
    fn outage_after_the_cache(&mut self, dice: &mut Dice, at: Ms) {
        self.outage("cache", at..at + 9 * MINUTE, false);
        let later = at + dice.seconds(120..240);
        self.outage(dice.pick(&["db", "api"]), later..later + dice.seconds(90..200), false);
    }

    fn lose_host(&mut self, span: Span) {
        let there: Vec<_> = ON_ONE_HOST.iter().flat_map(|it| self.instances_of(it)).collect();
        self.fail(&there, span, Fault::IsSilent);
    }

    pub(super) fn outage(&mut self, service: &str, span: Span, is_silent: bool) {
        self.fail(
            &self.instances_of(service),
            span,
            if is_silent { Fault::IsSilent } else { Fault::Refuses },
        );
    }

    pub(super) fn errors(&mut self, service: &str, span: Span, of_1000: Ms) {
        self.fail(&self.instances_of(service), span, Fault::Errs(of_1000));
    }

    pub(super) fn fail(&mut self, instances: &[usize], span: Span, fault: Fault) {
        let names: Vec<_> = instances.iter().map(|it| self.id(*it)).collect();
        self.tell(format!("{} {fault:?} {span:?}", names.join(" ")));
        for index in instances {
            self.instances[*index].faults.push((span.clone(), fault));
        }
    }

    fn tell(&mut self, line: String) {
        self.story.push(line);
    }

    pub(super) fn add(&mut self, service: Service, count: Ms) {
        for _ in 0..count {
            let host = if ON_ONE_HOST.contains(&service.name) { 200 } else { self.instances.len() };
            self.instances.push(Instance {
                service: service.name,
                host,
                registered: ALWAYS,
                starts: Ms::MIN,
                ..Instance::default()
            });
        }
        self.services.push(service);
    }

    pub(super) fn id(&self, instance: usize) -> String {
        format!("{}-{instance}", self.instances[instance].service)
    }

    pub(super) fn service(&self, name: &str) -> &Service {
        self.services.iter().find(|it| it.name == name).unwrap()
    }

    pub(super) fn instances_of(&self, service: &str) -> Vec<usize> {
        (0..self.instances.len()).filter(|it| self.instances[*it].service == service).collect()
    }

    /// What is wrong with an instance itself.
    pub(super) fn own_fault(&self, instance: usize, at: Ms) -> Option<Fault> {
        let Instance { starts, faults, .. } = &self.instances[instance];
        let fault = faults.iter().find(|(span, _)| span.contains(&at)).map(|it| it.1);
        if at < *starts { Some(Fault::Refuses) } else { fault }
    }

    /// The same, with the errors that come from the service that it needs. That is asked at its best instance.
    pub(super) fn fault(&self, instance: usize, at: Ms) -> Option<Fault> {
        self.own_fault(instance, at).or_else(|| {
            let needed = self.instances_of(self.service(self.instances[instance].service).needs?);
            if let Some(slow @ Fault::Takes(_)) = self.fault(needed[0], at) {
                return Some(slow);
            }
            let errors = needed.into_iter().map(|it| match self.fault(it, at) {
                None => 0,
                Some(Fault::Errs(of_1000)) => of_1000,
                Some(_) => 1000,
            });
            errors.min().filter(|it| *it > 0).map(Fault::Errs)
        })
    }
}
