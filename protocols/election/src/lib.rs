//! Elects the Master Orchestrator (MO). Sans-IO: no socket, clock or disk.
//!
//! A [`Machine`] takes [`Input`]s with the time and answers with ordered [`Output`]s; the driver
//! around it signs, gossips, stores and wakes it up. The protocol in short:
//!
//! 1. **Standing.** A node that has listened for `settle_ms` without finding an MO picks the next term and
//!    its electorate: the top [`MAX_ELECTORATE`] of its live view by rank ([`View::electorate`]). It stands
//!    after a back-off that grows with its own rank.
//! 2. **Voting.** A member casts one signed vote per term, and stores it before sending it. The same vote may
//!    be resent, so a lost message does not require a new term.
//! 3. **Certificate.** Votes of a strict majority of the electorate make a [`Certificate`]. Anyone
//!    can check it with nothing but the public keys inside the DIDs.
//! 4. **Lease.** The MO's heartbeats carry the certificate, so one of them is enough for a
//!    newcomer, and each renews the lease that every follower keeps on its own clock. A lone node
//!    is its own electorate of one and so its own MO.
//! 5. **Merging.** When two MOs meet, every node picks the better claim: see below. If the surviving
//!    certificate no longer represents most of the live nodes, the surviving MO stands again at a higher term
//!    and stays in office meanwhile.
//!
//! # Which claim is better
//! First a *strong* claim over a *weak* one, then the higher term, then the larger electorate,
//! then the lower certificate hash. A certificate is strong in a node's view when
//!
//! - it *covers* the view: its electorate has more than half of `min(electorate_max, live)`
//!   members; and
//! - it is *known*: more than half of its voters are in the live view. This counts only for an
//!   *established* view: one that is a lease old and has other members.
//!
//! Strength comes first because anyone can certify itself at any term, with an electorate of one or of
//! made-up keys. Term order alone would hand the office to any single node that wants it. In an established
//! view, a certificate of unknown voters is refused outright. A weak but known certificate is followed for
//! one lease if there is no better one; then members stand and vote as if the office were vacant. The term a
//! node follows never decreases ([`Durable::certified`]). When the strong claim has the lower term, the
//! followers of the weak claim drop it and send [`ElectionMessage::Ahead`], and the strong MO stands again in
//! a higher term.
//!
//! The driver decides who is in the view ([`Input::MemberSeen`], [`Input::MemberLost`], [`Input::Roster`]),
//! so it must also keep out fake identities.
//!
//! # Terms and hostile nodes
//! Seeing a term never raises a node's own term: only voting, standing or following a certificate does. A
//! candidate more than `max_term_jump` ahead gets no vote, and hints and weak certificates are refused if
//! they are more than half that far ahead. So honest voters stay within reach of each other. A strong
//! certificate in an established view may be any distance ahead. No term is above [`TERM_MAX`] (2^53 - 1,
//! exact in JSON); at that term a node stops standing and reports this in its [`Status`].
//!
//! # Known limits
//! - A newcomer cut off from all honest members follows whatever certificate it is shown until its
//!   view fills.
//! - Replays are refused by (term, timestamp, sequence) per MO and by age. For a node that has never received
//!   a heartbeat from a dead MO, an attacker who delays heartbeats can extend that MO's lease by at most
//!   `max_skew_ms`.
//! - An eligible member may win votes and then withhold its certificate. Each time, that costs one
//!   `vote_timeout_ms`.
//! - Only its followers' refusal stops an MO from acting outside its term, so whatever an MO signs must carry
//!   its term and certificate.

mod certificate;
mod clock;
mod config;
mod io;
mod machine;
mod message;
mod proofs;
mod roster;
mod view;

pub use certificate::{Certificate, CertificateError, MAX_ELECTORATE, TERM_MAX};
pub use config::Config;
pub use io::{Durable, Input, Leader, Output, Refusal, Role, Status, VacantReason};
pub use machine::Machine;
pub use message::{ElectionMessage, electorate_digest};
pub use proofs::Proofs;
pub use roster::Roster;
pub use view::View;
