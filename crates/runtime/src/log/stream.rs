//! Streams the log to API clients, each at the level it asks for.
//!
//! This costs nothing while there are no listeners: no level is then enabled, and events that are
//! neither streamed nor written are not even created. A listener that is too slow misses lines and
//! is told so.

use std::{
    fmt, io,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use tokio::sync::broadcast::{self, error::RecvError};
use tracing::{Event, Level, Metadata, Subscriber, warn};
use tracing_subscriber::{
    Layer, Registry,
    filter::Targets,
    fmt::{
        FmtContext, FormatEvent, FormatFields, MakeWriter,
        format::Writer,
        layer,
        time::{FormatTime as _, SystemTime},
    },
    registry::LookupSpan,
    reload,
};

use rollcall_model::sync::Mutex;

/// Number of lines that a listener may lag behind.
const DEPTH: usize = 1024;

/// Maximum number of listeners per format. Each line is formatted once and sent to all of them.
pub const MOST: usize = 16;

/// The most verbose level streamed from libraries. At finer levels, sending a line would log
/// further ones.
const OF_LIBRARIES: Level = Level::INFO;

/// The format of streamed lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// One line of text per event, as in Consul's log: `TIME [LEVEL] MODULE: TEXT KEY=VALUE…`.
    Text,
    /// One JSON object per event.
    Json,
}

type Line = (Level, Bytes);

/// Live streams of the log. Clones refer to the same log; nothing is written to the default one.
#[derive(Debug, Clone, Default)]
pub struct Streams {
    text: Arc<Channel>,
    json: Arc<Channel>,
}

#[derive(Debug)]
struct Channel {
    lines: broadcast::Sender<Line>,
    /// The level that each listener wants.
    levels: Mutex<Vec<Level>>,
    filter: OnceLock<reload::Handle<Targets, Registry>>,
}

impl Default for Channel {
    fn default() -> Self {
        Self {
            lines: broadcast::Sender::new(DEPTH),
            levels: Mutex::default(),
            filter: OnceLock::new(),
        }
    }
}

impl Channel {
    /// Changes the set of listeners, and the filter to match.
    fn change<T>(&self, change: impl FnOnce(&mut Vec<Level>) -> T) -> T {
        let mut levels = self.levels.lock();
        let before = levels.iter().max().copied();
        let changed = change(&mut levels);
        let most = levels.iter().max().copied();
        // Only if needed: this makes every logging call site in the program be re-evaluated.
        let filter = self.filter.get().filter(|_| most != before);
        let filtered = filter.map(|filter| super::reload(filter, wanted(most)));
        drop(levels);
        if let Some(Err(error)) = filtered {
            warn!(%error, "Cannot change the level of the streamed log");
        }
        changed
    }
}

/// The filter for listeners whose most verbose level is `most`.
fn wanted(most: Option<Level>) -> Targets {
    most.map_or_else(Targets::new, |most| {
        Targets::new().with_default(most.min(OF_LIBRARIES)).with_target("rollcall", most)
    })
}

impl Streams {
    fn channel(&self, form: Form) -> &Arc<Channel> {
        match form {
            Form::Text => &self.text,
            Form::Json => &self.json,
        }
    }

    /// The subscriber layer that feeds the streams of a format. Must be called only once per
    /// format.
    pub fn layer(&self, form: Form) -> super::Lines {
        let channel = self.channel(form);
        let (filter, handle) = reload::Layer::new(Targets::new());
        let sink = Sink(channel.lines.clone());
        let lines = match form {
            Form::Text => {
                let plain = layer().with_ansi(false).fmt_fields(super::escape::Fields);
                plain.with_writer(sink).event_format(Bracketed).boxed()
            }
            Form::Json => super::json(sink),
        };
        // Only the first layer is ever enabled.
        channel.filter.get_or_init(|| handle);
        lines.with_filter(filter).boxed()
    }

    /// Starts listening to events of this level or more severe; `None` if there are too many
    /// listeners.
    pub fn listen(&self, level: Level, form: Form) -> Option<Listener> {
        let channel = Arc::clone(self.channel(form));
        let receiver = channel.lines.subscribe();
        let is_in = channel.change(|levels| {
            let fits = levels.len() < MOST;
            levels.extend(fits.then_some(level));
            fits
        });
        // Created only if it was added, since dropping it removes it again.
        is_in.then(|| Listener { channel, level, form, receiver })
    }
}

/// A listener to the log.
#[derive(Debug)]
pub struct Listener {
    channel: Arc<Channel>,
    level: Level,
    form: Form,
    receiver: broadcast::Receiver<Line>,
}

