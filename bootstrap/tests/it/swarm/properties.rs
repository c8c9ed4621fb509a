//! Properties of tickets, geneses, invitations and admission.

use super::*;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn tickets_survive_the_round_trip(
        addresses in 0..=MAX_TICKET_ADDRESSES,
        psk in proptest::option::of(any::<[u8; 32]>()),
        by_id in any::<bool>(),
        invited in any::<bool>(),
    ) {
        let ticket = ticket(addresses, psk, by_id, invited);
        let link = ticket.to_link().unwrap();
        prop_assert!(link.is_ascii() && link.len() <= MAX_LINK_CHARS);
        prop_assert_eq!(JoinTicket::parse(&link).unwrap(), ticket);
    }

    #[test]
    fn any_changed_byte_of_a_ticket_is_refused(at in any::<prop::sample::Index>(), flip in 1u8..128) {
        let link = ticket(1, Some([3; 32]), false, true).to_link().unwrap();
        let mut bytes = link.clone().into_bytes();
        bytes[at.index(link.len())] ^= flip;
        if let Ok(text) = String::from_utf8(bytes) {
            prop_assert!(JoinTicket::parse(&text).is_err(), "{}", text);
        }
    }

    #[test]
    fn any_changed_byte_of_a_genesis_is_another_swarm(at in any::<prop::sample::Index>(), flip in 1u8..=255) {
        let swarm = swarm();
        let mut bytes = swarm.bytes().to_vec();
        let at = at.index(bytes.len());
        bytes[at] ^= flip;
        prop_assert!(SwarmBlock::open_as(swarm.id(), &bytes).is_err());
        if let Ok(other) = SwarmBlock::open(&bytes) {
            prop_assert_ne!(other.id(), swarm.id());
        }
    }

    #[test]
    fn any_changed_byte_of_an_invitation_is_refused(at in any::<prop::sample::Index>(), flip in 1u8..=255) {
        let swarm = swarm();
        let mut delegated = body(&swarm);
        delegated.delegation = Some(delegation(1, 5, &swarm));
        let signed = sign(5, delegated);
        let mut bytes = to_dag_cbor(&signed).unwrap();
        let at = at.index(bytes.len());
        bytes[at] ^= flip;
        if let Ok(changed) = from_dag_cbor::<Signed<Invitation>>(&bytes) {
            // Another spelling of the very same invitation is still that invitation.
            prop_assert!(changed == signed || judge(&swarm, &changed, &did(9), NOW).is_err());
        }
    }

    #[test]
    fn arbitrary_text_and_bytes_never_panic(
        text in "\\PC{0,200}",
        tail in "[A-Za-z0-9_-]{0,400}",
        bytes in proptest::collection::vec(any::<u8>(), 0..300),
    ) {
        prop_assert!(JoinTicket::parse(&text).is_err());
        let with_prefix = format!("{TICKET_PREFIX}{tail}");
        prop_assert!(JoinTicket::parse(&with_prefix).is_err());
        prop_assert!(SwarmBlock::open(&bytes).is_err());
    }

    /// All nodes get the same members, in whichever order the uses arrive.
    #[test]
    fn the_order_of_hearing_does_not_matter(
        times in proptest::collection::vec(0u64..50, 10),
        order in Just((0..10usize).collect::<Vec<_>>()).prop_shuffle(),
        max_uses in 1u32..4,
    ) {
        let swarm = swarm();
        let limited = held(&swarm, Some(max_uses));
        // Of each newcomer two members speak, who saw it come at different times.
        let heard: Vec<_> = times
            .iter()
            .enumerate()
            .map(|(index, at)| {
                let (peer, by) = (10 + index as u8 / 2, 1 + index as u8 % 2);
                said(by, peer, &limited, shown(peer, &limited), NOW + at)
            })
            .collect();
        let (mut one, mut two) = (Gatekeeper::new(swarm.clone(), []), Gatekeeper::new(swarm.clone(), []));
        let mut stored = Vec::new();
        for index in 0..10 {
            one.handle(heard[index].clone(), NOW + DAY);
            stored.extend(records(&two.handle(heard[order[index]].clone(), NOW + DAY)));
        }
        let members: Vec<_> = one.members().cloned().collect();
        prop_assert_eq!(&members, &two.members().cloned().collect::<Vec<_>>());
        prop_assert_eq!(members.len(), 2 + max_uses as usize);
        let restored = Gatekeeper::new(swarm, stored);
        prop_assert_eq!(members, restored.members().cloned().collect::<Vec<_>>());
    }
}
