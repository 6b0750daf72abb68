//! Plain columns, and the figures in them.

use std::{ops::Range, time::Duration};

use comfy_table::{CellAlignment, Row, Table, presets};

use rollcall_model::duration::Period;
use rollcall_runtime::printable;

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

/// Rows under a header, with these columns aligned to the right. Nothing is escaped.
pub(super) fn aligned(
    header: impl Into<Row>,
    rows: impl IntoIterator<Item: Into<Row>>,
    right: Range<usize>,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header).add_rows(rows);
    for column in table.column_iter_mut().take(right.end).skip(right.start) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    // Removes the cell padding at the left edge.
    table
        .trim_fmt()
        .lines()
        .flat_map(|line| [line.strip_prefix(' ').unwrap_or(line), "\n"])
        .collect()
}

/// At most so many characters of a text.
pub(super) fn cut(text: String, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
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
