//! Converts `maintenance` and the `maintenance-windows` of endpoints. In Gatus they only hold back
//! alerts, so the windows are `mute_only`.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::{Value, json};

use rollcall_agent::upkeep::maintenance::{MAX_WINDOWS, Window};
use rollcall_model::section::Section as _;

use super::{Entry, Import, Settings, Switch, set, variable, variables};

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Maintenance {
    enabled: Option<Switch>,
    start: Option<String>,
    duration: Option<String>,
    timezone: Option<String>,
    every: Option<Vec<String>>,
}

/// The windows so far. Those at the same times are one.
#[derive(Debug, Default)]
pub(super) struct Windows {
    /// Each with its services.
    all: Vec<(Settings, Vec<String>)>,
    known: HashMap<String, usize>,
    /// Takes the notes about windows that cover everything.
    general: Entry,
}

impl Maintenance {
    fn times(&self) -> Settings {
        let mut window = Settings::new();
        set(&mut window, "start", self.start.as_deref().map(variables));
        set(&mut window, "duration", self.duration.as_deref().map(variables));
        let zone = self.timezone.as_deref().filter(|zone| !zone.is_empty());
        set(&mut window, "time_zone", Some(variables(zone.unwrap_or("UTC"))));
        let day = |day: &String| {
            if day.contains('$') {
                variables(day)
            } else {
                day.to_lowercase().chars().take(3).collect()
            }
        };
        let days: Vec<_> = self.every.iter().flatten().map(day).collect();
        set(&mut window, "days", Some(days).filter(|days| !days.is_empty()));
        set(&mut window, "mute_only", Some(true));
        window
    }
}

impl Windows {
    /// Begins with those that cover everything.
    pub(super) fn new<'a>(general: impl Iterator<Item = &'a Maintenance>) -> Self {
        let mut all = Entry { name: "*".to_owned(), is_active: true, ..Entry::default() };
        let mut windows = Self::default();
        windows.cover(&mut all, general);
        Self { general: all, ..windows }
    }

    pub(super) fn cover<'a>(
        &mut self,
        entry: &mut Entry,
        own: impl Iterator<Item = &'a Maintenance>,
    ) {
        if !entry.is_active {
            return;
        }
        for window in own.filter(|window| window.enabled != Some(Switch::Off)) {
            if let Some(Switch::Variable(text)) = &window.enabled {
                entry.changes.push(variable::assumed("maintenance.enabled", text, true));
            }
            match self.index(window.times()) {
                Ok(index) => self.all[index].1.push(entry.name.clone()),
                Err(why) => entry.notes.push(format!("a time of maintenance: {why}")),
            }
        }
    }

    fn index(&mut self, times: Settings) -> Result<usize, String> {
        let key = Value::from(times.clone()).to_string();
        if let Some(index) = self.known.get(&key) {
            return Ok(*index);
        }
        if self.all.len() == MAX_WINDOWS {
            return Err(format!("there can be at most {MAX_WINDOWS} different ones"));
        }
        // Variables cannot be judged here.
        if !key.contains("${") {
            let window = json!([named(0, (times.clone(), vec!["*".to_owned()]))]);
            let read = serde_json::from_value::<Vec<Window>>(window);
            if let Some(flaw) = read.map_err(|error| error.to_string())?.problems().pop() {
                return Err(flaw.message);
            }
        }
        self.known.insert(key, self.all.len());
        self.all.push((times, Vec::new()));
        Ok(self.all.len() - 1)
    }

    /// Adds the windows to the result.
    pub(super) fn finish(self, import: &mut Import) {
        import.notes.extend(self.general.notes);
        import.changes.extend(self.general.changes);
        let all: Vec<_> = self.all.into_iter().enumerate().map(|(at, it)| named(at, it)).collect();
        set(&mut import.sections, "maintenance_windows", Some(all).filter(|all| !all.is_empty()));
    }
}

fn named(index: usize, (mut window, services): (Settings, Vec<String>)) -> Settings {
    set(&mut window, "name", Some(format!("maintenance-{}", index + 1)));
    set(&mut window, "services", Some(services));
    window
}
