//! Renders the templates that are XML.

use askama::Template;

use crate::api::error::{ApiError, ApiResult};

/// Replaces the characters that XML does not allow even as references: a single one would make a reader
/// reject the whole document.
pub(super) fn render(document: &impl Template) -> ApiResult<String> {
    let is_forbidden = |it: char| matches!(it, '\0'..='\u{8}' | '\u{b}' | '\u{c}' | '\u{e}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}');
    let text = document.render().map_err(|error| ApiError::failed(&error))?;
    Ok(text.replace(is_forbidden, "\u{fffd}"))
}
