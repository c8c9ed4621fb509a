//! Swarm genesis, invitations, tickets and admission: tables of refusals, and properties.

mod admission;
mod properties;

use cid::Cid;
use pagi_bootstrap::*;
use pagi_messages::{Did, Signed, SigningIdentity, Verified, cid_of, from_dag_cbor, to_dag_cbor};
use proptest::prelude::*;
use serde_bytes::ByteArray;

const NOW: u64 = 1_700_000_000_000;
const DAY: u64 = 24 * 3_600_000;
const ADDRESS: &str =
    "/ip4/192.0.2.7/tcp/4001/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp";

fn who(seed: u8) -> SigningIdentity {
    SigningIdentity::from_seed(&[seed; 32])
}

fn did(seed: u8) -> Did {
    who(seed).did().clone()
}

/// Founded by 1 and 2.
fn swarm_of(admission: Admission, max_members: u32) -> SwarmBlock {
    let limits = SwarmLimits {
        max_members,
        max_validity_ms: 30 * DAY,
    };
    SwarmGenesis::new(
        "lab",
        vec![did(2), did(1), did(2)],
        admission,
        limits,
        cid_of(b"playbook"),
        NOW,
        [7; 16],
    )
    .unwrap()
    .seal()
    .unwrap()
}

fn swarm() -> SwarmBlock {
    swarm_of(Admission::Invited, 100)
}

fn body(swarm: &SwarmBlock) -> Invitation {
    Invitation {
        swarm: *swarm.id(),
        invitee: None,
        issued_ms: NOW,
        not_after_ms: NOW + DAY,
        max_uses: None,
        key: None,
        delegation: None,
        nonce: ByteArray::new([1; 16]),
    }
}

fn sign(by: u8, body: Invitation) -> Signed<Invitation> {
    Verified::sign(&who(by), body).unwrap().into_signed()
}

fn delegation(by: u8, to: u8, swarm: &SwarmBlock) -> Signed<Delegation> {
    let body = Delegation {
        swarm: *swarm.id(),
        delegate: did(to),
        issued_ms: NOW,
        not_after_ms: NOW + 2 * DAY,
        nonce: ByteArray::new([2; 16]),
    };
    Verified::sign(&who(by), body).unwrap().into_signed()
}

fn present(
    gate: &mut Gatekeeper,
    peer: u8,
    shown: &[&Signed<Invitation>],
    now: u64,
) -> Vec<GateOutput> {
    let peer = did(peer);
    let input = GateInput::Present {
        invitations: shown.iter().copied().cloned().collect(),
        claims: shown
            .iter()
            .map(|shown| claim(&secret(), shown, &peer).unwrap())
            .collect(),
        peer,
    };
    gate.handle(input, now)
}

/// The secret of every join string here.
fn secret() -> SwarmKey {
    SwarmKey::new([42; 32])
}

/// An invitation for whoever holds its join string.
fn held(swarm: &SwarmBlock, max_uses: Option<u32>) -> Signed<Invitation> {
    let mut invitation = body(swarm);
    invitation.max_uses = max_uses;
    invitation.key = Some(key_of(&secret()));
    sign(1, invitation)
}

/// What `by` says of `peer`, who came by `invitation` and showed `claim`.
fn said(
    by: u8,
    peer: u8,
    invitation: &Signed<Invitation>,
    claim: Option<Signed<Claim>>,
    at_ms: u64,
) -> GateInput {
    let admittance = Admittance {
        swarm: invitation.body.swarm,
        peer: did(peer),
        invitation: invitation.clone(),
        claim,
        at_ms,
    };
    GateInput::Heard(Box::new(Verified::sign(&who(by), admittance).unwrap()))
}

fn shown(peer: u8, invitation: &Signed<Invitation>) -> Option<Signed<Claim>> {
    Some(claim(&secret(), invitation, &did(peer)).unwrap())
}

/// The verdict on a peer: the last output.
fn verdict(outputs: &[GateOutput]) -> Result<Basis, Refusal> {
    match outputs.last().unwrap() {
        GateOutput::Admitted { basis, .. } => Ok(basis.clone()),
        GateOutput::Refused { reason, .. } => Err(reason.clone()),
        other => panic!("no verdict but {other:?}"),
    }
}

fn records(outputs: &[GateOutput]) -> Vec<GateRecord> {
    outputs
        .iter()
        .filter_map(|output| match output {
            GateOutput::Persist(record) => Some(record.clone()),
            _ => None,
        })
        .collect()
}

#[test]
fn a_genesis_is_its_block_and_nothing_else() {
    let block = swarm();
    assert_eq!(SwarmBlock::open(block.bytes()).unwrap(), block);
    assert_eq!(
        SwarmBlock::open_as(block.id(), block.bytes()).unwrap(),
        block
    );
    assert!(SwarmBlock::open_as(&cid_of(b"other"), block.bytes()).is_err());
    assert_eq!(block.genesis().founders.len(), 2);
    assert!(pagi_messages::wire::is_swarm_name(&block.network_name()));
    assert!(block.network_name().starts_with("lab-"));
    let other = swarm_of(Admission::Open, 100);
    assert_ne!(block.network_name(), other.network_name());
    let mut long = block.genesis().clone();
    long.name = "a".repeat(32);
    assert!(pagi_messages::wire::is_swarm_name(
        &long.seal().unwrap().network_name()
    ));
}

