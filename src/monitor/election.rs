//! Which daemon of a cluster does a job that only one should do.

use std::fmt::Debug;

pub(crate) trait Elections: Debug + Send + Sync {
    fn campaign(&self, name: &str) -> Box<dyn Candidacy>;
}

pub(crate) trait Candidacy: Debug + Send + Sync {
    fn leads(&self) -> bool;
}
