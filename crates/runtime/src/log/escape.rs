//! Escapes control characters in the log, whose fields quote clients and targets.

use std::fmt;

use tracing::Metadata;
use tracing_subscriber::{
    field::RecordFields,
    fmt::{
        FormatFields, MakeWriter,
        format::{DefaultFields, Writer},
    },
};

use crate::printable::{self, Escaping, Keep};

/// The fields of a line of text, including its message.
pub(super) struct Fields;

impl<'w> FormatFields<'w> for Fields {
    fn format_fields<R: RecordFields>(&self, mut line: Writer<'w>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        line.write_str(&printable::line(&text))
    }
}

/// A destination for lines of JSON, which by itself escapes only the characters below a space.
pub(super) struct Lines<W>(pub(super) W);

impl<'a, W: MakeWriter<'a>> MakeWriter<'a> for Lines<W> {
    type Writer = Escaping<W::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        Escaping::new(self.0.make_writer(), Keep::Layout)
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Self::Writer {
        Escaping::new(self.0.make_writer_for(event), Keep::Layout)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tracing_subscriber::layer::SubscriberExt as _;

    use crate::log::{ALONE, Format, written};

    #[test]
    fn no_control_character_reaches_the_log() {
        let _alone = ALONE.blocking_lock();
        for format in [Format::Text, Format::Json] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let (writer, flush) = tracing_appender::non_blocking(file.reopen().unwrap());
            let subscriber = tracing_subscriber::registry().with(written(format, writer));
            let text = "a\u{1b}]0;b\u{7}\r\n\u{9b}2J";
            tracing::subscriber::with_default(subscriber, || {
                tracing::error!(shown = %text, quoted = text, "Said {text}");
            });
            drop(flush);
            let log = fs::read_to_string(file.path()).unwrap();
            assert_eq!(log.matches("2J").count(), 3, "{log:?}");
            // The time and the level have colours if the tests run on a terminal.
            let (_, fields) = log.split_once("Said").unwrap();
            assert!(!fields.trim_end().contains(char::is_control), "{log:?}");
        }
    }
}
