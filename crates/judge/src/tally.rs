//! The note at the end of a shared check's output that says how many daemons see it fail.

const TALLY_END: &str = " daemons see it fail)";

/// An output that says how many daemons see the check fail.
pub fn with_tally(output: &str, (critical, of): (usize, usize)) -> String {
    format!("{output} ({critical} of {of}{TALLY_END}").trim_start().to_owned()
}

/// The reverse of [`with_tally`]; any other output stays as it is.
pub fn without_tally(output: &str) -> &str {
    let cut = output.strip_suffix(TALLY_END).and_then(|rest| rest.rsplit_once('('));
    cut.map_or(output, |(own, _)| own.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tally_can_be_taken_off_an_output() {
        for output in ["", "503: redis: DOWN", "503: redis: DOWN (timeout)"] {
            assert_eq!(without_tally(&with_tally(output, (2, 3))), output);
            assert_eq!(without_tally(output), output);
        }
    }
}
