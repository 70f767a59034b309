//! Runs with a seed of references and the whole hash of their request. `tests/stores/make-hashed` writes them.

use serde_json::json;

use super::archive::{assert_sound, serve, unpack};

#[test]
fn a_stored_run_tells_its_request_from_one_with_the_same_checksum() {
    let home = unpack("hashed");
    let node = serve(&home, &[]);
    for key in ["TERM", "KILL"] {
        let send = |n: u32| {
            let steps = json!([{ "id": "a", "tool": "echo", "input": {} }]);
            let request = json!({ "plan": { "steps": steps }, "input": { "n": n } });
            node.post_with("/runs", &format!("idempotency-key: {key}\r\n"), &request)
        };
        let repeated = send(47);
        assert_eq!(repeated.status, 200, "{}", repeated.text());
        // The hashes of these two requests end in the same 16 bits.
        send(382).refused(409, "conflict");
    }
    node.kill();
    assert_sound(&home, "hashed");
}
