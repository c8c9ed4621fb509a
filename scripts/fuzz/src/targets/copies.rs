//! What nodes tell each other of the copies they keep.

use pagi_messages::{Verified, cid_of};
use pagi_pinning::{Policy, Report};
use serde_json::json;

use super::{NOW_MS, identity};

pub fn seeds() -> Vec<Vec<u8>> {
    let policy = Policy {
        swarm: "lab".into(),
        name: "photos".into(),
        version: NOW_MS,
        cid: cid_of(b"photos").to_string(),
        bytes: 4096,
        copies: 3,
        patience_s: 60,
    };
    let policy = Verified::sign(&identity(1), policy).expect("a policy");
    let entry = json!({"policy": policy.as_signed(), "stage": "holds", "invite": true,
        "holders": [identity(2).did()], "fetching": [identity(3).did()]});
    let report = |entries| json!({"offers": true, "changes": 7, "entries": entries});
    let reports = [json!([]), json!([entry])].map(report);
    reports.map(|it| it.to_string().into_bytes()).into()
}

pub fn report(data: &[u8]) -> bool {
    let Some(report) = Report::decode(data) else {
        return false;
    };
    assert_eq!(Report::decode(&report.clone().encode()), Some(report));
    true
}
