//! What goes over streams: frames, requests for blocks and models, bitswap.

use pagi_api::models::{ModelFailure, Part};
use pagi_lending::wire::{Ask, Batch};
use pagi_messages::{cid_of, wire::wanted_block};
use pagi_swarm::{read_frame, reread_bitswap, write_frame};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

const MAX_FRAME: usize = 4096;

pub fn frame_seeds() -> Vec<Vec<u8>> {
    [&b""[..], b"x", &[7; 100], &[7; MAX_FRAME]]
        .iter()
        .map(|data| write_frame(data, MAX_FRAME).expect("it fits"))
        .collect()
}

pub fn frame(data: &[u8]) -> bool {
    let Ok(read) = read_frame(data, MAX_FRAME) else {
        let announced = data
            .first_chunk::<4>()
            .map(|length| u32::from_be_bytes(*length) as usize);
        let whole = announced
            .is_some_and(|length| length <= MAX_FRAME && data.len().saturating_sub(4) >= length);
        assert!(!whole, "a whole frame is refused");
        return false;
    };
    assert!(read.len() <= MAX_FRAME);
    let written = write_frame(&read, MAX_FRAME).expect("what was read can be written");
    assert_eq!(written, data[..written.len()]);
    true
}

pub fn block_request_seeds() -> Vec<Vec<u8>> {
    vec![
        cid_of(b"one").to_bytes(),
        cid::Cid::new_v1(0x55, *cid_of(b"raw").hash()).to_bytes(),
    ]
}

pub fn block_request(data: &[u8]) -> bool {
    let Some(cid) = wanted_block(data) else {
        return false;
    };
    assert_eq!(cid.to_bytes(), data);
    let text: Option<cid::Cid> = cid.to_string().parse().ok();
    assert_eq!(text, Some(cid), "its text names another");
    true
}

const MAX_ENTRIES: usize = 100;

/// Messages spelled out by hand: a want, a block with its prefix, a presence, an old block.
pub fn bitswap_seeds() -> Vec<Vec<u8>> {
    let cid = cid::Cid::new_v1(0x55, *cid_of(b"x").hash()).to_bytes();
    let mut want = vec![0x0a, 48, 0x0a, 44, 0x0a, 36];
    want.extend(&cid);
    want.extend([0x10, 1, 0x20, 1, 0x28, 1, 0x10, 1]);
    let block = vec![0x1a, 9, 0x0a, 4, 1, 0x55, 0x12, 32, 0x12, 1, b'x'];
    let mut presence = vec![0x22, 40, 0x0a, 36];
    presence.extend(&cid);
    presence.extend([0x10, 1]);
    let old = vec![0x12, 1, b'x'];
    let all = [&want[..], &block, &presence, &old].concat();
    vec![want, block, presence, old, all]
}

pub fn bitswap(data: &[u8]) -> bool {
    let Some(written) = reread_bitswap(data, MAX_ENTRIES) else {
        return false;
    };
    let again = reread_bitswap(&written, MAX_ENTRIES).expect("what was written can be read");
    assert_eq!(written, again);
    true
}

pub fn lending_seeds() -> Vec<Vec<u8>> {
    let (id, cid) = (Default::default(), cid_of(b"model").to_string());
    let request = json!({"messages": [{"role": "user", "content": "Hello"}]});
    let begun = "Good".to_owned();
    let asks = [
        Ask::Offer,
        Ask::File { cid, offset: 7 },
        Ask::Start {
            id,
            model: "m".into(),
            request,
            begun,
        },
        Ask::Next { id, from: 2 },
    ];
    let batch = Batch {
        model: "m".into(),
        parts: vec![
            Part::Restart,
            Part::Chunk(json!({"choices": [{"delta": {"content": "day"}}]})),
        ],
        failure: Some(ModelFailure::Unavailable("busy".into())),
    };
    let all = asks.iter().map(|ask| json!(ask)).chain([json!(batch)]);
    all.map(|message| message.to_string().into_bytes())
        .collect()
}

pub fn lending(data: &[u8]) -> bool {
    fn is<T: Serialize + DeserializeOwned>(data: &[u8]) -> bool {
        let Ok(read) = serde_json::from_slice::<T>(data) else {
            return false;
        };
        let again =
            serde_json::from_value::<T>(json!(read)).expect("what was read can be passed on");
        assert_eq!(json!(again), json!(read));
        true
    }
    is::<Ask>(data) || is::<Batch>(data)
}
