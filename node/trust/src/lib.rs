//! Whom this node believes: credentials, what was taken back of them, and the reputation that follows.
//!
//! Start reading at [`Credentials`]. What is pure is in `credential_store`; the keys of twins come in by
//! [`Keys`]. Credentials under contexts that are not ours are checked by [`ForeignCredentials`].

mod credential_store;
mod credentials;
mod foreign;
pub mod revocations;

pub use credential_store::Reputations;
pub use credentials::{Credentials, Doubt, Heard, Keys};
pub use foreign::ForeignCredentials;
