//! The report on a month: the availability and the outages of each service that the caller may read.

use std::{collections::BTreeMap, ops::Range};

use arcstr::ArcStr;
use axum::Json;
use jiff::{ToSpan as _, civil::Date, tz::TimeZone};
use serde::{Deserialize, Serialize};

use rollcall_agent::upkeep::maintenance::Zone;
use rollcall_model::{Millis, clock};
use rollcall_monitor::availability::{self, ServiceReport};

use crate::{
    auth::Caller,
    error::{ApiError, ApiResult},
    params::Params,
    request::ApiRequest,
    state::App,
    view::DaemonView,
};

pub const PATH: &str = "/v1/rollcall/report";

const DAY: Millis = 86_400_000;

/// Its times are in its time zone, as in `2027-03-02T13:00:05+01:00`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    /// Such as `2027-03`.
    pub month: String,
    pub time_zone: String,
    pub from: String,
    /// The end of the month, or the present moment if that is earlier.
    pub to: String,
    /// When the daemon's record begins, if that is later than `from`.
    pub counted_since: Option<String>,
    /// Why the figures may not be the whole truth, in sentences.
    pub warnings: Vec<String>,
    /// By name.
    pub services: Vec<Service>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Service {
    pub name: ArcStr,
    pub labels: BTreeMap<ArcStr, ArcStr>,
    /// The share of the observed time that was no downtime.
    pub availability: f64,
    pub objective: Option<f64>,
    pub observed_seconds: u64,
    pub downtime_seconds: u64,
    /// The daemon was not running, or the service was absent, in maintenance or without a verdict.
    pub unobserved_seconds: u64,
    /// Those that touch the month, oldest first.
    pub outages: Vec<Outage>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Outage {
    pub began: String,
    /// Absent if it has gone on beyond what the report knows.
    pub ended: Option<String>,
    /// That of the whole outage, also if a part of it lies in another month.
    pub downtime_seconds: u64,
    pub incident: Option<ArcStr>,
    pub cause: ArcStr,
    /// The dependency whose outage it has followed.
    pub follows: Option<ArcStr>,
}

/// What a request asks for.
#[derive(Debug)]
pub(crate) struct Query {
    /// The first day of the month.
    pub(crate) month: Date,
    zone: TimeZone,
    period: Range<Millis>,
    /// The names and values that a service must have.
    labels: Vec<(String, String)>,
}

pub(super) async fn show(asked: ApiRequest) -> ApiResult<Json<Report>> {
    let query = Query::parse(&asked.params)?;
    Ok(Json(Report::of(&asked.app, &asked.caller, &query).await?))
}

impl Query {
    /// Without parameters, it is the present month in UTC.
    pub(crate) fn parse(params: &Params) -> ApiResult<Self> {
        let given = |name| params.get(name).map(str::trim).filter(|text| !text.is_empty());
        let zone = match given("time_zone") {
            Some(name) => Zone::try_from(name.to_owned()).map_err(ApiError::bad)?.0,
            None => TimeZone::UTC,
        };
        let now = jiff::Timestamp::from_millisecond(clock::now().millis()).unwrap_or_default();
        let present = zone.to_datetime(now).date().first_of_month();
        let invalid =
            |text| ApiError::bad(format!("invalid month {text:?}; use the form `2027-03`"));
        let month = match given("month") {
            Some(text) => format!("{text}-01").parse().map_err(|_| invalid(text))?,
            None => present,
        };
        let name = month.strftime("%Y-%m").to_string();
        if month > present {
            return Err(ApiError::bad(format!("the month {name} has not begun")));
        }
        let start = |first: Date| {
            let midnight = first.to_zoned(zone.clone()).map_err(|_| invalid(&name))?;
            Ok::<_, ApiError>(midnight.timestamp().as_millisecond())
        };
        let period = start(month)?..start(month.saturating_add(1.month()))?;
        let label = |text: &str| {
            let (name, value) = text.split_once('=').ok_or_else(|| {
                ApiError::bad(format!("invalid label {text:?}; use the form `team=shop`"))
            })?;
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        };
        let labels = params.all("label").filter(|text| !text.trim().is_empty()).map(label);
        Ok(Self { month, labels: labels.collect::<ApiResult<_>>()?, zone, period })
    }

    /// Whether the month is over.
    pub(crate) fn has_ended(&self) -> bool {
        self.period.end <= clock::now().millis()
    }

    fn moment(&self, at: Millis) -> String {
        let at = jiff::Timestamp::from_millisecond(at).unwrap_or_default();
        at.to_zoned(self.zone.clone()).strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
    }

    /// Keeps the services with the labels. One that no service has is more likely a mistake than an empty team.
    fn select(&self, services: &mut BTreeMap<ArcStr, ServiceReport>) -> ApiResult<()> {
        let is_unknown = |(name, _): &&(String, String)| {
            !services.values().any(|service| service.info.labels.contains_key(name))
        };
        if let Some((name, _)) =
            self.labels.iter().find(is_unknown).filter(|_| !services.is_empty())
        {
            return Err(ApiError::bad(format!(
                "no service has had the label {name:?} in that month; labels are chosen in `alerting.service_labels`"
            )));
        }
        services.retain(|_, service| {
            let has = |(name, value): &(String, String)| {
                service.info.labels.get(name).is_some_and(|own| own == value)
            };
            self.labels.iter().all(has)
        });
        Ok(())
    }
}

impl Report {
    pub(crate) async fn of(app: &App, caller: &Caller, query: &Query) -> ApiResult<Self> {
        // It reads up to 33 files, whatever the size of the answer.
        app.offload.run(usize::MAX, || Self::new(&app.view, caller, query)).await
    }

    fn new(view: &DaemonView, caller: &Caller, query: &Query) -> ApiResult<Self> {
        let infos = availability::infos(&view.check_table, &view.incidents.present());
        // A clock that was ahead may have left the files of days that have not begun.
        let tomorrow = (clock::now().millis().div_euclid(DAY) + 1) * DAY;
        let period = query.period.start..query.period.end.min(tomorrow);
        let mut found = view.services.availability.report(&period, &infos);
        let is_visible = |name: &str| caller.reads_observed(view, name, name);
        found.services.retain(|name, _| is_visible(name));
        query.select(&mut found.services)?;

        let Range { start, end } = query.period;
        let end = end.min(clock::now().millis()).max(start);
        let length = (end - start).unsigned_abs() / 1000;
        let service = |(name, own)| Service::new(name, own, length, query, &is_visible);
        let unreadable = found.unreadable_days.iter().map(|day| {
            format!("The history of {day} cannot be read, so that day counts as not observed.")
        });
        let partial = "This daemon sees only a part of each service. Ask the hub for the whole.";
        let partial = (!view.sees_all()).then(|| partial.to_owned());
        Ok(Self {
            month: query.month.strftime("%Y-%m").to_string(),
            time_zone: query.zone.iana_name().unwrap_or("UTC").to_owned(),
            from: query.moment(start),
            to: query.moment(end),
            counted_since: found.counted_since.map(|at| query.moment(at)),
            warnings: partial.into_iter().chain(unreadable).collect(),
            services: found.services.into_iter().map(service).collect(),
        })
    }

    /// The sentence that says since when the daemon counts, if that matters for the month.
    pub fn coverage(&self) -> Option<String> {
        let since = to_the_minute(self.counted_since.as_ref()?);
        Some(format!("This daemon has counted since {since}. The time before is not observed."))
    }
}

impl Service {
    /// `length` is that of the month so far, in seconds.
    fn new(
        name: ArcStr,
        own: ServiceReport,
        length: u64,
        query: &Query,
        is_visible: &dyn Fn(&str) -> bool,
    ) -> Self {
        let ServiceReport { info, observed, down, outages } = own;
        let outage = |outage: availability::Outage| Outage {
            began: query.moment(outage.began),
            ended: outage.ended.map(|at| query.moment(at)),
            downtime_seconds: outage.down.into(),
            incident: Some(outage.incident).filter(|id| !id.is_empty()),
            cause: outage.cause,
            follows: outage.follows.filter(|dependency| is_visible(dependency)),
        };
        let real = |seconds: u64| u32::try_from(seconds).map_or(f64::MAX, f64::from);
        Self {
            name,
            labels: info.labels.iter().map(|(name, value)| (name.clone(), value.clone())).collect(),
            availability: 1.0 - real(down) / real(observed.max(1)),
            objective: info.objective,
            observed_seconds: observed,
            downtime_seconds: down,
            unobserved_seconds: length.saturating_sub(observed),
            outages: outages.into_values().map(outage).collect(),
        }
    }

    /// Its availability, rounded down: only no downtime at all is 100 %.
    pub fn percent(&self) -> String {
        let up = self.observed_seconds.saturating_sub(self.downtime_seconds);
        match up.saturating_mul(100_000) / self.observed_seconds.max(1) {
            100_000 => "100%".to_owned(),
            share => format!("{}.{:03}%", share / 1000, share % 1000),
        }
    }

    /// Its objective, such as `99.9%`.
    pub fn objective_percent(&self) -> Option<String> {
        self.objective.map(|share| format!("{}%", (share * 1e8).round() / 1e6))
    }

    pub fn misses_objective(&self) -> bool {
        self.objective.is_some_and(|objective| self.availability < objective)
    }
}

impl Outage {
    /// Its cause, beginning with the dependency.
    pub fn explanation(&self) -> String {
        match (&self.follows, self.cause.as_str()) {
            (Some(dependency), "") => format!("it failed with {dependency}"),
            (Some(dependency), cause) => {
                // A service may report its dependency as a component of the same name.
                let cause = cause.strip_prefix(&format!("{dependency}: ")).unwrap_or(cause);
                format!("it failed with {dependency}: {cause}")
            }
            (None, "") => "it did not serve".to_owned(),
            (None, cause) => cause.to_owned(),
        }
    }
}

/// A time of a report as people write it, such as `2027-03-02 13:00`.
pub fn to_the_minute(time: &str) -> String {
    time.get(.."2027-03-02T13:00".len()).unwrap_or(time).replace('T', " ")
}
