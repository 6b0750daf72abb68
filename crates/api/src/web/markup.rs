//! Renders templates, and keeps control characters out of them.

use askama::Template;

use rollcall_runtime::printable::is_control;

use crate::error::{ApiError, ApiResult};

/// Replaces the characters that neither HTML nor XML allows, and those that would turn the text around them. A single
/// one would make a feed reader reject the whole document.
pub(super) fn render(document: &impl Template) -> ApiResult<String> {
    let is_forbidden = |it: char| match it {
        '\n' | '\t' => false,
        '\u{fffe}' | '\u{ffff}' => true,
        _ => is_control(it),
    };
    let text = document.render().map_err(|error| ApiError::failed(&error))?;
    if !text.contains(is_forbidden) {
        return Ok(text);
    }
    Ok(text.replace("\r\n", "\n").replace(is_forbidden, "\u{fffd}"))
}
