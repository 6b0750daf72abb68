//! A client of rollcall.
