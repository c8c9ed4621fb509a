//! What the swarm should know and keep: notices, and where a DID is to be found.

use pagi_messages::{
    Announcement, Notice, Rank, RotationStatement, Verified, from_dag_cbor,
    order::{Action, MAX_REASON, Order, Orders},
    to_dag_cbor,
};
use pagi_swarm::{Whereabouts, believed_whereabouts, whereabouts_record};

use super::{NOW_MS, credentials, identity, signed};

fn notices() -> Vec<Notice> {
    let statement = RotationStatement::make(&identity(1), &identity(2), NOW_MS);
    let order = Order {
        swarm: "lab".into(),
        twin: Some(identity(3).did().clone()),
        action: Action::Stop,
        reason: "a drill".into(),
        at_ms: NOW_MS,
    };
    let order = Verified::sign(&identity(1), order).expect("an order");
    let document = credentials::seeds().swap_remove(0);
    let document = String::from_utf8(document).expect("JSON is text");
    vec![
        Notice::Rotation {
            statement: statement.expect("a statement"),
        },
        Notice::Order {
            order: order.into_signed(),
        },
        Notice::Credential {
            document: document.clone(),
        },
        Notice::StatusList { document },
    ]
}

/// Each as it is gossiped, and all as one node tells them to another.
pub fn notice_seeds() -> Vec<Vec<u8>> {
    let all = to_dag_cbor(&notices()).expect("a list has a form");
    let announced = notices().into_iter().map(|notice| {
        let announcement = Announcement { notice, nonce: 7 };
        to_dag_cbor(&announcement).expect("so has an announcement")
    });
    announced.chain([all]).collect()
}

pub fn notice(data: &[u8]) -> bool {
    if let Ok(announcement) = from_dag_cbor::<Announcement>(data) {
        let bytes = to_dag_cbor(&announcement).expect("what was read can be written");
        let again: Announcement = from_dag_cbor(&bytes).expect("and read again");
        assert_eq!(again, announcement);
        believed(&announcement.notice);
        return true;
    }
    let Ok(notices) = from_dag_cbor::<Vec<Notice>>(data) else {
        return false;
    };
    let bytes = to_dag_cbor(&notices).expect("what was read can be written");
    let again: Vec<Notice> = from_dag_cbor(&bytes).expect("and read again");
    assert_eq!(again, notices);
    notices.iter().for_each(believed);
    true
}

fn believed(notice: &Notice) {
    match notice {
        Notice::Rotation { statement } => {
            if let Ok(rotation) = statement.verify() {
                let signers = (&statement.by_old.author, &statement.by_new.author);
                assert_eq!((&rotation.old, &rotation.new), signers);
                assert_ne!(rotation.old, rotation.new);
            }
        }
        Notice::Release { release } => {
            let _ = release.clone().verify();
        }
        Notice::Order { order } => {
            // Signed by us, it is obeyed as an order of a founder, and as nobody's never.
            let ours = Verified::sign(&identity(1), order.body.clone()).expect("it can be signed");
            let mut orders = Orders::default();
            let taken = orders.take(ours.clone(), "lab", None, NOW_MS);
            assert!(taken.is_err() && orders == Orders::default());
            if orders
                .take(ours, "lab", Some(Rank::Founder), NOW_MS)
                .is_ok()
            {
                assert_eq!(order.body.swarm, "lab");
                assert!(order.body.reason.chars().count() <= MAX_REASON);
                assert_eq!(orders.all().len(), 1);
            }
        }
        // Credentials are a target of their own.
        Notice::Credential { .. } | Notice::StatusList { .. } => {}
    }
}

pub fn whereabouts_seeds() -> Vec<Vec<u8>> {
    let addrs = ["/ip4/192.0.2.1/tcp/1", "/dns4/node.example/udp/9/quic-v1"];
    let lists = [Vec::new(), addrs.map(str::to_owned).to_vec()];
    let records = lists.map(|addrs| whereabouts_record(&identity(1), addrs, NOW_MS));
    records.into_iter().flatten().collect()
}

pub fn whereabouts(data: &[u8]) -> bool {
    let (one, other) = (identity(1), identity(2));
    let taken = believed_whereabouts(one.did(), data, NOW_MS);
    assert!(
        taken.is_none() || believed_whereabouts(other.did(), data, NOW_MS).is_none(),
        "it counts for another DID"
    );
    let Some(ours) = signed::<Whereabouts>(data) else {
        assert!(taken.is_none(), "what does not decode is believed");
        return false;
    };
    // Signed by identity 1 it is believed where it makes sense, and then says where.
    let bytes = to_dag_cbor(ours.as_signed()).expect("it was written before");
    if let Some(found) = believed_whereabouts(one.did(), &bytes, NOW_MS) {
        assert_eq!(found, ours);
        let body = found.body();
        assert!(body.expires_ms > NOW_MS && body.addrs.len() <= 8 && bytes.len() <= 4096);
        assert!(believed_whereabouts(one.did(), &bytes, body.expires_ms).is_none());
    }
    true
}
