//! Containers with little overhead per entry, for use in hundreds of thousands of places.

mod blocks;
mod few;
mod interner;
mod lookup;
mod pairs;
mod slab;
mod sorted;
mod template;

pub use self::{
    blocks::Blocks,
    few::Few,
    interner::{Interner, RecentTexts},
    lookup::Lookup,
    pairs::Pairs,
    slab::Slab,
    sorted::Sorted,
    template::{Blanks, Template},
};
