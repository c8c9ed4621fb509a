//! The control API of a node: REST and server-sent events over HTTP/1.1.
//!
//! [`serve`] binds the listeners and answers every route of [`openapi`] by calling a
//! [`pagi_api::Node`]. A request passes through these layers, outermost first:
//!
//! - `shield`: turns panics and all other errors into problem documents (RFC 9457);
//! - [`guard`]: `Host`, `Origin` and the bearer token, so that neither another machine nor a web
//!   page in the user's browser gets in;
//! - `work`: a request that may change something runs to completion even if its client disconnects;
//! - `rights`: a route needs `admin` unless its row names other rights;
//! - `routes`: one table of routes, from which the router and the OpenAPI document are both built;
//! - `extract`: the path, the query and the body as typed values, or the problem that says which
//!   part is wrong.
//!
//! TCP requires a token. The unix socket does not: its file mode and its directory keep others out. Phones have
//! their own TLS listener (`phone`), which accepts only their tokens. Friends have a listener for the pinning
//! service (`friends`), with none of these routes.

mod a2a;
mod budget;
mod config;
mod extract;
mod failure;
mod friends;
pub mod guard;
mod holders;
mod mcp;
mod openapi;
mod phone;
mod rights;
mod routes;
mod server;
mod sessions;
mod shield;
mod socket;
mod tls;
mod token;
mod web;
mod work;

pub use config::{ControlConfig, ControlError, Limits};
pub use guard::Guard;
pub use openapi::openapi;
pub use routes::router;
pub use server::{Control, serve};
pub use token::{Token, TokenError};
