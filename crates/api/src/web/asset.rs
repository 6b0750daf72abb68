//! The style sheets, the script and the icon.

use std::sync::LazyLock;

use axum::{
    extract::Path,
    response::{IntoResponse as _, Response},
};
use http::{HeaderMap, StatusCode};

use crate::public::document::{Document, LOADS_NOTHING};

/// Name, media type and content.
const ASSETS: &[(&str, &str, &str)] = &[
    ("style.css", "text/css; charset=utf-8", include_str!("assets/style.css")),
    ("status.css", "text/css; charset=utf-8", include_str!("assets/status.css")),
    ("live.js", "text/javascript; charset=utf-8", include_str!("assets/live.js")),
    ("icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
];

static DOCUMENTS: LazyLock<Vec<(&str, Document)>> = LazyLock::new(|| {
    let each = ASSETS.iter();
    each.map(|&(name, kind, content)| (name, Document::new(kind, LOADS_NOTHING, content))).collect()
});

pub(super) async fn show(Path(name): Path<String>, request: HeaderMap) -> Response {
    match DOCUMENTS.iter().find(|(known, _)| *known == name) {
        Some((_, document)) => document.answer(&request),
        None => (StatusCode::NOT_FOUND, "no such file\n").into_response(),
    }
}
