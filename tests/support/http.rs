//! The HTTP/1 client.
//!
//! One [`Request`], one [`Response`] and one decoder work over two kinds of socket: [`Client`]
//! blocks, for tests, and [`AsyncClient`] lets a benchmark hold thousands of connections on one
//! thread. It is not hyper's client because load shares the CPUs with the server that it measures:
//! here a request is encoded in advance, and a response needs no allocation.

mod asynchronous;
mod blocking;
mod request;
mod response;

pub(crate) use self::{
    asynchronous::AsyncClient,
    blocking::Client,
    request::{Coding, Request},
    response::Response,
};
