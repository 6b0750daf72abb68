//! The edit distance between words, used to suggest corrections.

/// The maximum number of letters that are compared.
const MAX_LETTERS: usize = 64;

/// The number of letters to add, drop, change or swap with their neighbour to turn one word into
/// the other (optimal string alignment). Only the first 64 letters of each word count.
pub fn distance(a: &str, b: &str) -> usize {
    let start = |word: &str| word.chars().take(MAX_LETTERS).collect::<String>();
    strsim::osa_distance(&start(a), &start(b))
}

/// The candidate that `word` is most likely a misspelling of, if any is close enough.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase().replace('-', "_");
    // Up to a third of the letters may differ: a higher limit would match other words, a lower one
    // would miss swapped letters.
    let most = (word.chars().count() / 3).max(1);
    candidates
        .into_iter()
        .map(|candidate| (distance(&word, candidate), candidate))
        .filter(|&(distance, _)| distance <= most)
        .min_by_key(|&(distance, _)| distance)
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_of_the_pen_are_counted() {
        for (a, b, apart) in [
            ("", "", 0),
            ("web", "", 3),
            ("web-1", "web-1", 0),
            ("wbe-1", "web-1", 1),
            ("ab", "xy", 2),
        ] {
            assert_eq!((distance(a, b), distance(b, a)), (apart, apart), "{a} {b}");
        }
    }
}
