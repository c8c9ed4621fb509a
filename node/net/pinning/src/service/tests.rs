//! The served API, request by request.

use pagi_messages::cid_of;

use super::*;

struct Fixture {
    service: Service,
    disk: BTreeMap<String, Value>,
    calls: u32,
}

fn cid(content: &str) -> String {
    cid_of(content.as_bytes()).to_string()
}

impl Fixture {
    fn new() -> Self {
        let mut service = Service::default();
        service.set_friend("anna", "anna's", 100);
        service.set_friend("bob", "bob's", 100);
        let (disk, calls) = (BTreeMap::new(), 0);
        Self {
            service,
            disk,
            calls,
        }
    }

    /// All requests come in the same millisecond.
    fn call_as(&mut self, token: &str, line: &str, body: Value) -> (u16, Value) {
        let (method, target) = line.split_once(' ').unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let query = query.split('&').filter_map(|pair| pair.split_once('='));
        let request = ServiceRequest {
            method: method.into(),
            path: path.into(),
            query: query
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
            token: token.into(),
            body: body.to_string().into(),
        };
        self.calls += 1;
        let (status, body) = self
            .service
            .serve(&request, &[], self.calls.to_string(), 5000);
        (status, body.unwrap_or_default())
    }

    fn get(&mut self, path: &str) -> Value {
        self.call_as("anna's", &format!("GET {path}"), json!({})).1
    }

    /// Gives the path of the new pin.
    fn post(&mut self, path: &str, pin: Value) -> String {
        let (status, made) = self.call_as("anna's", &format!("POST {path}"), pin);
        assert_eq!((status, &made["status"]), (202, &json!("queued")), "{made}");
        format!("/pins/{}", made["requestid"].as_str().unwrap())
    }

    /// Ends the next fetch; gives how many bytes it was allowed.
    fn fetch(&mut self, end: Result<u64, ApiError>) -> u64 {
        let fetch = self.service.fetches(u64::MAX).remove(0);
        assert!(self.service.fetching(&fetch));
        assert_eq!(self.service.fetches(u64::MAX), []);
        self.service.fetched(&fetch, end, 0);
        fetch.max_bytes
    }

    fn restart(&mut self) {
        for (name, document) in std::mem::take(&mut self.service).take_changes() {
            match document {
                Some(document) => self.disk.insert(name, document),
                None => self.disk.remove(&name),
            };
        }
        for (name, document) in &self.disk {
            self.service.load(name, document.clone()).unwrap();
        }
    }
}

#[test]
fn pins_are_private_to_a_token_and_go_with_it() {
    let mut it = Fixture::new();
    let pin = it.post("/pins", json!({"cid": cid("a")}));
    it.fetch(Ok(10));
    it.restart();
    assert!(!format!("{:?}", it.disk).contains("anna's"));
    assert_eq!(it.get(&pin)["status"], "pinned");
    for method in ["GET", "POST", "DELETE"] {
        let (line, body) = (format!("{method} {pin}"), json!({"cid": cid("b")}));
        assert_eq!(it.call_as("bob's", &line, body.clone()).0, 404);
        assert_eq!(it.call_as("", &line, body).0, 401);
    }
    assert_eq!(it.call_as("bob's", "GET /pins", json!({})).1["count"], 0);
    assert!(it.service.remove_friend("anna"));
    it.restart();
    assert_eq!(it.get(&pin)["error"]["reason"], "UNAUTHORIZED");
    assert_eq!((it.service.roots().count(), it.disk.len()), (0, 1));
}

#[test]
fn a_fetch_gets_what_is_left_of_the_quota_and_a_full_one_takes_no_pins() {
    let mut it = Fixture::new();
    let pins = ["a", "a", "b", "c"].map(|name| it.post("/pins", json!({"cid": cid(name)})));
    assert_eq!([it.fetch(Ok(60)), it.fetch(Ok(60))], [100, 100]);
    assert_eq!(it.fetch(Err(ApiError::TooLarge(String::new()))), 40);
    assert_eq!(it.get(&pins[2])["status"], "failed");
    assert_eq!(it.fetch(Ok(40)), 40);
    let (status, refusal) = it.call_as("anna's", "POST /pins", json!({"cid": cid("d")}));
    assert_eq!(
        (status, &refusal["error"]["reason"]),
        (409, &json!("INSUFFICIENT_FUNDS"))
    );
}

