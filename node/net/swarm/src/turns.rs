//! Fair polling of a connection's protocols.
//!
//! libp2p reads from a connection, and opens streams on it, only when none of its protocols has an event
//! left to report. So a peer that sends gossip nonstop starves every request on the same connection: each
//! step of a request, such as protocol negotiation, would wait until all gossip read so far was passed on.
//! [`InTurns`] lets a protocol report a few events and then yields.

use std::task::{Context, Poll};

use libp2p::swarm::handler::ConnectionEvent;
use libp2p::swarm::{ConnectionHandler, ConnectionHandlerEvent, SubstreamProtocol};

/// Maximum events a protocol reports before it yields.
const IN_A_ROW: u32 = 4;

/// See the module documentation.
pub(crate) struct InTurns<H> {
    /// Boxed, because libp2p moves a connection's handlers around and reserves space for them several times.
    inner: Box<H>,
    reported: u32,
}

impl<H> InTurns<H> {
    pub(crate) fn new(inner: H) -> Self {
        InTurns {
            inner: Box::new(inner),
            reported: 0,
        }
    }
}

impl<H: ConnectionHandler> ConnectionHandler for InTurns<H> {
    type FromBehaviour = H::FromBehaviour;
    type ToBehaviour = H::ToBehaviour;
    type InboundProtocol = H::InboundProtocol;
    type OutboundProtocol = H::OutboundProtocol;
    type InboundOpenInfo = H::InboundOpenInfo;
    type OutboundOpenInfo = H::OutboundOpenInfo;

    fn listen_protocol(&self) -> SubstreamProtocol<Self::InboundProtocol, Self::InboundOpenInfo> {
        self.inner.listen_protocol()
    }

    fn connection_keep_alive(&self) -> bool {
        self.inner.connection_keep_alive()
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<
        ConnectionHandlerEvent<Self::OutboundProtocol, Self::OutboundOpenInfo, Self::ToBehaviour>,
    > {
        if self.reported >= IN_A_ROW {
            self.reported = 0;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let next = self.inner.poll(cx);
        self.reported = match next.is_ready() {
            true => self.reported + 1,
            false => 0,
        };
        next
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<Option<Self::ToBehaviour>> {
        self.inner.poll_close(cx)
    }

    fn on_behaviour_event(&mut self, event: Self::FromBehaviour) {
        self.inner.on_behaviour_event(event);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<
            Self::InboundProtocol,
            Self::OutboundProtocol,
            Self::InboundOpenInfo,
            Self::OutboundOpenInfo,
        >,
    ) {
        self.inner.on_connection_event(event);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use libp2p::core::upgrade::DeniedUpgrade;

    use super::*;

    /// Has always something to report.
    struct Talker;

    impl ConnectionHandler for Talker {
        type FromBehaviour = ();
        type ToBehaviour = ();
        type InboundProtocol = DeniedUpgrade;
        type OutboundProtocol = DeniedUpgrade;
        type InboundOpenInfo = ();
        type OutboundOpenInfo = ();

        fn listen_protocol(&self) -> SubstreamProtocol<DeniedUpgrade> {
            SubstreamProtocol::new(DeniedUpgrade, ())
        }

        fn poll(
            &mut self,
            _: &mut Context<'_>,
        ) -> Poll<ConnectionHandlerEvent<DeniedUpgrade, (), ()>> {
            Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(()))
        }

        fn on_behaviour_event(&mut self, (): ()) {}

        fn on_connection_event(&mut self, _: ConnectionEvent<DeniedUpgrade, DeniedUpgrade>) {}
    }

    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn who_talks_without_end_lets_others_have_their_turn_and_is_asked_again() {
        let woken = Arc::new(Woken::default());
        let waker = Arc::clone(&woken).into();
        let mut cx = Context::from_waker(&waker);
        let mut handler = InTurns::new(Talker);
        for turns in 1..=3 {
            for _ in 0..IN_A_ROW {
                assert!(handler.poll(&mut cx).is_ready());
            }
            assert!(handler.poll(&mut cx).is_pending());
            assert_eq!(woken.0.load(Ordering::Relaxed), turns);
        }
    }
}
