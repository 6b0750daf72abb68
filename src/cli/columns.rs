//! Plain columns, and the figures in them.

use std::time::Duration;

use comfy_table::{Table, presets};

use crate::{model::duration::Period, runtime::printable};

/// Rows under a header, aligned to the left. Control characters are escaped.
pub(super) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    for row in rows {
        table.add_row(row.map(|cell| printable::line(&cell).into_owned()));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt() + "\n"
}

/// A time to the millisecond if it is short, otherwise to the second.
pub(super) fn time(seconds: f64) -> String {
    if seconds < 60.0 {
        return format!("{}s", (seconds * 1000.0).round() / 1000.0);
    }
    Period::from(Duration::try_from_secs_f64(seconds.round()).unwrap_or(Duration::MAX)).to_string()
}

pub(super) fn percent(share: f64) -> String {
    format!("{:.1}%", share * 100.0)
}

/// A figure that may be missing.
pub(super) fn or_dash<T>(figure: Option<T>, show: impl FnOnce(T) -> String) -> String {
    figure.map_or_else(|| "-".to_owned(), show)
}