#[test]
fn a_genesis_that_does_not_hold_is_refused() {
    type Change = fn(&mut SwarmGenesis);
    type Expected = fn(&GenesisError) -> bool;
    let rows: Vec<(Change, Expected)> = vec![
        (
            |g| g.name = "No".into(),
            |e| matches!(e, GenesisError::Name),
        ),
        (|g| g.version = 2, |e| matches!(e, GenesisError::Version(2))),
        (
            |g| g.founders.clear(),
            |e| matches!(e, GenesisError::Founders(0)),
        ),
        (
            |g| g.founders = vec![g.founders[0].clone(); 17],
            |e| matches!(e, GenesisError::Founders(17)),
        ),
        (
            |g| g.founders.reverse(),
            |e| matches!(e, GenesisError::FounderOrder),
        ),
        (
            |g| g.founders[1] = g.founders[0].clone(),
            |e| matches!(e, GenesisError::FounderOrder),
        ),
        (
            |g| g.limits.max_members = 1,
            |e| matches!(e, GenesisError::Limits),
        ),
        (
            |g| g.limits.max_validity_ms = 0,
            |e| matches!(e, GenesisError::Limits),
        ),
    ];
    for (row, (change, expected)) in rows.into_iter().enumerate() {
        let mut genesis = swarm().genesis().clone();
        change(&mut genesis);
        let bytes = to_dag_cbor(&genesis).unwrap();
        let error = genesis.seal().unwrap_err();
        assert!(expected(&error), "row {row}: {error}");
        let error = SwarmBlock::open(&bytes).unwrap_err();
        assert!(expected(&error), "row {row} as a block: {error}");
    }
    let large = vec![0; MAX_GENESIS_BYTES + 1];
    assert!(matches!(
        SwarmBlock::open(&large),
        Err(GenesisError::TooLarge(_))
    ));
}

#[test]
fn invitations_are_judged_one_reason_at_a_time() {
    let swarm = swarm();
    let other = swarm_of(Admission::Open, 5);
    let with = |change: &dyn Fn(&mut Invitation)| {
        let mut invitation = body(&swarm);
        change(&mut invitation);
        invitation
    };
    let plain = || body(&swarm);
    let delegated =
        |delegation: Signed<Delegation>| with(&|i| i.delegation = Some(delegation.clone()));
    let changed_delegation = |by: u8, change: &dyn Fn(&mut Delegation)| {
        let mut body = delegation(1, 5, &swarm).body;
        change(&mut body);
        delegated(Verified::sign(&who(by), body).unwrap().into_signed())
    };
    let inner = |reason| Refusal::Delegation(Box::new(reason));
    let mut forged = sign(1, plain());
    forged.body.max_uses = Some(99);
    let mut stolen = sign(3, plain());
    stolen.author = did(1);
    let mut bad_delegation = delegation(1, 5, &swarm);
    bad_delegation.body.not_after_ms += 1;

    let rows: Vec<(&str, Signed<Invitation>, u64, Option<Refusal>)> = vec![
        ("a founder's", sign(1, plain()), NOW, None),
        ("at its last moment", sign(2, plain()), NOW + DAY, None),
        (
            "named",
            sign(1, with(&|i| i.invitee = Some(did(9)))),
            NOW,
            None,
        ),
        (
            "a delegate's",
            sign(5, delegated(delegation(1, 5, &swarm))),
            NOW,
            None,
        ),
        (
            "expired",
            sign(1, plain()),
            NOW + DAY + 1,
            Some(Refusal::Expired(NOW + DAY)),
        ),
        (
            "from the future",
            sign(1, with(&|i| i.issued_ms = NOW + DAY)),
            NOW,
            Some(Refusal::NotYetValid(NOW + DAY)),
        ),
        (
            "backwards",
            sign(1, with(&|i| i.not_after_ms = NOW - 1)),
            NOW,
            Some(Refusal::Validity),
        ),
        (
            "too long",
            sign(1, with(&|i| i.not_after_ms = NOW + 31 * DAY)),
            NOW,
            Some(Refusal::Validity),
        ),
        (
            "for ever",
            sign(1, with(&|i| i.not_after_ms = u64::MAX)),
            NOW,
            Some(Refusal::Validity),
        ),
        (
            "no uses",
            sign(1, with(&|i| i.max_uses = Some(0))),
            NOW,
            Some(Refusal::NoUses),
        ),
        (
            "another swarm",
            sign(1, body(&other)),
            NOW,
            Some(Refusal::WrongSwarm(*other.id())),
        ),
        (
            "another invitee",
            sign(1, with(&|i| i.invitee = Some(did(8)))),
            NOW,
            Some(Refusal::WrongInvitee(did(8))),
        ),
        (
            "not a founder",
            sign(5, plain()),
            NOW,
            Some(Refusal::NotAnIssuer(did(5))),
        ),
        ("altered", forged, NOW, Some(Refusal::Signature(did(1)))),
        ("stolen name", stolen, NOW, Some(Refusal::Signature(did(1)))),
        (
            "another's delegation",
            sign(6, delegated(delegation(1, 5, &swarm))),
            NOW,
            Some(Refusal::WrongDelegate(did(5))),
        ),
        (
            "a delegate's delegation",
            sign(6, delegated(delegation(5, 6, &swarm))),
            NOW,
            Some(inner(Refusal::NotAnIssuer(did(5)))),
        ),
        (
            "an altered delegation",
            sign(5, delegated(bad_delegation)),
            NOW,
            Some(inner(Refusal::Signature(did(1)))),
        ),
        (
            "an expired delegation",
            sign(5, changed_delegation(1, &|d| d.not_after_ms = NOW + 10)),
            NOW + 11,
            Some(inner(Refusal::Expired(NOW + 10))),
        ),
        (
            "another swarm's delegation",
            sign(5, changed_delegation(1, &|d| d.swarm = *other.id())),
            NOW,
            Some(inner(Refusal::WrongSwarm(*other.id()))),
        ),
    ];
    for (name, invitation, now, expected) in rows {
        let judged = judge(&swarm, &invitation, &did(9), now).err();
        assert_eq!(judged, expected, "{name}");
        let mut gate = Gatekeeper::new(swarm.clone(), []);
        let admitted = verdict(&present(&mut gate, 9, &[&invitation], now)).err();
        assert_eq!(admitted, expected, "{name} at the gate");
        assert_eq!(gate.is_member(&did(9)), expected.is_none(), "{name}");
    }
}

