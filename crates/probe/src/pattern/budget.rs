//! Limits the memory and time that the regular expressions of one configuration take together.
//!
//! They are compiled while deserializing, where no context can be passed, so the budget belongs to
//! the thread.

use std::{cell::RefCell, collections::HashMap, marker::PhantomData};

use super::{Pattern, PatternError, SIZE_LIMIT};

/// Maximum size of all compiled expressions, in bytes.
const TOTAL: usize = 256 << 20;

/// Limits for one expression. They are tried in turn, which shows how large it is.
const SIZES: [usize; 4] = [4 << 10, 32 << 10, 256 << 10, SIZE_LIMIT];

struct Account {
    left: usize,
    /// Equal expressions are compiled once, and share their memory.
    compiled: HashMap<String, Result<Pattern, PatternError>>,
}

thread_local! {
    static ACCOUNT: RefCell<Option<Account>> = const { RefCell::new(None) };
}

/// While it exists, the expressions that its thread deserializes count towards one limit.
#[derive(Debug)]
pub struct PatternBudget(PhantomData<*const ()>);

impl PatternBudget {
    pub fn begin() -> Self {
        Self::of(TOTAL)
    }

    fn of(left: usize) -> Self {
        ACCOUNT.set(Some(Account { left, compiled: HashMap::new() }));
        Self(PhantomData)
    }
}

impl Drop for PatternBudget {
    fn drop(&mut self) {
        ACCOUNT.set(None);
    }
}

/// Compiles an expression, within the thread's budget if it has one.
pub(super) fn compile(text: &str) -> Result<Pattern, String> {
    let compiled = ACCOUNT.with_borrow_mut(|account| match account {
        Some(account) => account.compile(text),
        None => Some(text.parse()),
    });
    let compiled = compiled.ok_or_else(|| {
        format!(
            "the regular expressions of this configuration take more than {} MiB when compiled; \
             shorten their counted repetitions",
            TOTAL >> 20
        )
    })?;
    compiled.map_err(|error| error.to_string())
}

impl Account {
    /// `None` if the budget is used up. An expression that is refused counts too, since trying it
    /// takes as long.
    fn compile(&mut self, text: &str) -> Option<Result<Pattern, PatternError>> {
        if let Some(known) = self.compiled.get(text) {
            return Some(known.clone());
        }
        let (mut compiled, mut used) = (Err(PatternError::TooLarge), 0);
        for size in SIZES {
            if size > self.left {
                self.left = 0;
                return None;
            }
            (compiled, used) = (Pattern::within(text, size), size);
            if !matches!(compiled, Err(PatternError::TooLarge)) {
                break;
            }
        }
        self.left -= used;
        self.compiled.insert(text.to_owned(), compiled.clone());
        Some(compiled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_expressions_count_by_their_size_and_equal_ones_once() {
        let budget = PatternBudget::of(64 << 10);
        for _ in 0..100 {
            assert!(compile("a{500}").unwrap().is_match(&[b'a'; 500]));
        }
        let small = (0..100).take_while(|n| compile(&format!("^ok {n}$")).is_ok());
        assert_eq!(small.count(), 8);
        assert!(compile("b").unwrap_err().contains("take more than 256 MiB"));
        assert!(compile("^ok 0$").is_ok());
        drop(budget);
        assert!(compile("b").is_ok());
    }
}
