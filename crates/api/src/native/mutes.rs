//! Mutes a service while clients go on using it.
//!
//! This is no parameter of the route for maintenance, since an older daemon would ignore that and withdraw the service.

use axum::{Json, extract::Path};
use http::Method;

use rollcall_agent::upkeep::maintenance::End;
use rollcall_model::clock::{self, Timestamp};
use rollcall_monitor::mutes::{Error, Mute};

use super::maintenance::{Entry, duration};
use crate::{
    auth::rule::WRITE_CHECKS,
    error::{ApiError, ApiResult},
    request::ApiRequest,
    route::{Routes, put},
};

pub const PATH: &str = "/v1/rollcall/mutes";

pub(super) fn routes() -> Routes {
    // At a hub, a node is a service too.
    let rule = WRITE_CHECKS.logged();
    Routes::new().route(&format!("{PATH}/{{*name}}"), put(rule, set).on(Method::DELETE, rule, end))
}

async fn set(Path(service): Path<String>, asked: ApiRequest) -> ApiResult<Json<Entry>> {
    let view = &asked.app.view;
    asked.caller.require_owning(view, &service)?;
    let time = asked.params.get("for").map(duration).transpose()?;
    // In a cluster, the sample also has the services of other daemons.
    let is_known = view.services.sampled().contains_key(service.as_str())
        || !view.check_table.service(&service).is_empty();
    if !is_known {
        return Err(ApiError::not_found(format!(
            "no service has the name {service:?}; only a whole service can be muted"
        )));
    }
    let until = time.map(|time| clock::now().after(time).millis());
    let mute = Mute { service, reason: asked.params.reason(), until };
    view.incidents.mutes.request(&mute).await?;
    Ok(Json(mute.into()))
}

async fn end(Path(service): Path<String>, asked: ApiRequest) -> ApiResult<Json<()>> {
    let view = &asked.app.view;
    asked.caller.require_owning(view, &service)?;
    if !view.incidents.mutes.withdraw(&service).await? {
        return Err(ApiError::not_found(format!("no operator has muted {service:?}")));
    }
    Ok(Json(()))
}

impl From<Mute> for Entry {
    fn from(Mute { service, reason, until }: Mute) -> Self {
        Self {
            instance: None,
            service: Some(service),
            by: Some("operator".to_owned()),
            reason: Some(reason).filter(|text| !text.is_empty()),
            until: until.map(|end| End::at(Timestamp::from_millis(end)).to_string()),
        }
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        match error {
            Error::Full => Self::bad(error.to_string()),
            Error::Unstored(error) => error.into(),
        }
    }
}