impl Listener {
    /// Waits for the next line, which ends with a newline.
    pub async fn next(&mut self) -> Bytes {
        loop {
            match self.receiver.recv().await {
                Ok((level, line)) if level <= self.level => return line,
                Ok(_) => {}
                Err(RecvError::Lagged(lines)) => return missed(lines, self.form),
                // We keep the sender alive.
                Err(RecvError::Closed) => std::future::pending().await,
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.channel.change(|levels| {
            let place = levels.iter().position(|level| *level == self.level);
            place.map(|place| levels.swap_remove(place))
        });
    }
}

/// The line that replaces those a listener was too slow for.
fn missed(lines: u64, form: Form) -> Bytes {
    match form {
        Form::Text => format!("[WARN] Too slow for the log lines={lines}\n"),
        Form::Json => {
            let line = serde_json::json!({
                "level": "WARN", "message": "Too slow for the log", "lines": lines,
            });
            format!("{line}\n")
        }
    }
    .into()
}

/// Consul's line format.
struct Bracketed;

impl<S, N> FormatEvent<S, N> for Bracketed
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let about = event.metadata();
        SystemTime.format_time(&mut line)?;
        let name = super::names::name_of(about.target());
        let module = name.as_deref().unwrap_or(about.target());
        write!(line, " {:7} {module}: ", format!("[{}]", about.level()))?;
        context.field_format().format_fields(line.by_ref(), event)?;
        writeln!(line)
    }
}

/// Sends the lines of a format to its listeners.
#[derive(Debug)]
struct Sink(broadcast::Sender<Line>);

/// Writes a single line of this level.
#[derive(Debug)]
struct LineWriter<'a>(&'a broadcast::Sender<Line>, Level);

impl<'a> MakeWriter<'a> for Sink {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter(&self.0, Level::ERROR)
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> LineWriter<'a> {
        LineWriter(&self.0, *event.level())
    }
}

impl io::Write for LineWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // There may be no listeners any more.
        drop(self.0.send((self.1, Bytes::copy_from_slice(line))));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Held by tests that listen to the log. The maximum level is set for the whole process, and two
/// tests that change it at once could undo each other's change.
#[cfg(any(test, feature = "testing"))]
pub static ALONE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tracing::{debug, info, subscriber::with_default};
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    fn next(listener: &mut Listener) -> Option<String> {
        let line = listener.next().now_or_never()?;
        Some(String::from_utf8(line.to_vec()).unwrap())
    }

    /// Runs `work` with a subscriber that only has streams.
    fn streamed(work: impl FnOnce(&Streams)) {
        let _alone = ALONE.blocking_lock();
        let streams = Streams::default();
        let layers = vec![streams.layer(Form::Text), streams.layer(Form::Json)];
        with_default(tracing_subscriber::registry().with(layers), || work(&streams));
    }

    #[test]
    fn each_hears_what_he_wants_in_the_form_he_wants() {
        streamed(|streams| {
            let mut coarse = streams.listen(Level::WARN, Form::Text).unwrap();
            let mut fine = streams.listen(Level::DEBUG, Form::Text).unwrap();
            let mut json = streams.listen(Level::INFO, Form::Json).unwrap();
            debug!(n = 1, "first");
            warn!(n = 2, "second");
            info!(target: "hyper", "third");
            debug!(target: "hyper", "never");
            let line = next(&mut coarse).unwrap();
            let form = r"^\d{4}-\d\d-\d\dT[\d:.]+Z \[WARN\]  rollcall::[a-z:]+: second n=2\n$";
            assert!(regex::Regex::new(form).unwrap().is_match(&line), "{line}");
            assert_eq!(next(&mut coarse), None);
            let lines: Vec<_> = std::iter::from_fn(|| next(&mut fine)).collect();
            let ends = [": first n=1\n", ": second n=2\n", " [INFO]  hyper: third\n"];
            assert_eq!(lines.len(), ends.len(), "{lines:?}");
            assert!(lines.iter().zip(ends).all(|(line, end)| line.ends_with(end)), "{lines:?}");
            let line: serde_json::Value = serde_json::from_str(&next(&mut json).unwrap()).unwrap();
            assert_eq!((&line["level"], &line["n"]), (&"WARN".into(), &2.into()));
        });
    }

    #[test]
    fn what_nobody_listens_to_is_not_made() {
        assert!(!wanted(None).would_enable("rollcall::api", &Level::ERROR));
        let some = wanted(Some(Level::DEBUG));
        assert!(some.would_enable("rollcall::api", &Level::DEBUG));
        assert!(!some.would_enable("rollcall::api", &Level::TRACE));
        assert!(some.would_enable("h2", &Level::INFO) && !some.would_enable("h2", &Level::DEBUG));
        assert!(!wanted(Some(Level::ERROR)).would_enable("h2", &Level::WARN));
    }

    #[test]
    fn who_is_too_slow_is_told_how_many_lines_he_missed() {
        streamed(|streams| {
            for form in [Form::Text, Form::Json] {
                let mut listener = streams.listen(Level::INFO, form).unwrap();
                for n in 0..DEPTH + 5 {
                    info!(n, "line");
                }
                let line = next(&mut listener).unwrap();
                assert!(line.contains("Too slow") && line.contains('5'), "{line}");
                assert!(next(&mut listener).unwrap().contains("line"));
            }
        });
    }

    #[test]
    fn listeners_are_bounded_and_make_room_when_they_go() {
        let streams = Streams::default();
        let listen = || streams.listen(Level::INFO, Form::Text);
        let mut all: Vec<_> = (0..MOST).map(|_| listen().unwrap()).collect();
        assert!(listen().is_none() && streams.listen(Level::INFO, Form::Json).is_some());
        all.pop();
        assert!(listen().is_some());
    }
}
