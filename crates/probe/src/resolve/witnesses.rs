//! Tells a name that cannot be resolved from a resolver that cannot resolve.
//!
//! SERVFAIL, a refusal or silence look the same for both. So after such a lookup, some other names
//! that the resolver has resolved before are looked up as witnesses. If at least half of them resolve
//! and the name then fails again, its own servers or signatures are broken. The second lookup rules
//! out a resolver that has just come back, and the quorum one that only answers from its cache or for
//! its local zone.
//!
//! All witnesses may be in the zones that are broken. For a domain that has resolved before, the last
//! resort is therefore a control: a random name in the [`TestZone`]. No cache has it, so even the answer
//! that it does not exist shows that the resolver reaches other servers.
//!
//! If the resolver stays silent about a name, this takes two of its timeouts: 20 s with glibc's
//! defaults.

use std::{
    collections::{HashMap, HashSet},
    convert::Infallible,
    fs,
    net::SocketAddr,
    sync::{Arc, LazyLock},
    time::Duration,
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::Instant;

use rollcall_model::sync::Mutex;
use rollcall_net::watched::Watched;

use super::{
    names::{Found, Miss, Question},
    test_zone::TestZone,
};

/// Maximum number of witnesses that are asked at once.
const PANEL: usize = 3;

/// Maximum numbers of names that are remembered per resolver, and of resolvers.
const MAX_NAMES: usize = 32;
const MAX_RESOLVERS: usize = 256;

/// How long the failure of a witness stands without asking again, so that a resolver in trouble does
/// not get several times its usual load.
const FAILED_FOR: Duration = Duration::from_secs(5);

/// How long after a failed control a resolver may still repeat failures from its cache (RFC 9520).
const RECOVERY: Duration = Duration::from_secs(30);

/// The files with names that the system resolves without asking anybody.
const LOCAL_FILES: [&str; 2] = ["/etc/hosts", "/etc/hostname"];

/// Names that each resolver has resolved, the latest last. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Witnesses {
    known: Arc<Mutex<ByResolver>>,
    zone: TestZone,
}

type ByResolver = HashMap<Option<SocketAddr>, Known>;

/// What is known of one resolver.
#[derive(Debug, Default)]
struct Known {
    names: Vec<Witness>,
    /// Locked during a lookup, whose result serves all who wait.
    control: Arc<tokio::sync::Mutex<Control>>,
}

/// When a control was last answered, and when one last failed.
#[derive(Debug, Default)]
struct Control {
    answered: Option<Instant>,
    failed: Option<Instant>,
}

#[derive(Debug, Clone)]
struct Witness {
    question: Question,
    /// When its last lookup failed, if it did.
    failed: Option<Instant>,
}

impl Witnesses {
    pub(super) fn new(zone: TestZone) -> Self {
        Self { zone, ..Self::default() }
    }

    /// Looks up a name with `ask`. A failure of this name alone is [`Miss::Absent`].
    pub(super) async fn resolve<F>(
        &self,
        question: &Question,
        ask: &impl Fn(Question) -> F,
    ) -> Result<Found, Miss>
    where
        F: Future<Output = Result<Found, Miss>>,
    {
        let first = self.noted(question, ask).await;
        if !matches!(first, Err(Miss::Unknown(_))) {
            return first;
        }
        let (strangers, siblings) = self.panels(question);
        if !self.vouch(&strangers, ask).await
            && !self.vouch(&siblings, ask).await
            && !self.passes_control(question, ask).await
        {
            return first;
        }
        let again = question.for_any();
        match self.noted(&again, ask).await {
            Err(Miss::Unknown(text)) => Err(Miss::Absent(format!("{text}; other names resolve"))),
            Ok(_) if again != *question => first,
            second => second,
        }
    }

    /// Whether at least half of the witnesses resolve now.
    async fn vouch<F>(&self, panel: &[Witness], ask: &impl Fn(Question) -> F) -> bool
    where
        F: Future<Output = Result<Found, Miss>>,
    {
        let mut asked = FuturesUnordered::new();
        for witness in panel {
            if witness.failed.is_none_or(|at| at.elapsed() >= FAILED_FOR) {
                asked.push(self.noted(&witness.question, ask));
            }
        }
        let mut resolved = 0;
        while let Some(answer) = asked.next().await {
            resolved += usize::from(answer.is_ok());
            if resolved * 2 >= panel.len() {
                return true;
            }
        }
        false
    }

    /// Whether the resolver has resolved the domain of this name before, and answers a control now.
    async fn passes_control<F>(&self, question: &Question, ask: &impl Fn(Question) -> F) -> bool
    where
        F: Future<Output = Result<Found, Miss>>,
    {
        let Some((zone, control)) = self.zone.name().zip(self.control(question)) else {
            return false;
        };
        let arrived = Instant::now();
        let mut control = control.lock().await;
        if control.answered.is_none_or(|at| at <= arrived)
            && control.failed.is_none_or(|at| at.elapsed() >= FAILED_FOR)
        {
            let mut other = question.for_any();
            other.name = format!("rollcall-{:016x}.{zone}.", rand::random::<u64>()).into();
            match ask(other).await {
                Ok(_) | Err(Miss::Absent(_)) => control.answered = Some(Instant::now()),
                Err(Miss::Unknown(_) | Miss::Ours(_)) => control.failed = Some(Instant::now()),
            }
        }
        control.failed.is_none_or(|at| at.elapsed() >= RECOVERY)
    }