#[test]
fn a_ticket_holds_the_secret_of_its_invitation_alone() {
    let swarm = swarm();
    let mut good = ticket(1, None, false, false);
    good.invitation = Some(held(&swarm, Some(1)));
    assert_eq!(good.check(&did(9), NOW), Err(Refusal::NotHeld));
    good.secret = Some(secret());
    good.check(&did(9), NOW).unwrap();
    assert_eq!(JoinTicket::parse(&good.to_link().unwrap()).unwrap(), good);
    assert!(!format!("{good:?}").contains("42, 42"));
    good.secret = Some(SwarmKey::new([1; 32]));
    assert!(matches!(good.to_link(), Err(TicketError::WrongSecret)));
    good.invitation = None;
    assert!(matches!(good.to_link(), Err(TicketError::WrongSecret)));
}

fn ticket(addresses: usize, psk: Option<[u8; 32]>, by_id: bool, invited: bool) -> JoinTicket {
    let swarm = swarm();
    let invitation = invited.then(|| sign(1, body(&swarm)));
    let address = |port: usize| {
        BootstrapAddress::parse(&ADDRESS.replace("4001", &(port + 1).to_string())).unwrap()
    };
    JoinTicket {
        bootstrap: (0..addresses).map(address).collect(),
        swarm: if by_id {
            SwarmRef::Id(*swarm.id())
        } else {
            SwarmRef::Block(Box::new(swarm))
        },
        psk: psk.map(SwarmKey::new),
        secret: None,
        invitation,
    }
}

#[test]
fn tickets_say_what_is_wrong_with_them() {
    let good = ticket(2, Some([171; 32]), false, true);
    let link = good.to_link().unwrap();
    assert_eq!(JoinTicket::parse(&format!(" {link}\n")).unwrap(), good);
    assert!(
        !format!("{good:?}").contains("171, 171"),
        "the key is not printed"
    );
    good.check(&did(9), NOW).unwrap();
    assert_eq!(
        good.check(&did(9), NOW + 2 * DAY),
        Err(Refusal::Expired(NOW + DAY))
    );

    let is = |text: &str, expected: fn(&TicketError) -> bool| {
        let error = JoinTicket::parse(text).unwrap_err();
        assert!(expected(&error), "{text}: {error}");
    };
    is("", |e| matches!(e, TicketError::Prefix));
    is("https://example.org", |e| matches!(e, TicketError::Prefix));
    is(TICKET_PREFIX, |e| matches!(e, TicketError::Checksum));
    is("pagi://join/a b", |e| matches!(e, TicketError::Encoding));
    let cut = &link[..link.len() - 4];
    is(cut, |e| {
        matches!(e, TicketError::Checksum | TicketError::Encoding)
    });
    is(&format!("{link}="), |e| matches!(e, TicketError::Encoding));
    is(&"p".repeat(MAX_LINK_CHARS + 1), |e| {
        matches!(e, TicketError::TooLong)
    });

    let many = ticket(MAX_TICKET_ADDRESSES + 1, None, true, false);
    assert!(matches!(
        many.to_link(),
        Err(TicketError::TooManyAddresses(17))
    ));
    let mut wrong = ticket(0, None, true, true);
    let other: Cid = cid_of(b"other");
    wrong.swarm = SwarmRef::Id(other);
    assert!(matches!(wrong.to_link(), Err(TicketError::WrongSwarm(_))));
}
