//! Trust in other identities: credentials, their revocations, and the resulting reputation.
//!
//! Start reading at [`Credentials`]. The pure logic is in `credential_store`, and [`Keys`] provides the twins'
//! keys. [`ForeignCredentials`] checks credentials under contexts that are not ours.

mod credential_store;
mod credentials;
mod foreign;
mod revocations;

pub use credential_store::Reputations;
pub use credentials::{Credentials, Doubt, Heard, Keys};
pub use foreign::ForeignCredentials;