    fn control(&self, question: &Question) -> Option<Arc<tokio::sync::Mutex<Control>>> {
        let all = self.known.lock();
        let known = all.get(&question.resolver)?;
        known
            .names
            .iter()
            .any(|it| it.is_in_domain_of(question))
            .then(|| Arc::clone(&known.control))
    }

    /// The witnesses for a name: one of each of some other domains, and some of its own domain. They
    /// are heard apart, because the names of a domain tend to fail together.
    fn panels(&self, question: &Question) -> (Vec<Witness>, Vec<Witness>) {
        let all = self.known.lock();
        let known = all.get(&question.resolver).into_iter().flat_map(|it| &it.names).rev();
        let (mut strangers, mut siblings) = (Vec::<Witness>::new(), Vec::new());
        for witness in known.filter(|it| !it.is_named_as(question)) {
            if witness.is_in_domain_of(question) {
                siblings.push(witness.clone());
            } else if !strangers.iter().any(|it| it.is_in_domain_of(&witness.question)) {
                strangers.push(witness.clone());
            }
        }
        strangers.truncate(PANEL);
        siblings.truncate(PANEL);
        (strangers, siblings)
    }

    /// Looks up a name once, and remembers how that went.
    async fn noted<F>(
        &self,
        question: &Question,
        ask: &impl Fn(Question) -> F,
    ) -> Result<Found, Miss>
    where
        F: Future<Output = Result<Found, Miss>>,
    {
        let answer = ask(question.clone()).await;
        if question.resolver.is_some() || !is_local(&question.name) {
            self.note(question, &answer);
        }
        answer
    }

    fn note(&self, question: &Question, answer: &Result<Found, Miss>) {
        let mut all = self.known.lock();
        if all.len() >= MAX_RESOLVERS && !all.contains_key(&question.resolver) {
            all.clear();
        }
        let known = &mut all.entry(question.resolver).or_default().names;
        match (answer, known.iter().position(|it| it.is_named_as(question))) {
            (Ok(_), Some(at)) => known[at].failed = None,
            (Ok(_), None) => admit(known, question),
            (Err(Miss::Unknown(_)), Some(at)) => known[at].failed = Some(Instant::now()),
            (Err(Miss::Absent(_)), Some(at)) => drop(known.remove(at)),
            (Err(Miss::Ours(_)), Some(_)) | (Err(_), None) => {}
        }
    }
}

/// Adds a witness. A domain with many names displaces only its own.
fn admit(known: &mut Vec<Witness>, question: &Question) {
    let mut siblings = (0..known.len()).filter(|at| known[*at].is_in_domain_of(question));
    let oldest = siblings.next().filter(|_| siblings.count() >= PANEL);
    if let Some(at) = oldest.or((known.len() >= MAX_NAMES).then_some(0)) {
        known.remove(at);
    }
    known.push(Witness { question: question.for_any(), failed: None });
}

impl Witness {
    fn is_named_as(&self, other: &Question) -> bool {
        bare(&self.question.name).eq_ignore_ascii_case(bare(&other.name))
    }

    fn is_in_domain_of(&self, other: &Question) -> bool {
        domain(&self.question.name).eq_ignore_ascii_case(domain(&other.name))
    }
}

fn bare(name: &str) -> &str {
    name.trim_end_matches('.')
}

/// The last two labels of a name; empty for a single label, which the search domains complete.
fn domain(name: &str) -> &str {
    let name = bare(name);
    let mut dots = name.rmatch_indices('.');
    match (dots.next(), dots.next()) {
        (None, _) => "",
        (Some(_), None) => name,
        (Some(_), Some((at, _))) => &name[at + 1..],
    }
}

/// Whether the system knows a name by itself, so that it resolves even if no name server answers.
fn is_local(name: &str) -> bool {
    static WORDS: LazyLock<Watched<HashSet<String>>> = LazyLock::new(|| {
        let load = || {
            let files = LOCAL_FILES.map(|path| fs::read(path).unwrap_or_default()).join(&b'\n');
            let text = String::from_utf8_lossy(&files).to_ascii_lowercase();
            let lines = text.lines().filter_map(|line| line.split('#').next());
            let words = lines.flat_map(str::split_ascii_whitespace);
            Ok::<_, Infallible>(words.map(|word| bare(word).to_owned()).collect())
        };
        let Ok(watched) = Watched::new(LOCAL_FILES.map(Into::into).to_vec(), load);
        watched
    });
    let name = bare(name).to_ascii_lowercase();
    name.rsplit('.').next() == Some("localhost") || WORDS.get().contains(&name)
}

#[cfg(test)]
mod tests;
