use super::*;

#[test]
fn a_dead_connection_is_told_from_a_peer_that_does_not_ping() {
    let late = std::io::Error::from(std::io::ErrorKind::TimedOut);
    assert!(is_dead(&ping::Failure::Other {
        error: Box::new(late)
    }));
    assert!(is_dead(&ping::Failure::Timeout));
    assert!(!is_dead(&ping::Failure::Unsupported));
}
