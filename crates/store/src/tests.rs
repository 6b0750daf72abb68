//! The store's promises.

mod counts;
mod durable;
mod kv;
mod lookups;
mod loss;
mod packed;
mod session;
mod stamps;
mod texts;