#[test]
fn replaced_content_stays_until_the_new_one_is_here() {
    let mut it = Fixture::new();
    let old = it.post("/pins", json!({"cid": cid("old")}));
    it.fetch(Ok(100));
    let new = it.post(&old, json!({"cid": cid("new")}));
    assert_eq!(it.get(&old)["error"]["reason"], "NOT_FOUND");
    it.fetch(Err(ApiError::Timeout(String::new())));
    assert_eq!(it.service.fetches(0), []);
    it.restart();
    assert_eq!(it.service.roots().collect::<Vec<_>>(), [cid("old")]);
    assert_eq!(it.fetch(Ok(90)), 100);
    assert_eq!(it.get(&new)["status"], "pinned");
    assert_eq!(it.service.roots().collect::<Vec<_>>(), [cid("new")]);
}

#[test]
fn pages_by_before_miss_nothing_and_filters_filter() {
    let mut it = Fixture::new();
    for n in 0..25 {
        let meta = json!({"odd": (n % 2).to_string()});
        let pin = json!({"cid": cid(&n.to_string()), "name": format!("Photo{n}"), "meta": meta});
        it.post("/pins", pin);
    }
    let (mut before, mut counts) = (String::new(), Vec::new());
    loop {
        let page = it.get(&format!("/pins?status=queued{before}"));
        let Some(last) = page["results"].as_array().unwrap().last() else {
            break;
        };
        before = format!("&before={}", last["created"].as_str().unwrap());
        counts.push(page["count"].as_u64().unwrap());
    }
    assert_eq!(counts, [25, 15, 5]);
    assert_eq!(it.get("/pins")["count"], 0);
    for (query, count) in [
        ("name=Photo1", 1),
        ("name=photo1", 0),
        ("name=photo1&match=iexact", 1),
        ("name=oto1&match=partial", 11),
        ("name=OTO2&match=ipartial", 6),
        (r#"meta={"odd":"1"}"#, 12),
        ("meta[odd]=0", 13),
        ("after=1970-01-01T00:00:05.020Z", 4),
        (&format!("cid={},{}", cid("1"), cid("2")), 2),
    ] {
        let page = it.get(&format!("/pins?status=queued,failed&{query}"));
        assert_eq!(page["count"], count, "{query}");
    }
}

#[test]
fn what_breaks_the_specification_is_refused() {
    let mut it = Fixture::new();
    for query in [
        "limit=0",
        "limit=1001",
        "status=x",
        "cid=x",
        "before=x",
        "meta=1",
        "match=x",
    ] {
        let refusal = it.get(&format!("/pins?{query}"));
        assert_eq!(refusal["error"]["reason"], "BAD_REQUEST", "{query}");
    }
    let cid = cid("a");
    for body in [
        json!([]),
        json!({"cid": "x"}),
        json!({"cid": cid, "name": "n".repeat(256)}),
        json!({"cid": cid, "origins": [1]}),
        json!({"cid": cid, "meta": {"a": 1}}),
        json!({"cid": cid, "meta": {"a": "b".repeat(MAX_PIN_BYTES)}}),
    ] {
        assert_eq!(it.call_as("anna's", "POST /pins", body).0, 400);
    }
    assert_eq!(it.call_as("anna's", "DELETE /pins", json!({})).0, 405);
    assert_eq!(it.call_as("anna's", "GET /twins", json!({})).0, 404);
}

#[test]
fn a_long_fetch_is_overtaken_and_both_together_keep_the_quota() {
    let mut it = Fixture::new();
    let pins = ["long", "short", "next"].map(|name| it.post("/pins", json!({"cid": cid(name)})));
    let long = it.service.fetches(0).remove(0);
    assert!(it.service.fetching(&long));
    assert_eq!(it.service.fetches(OVERTAKE_MS - 1), []);
    it.fetch(Ok(60));
    assert_eq!(it.get(&pins[1])["status"], "pinned");
    it.service.fetched(&long, Ok(60), 0);
    assert_eq!(it.get(&pins[0])["status"], "failed");
}
