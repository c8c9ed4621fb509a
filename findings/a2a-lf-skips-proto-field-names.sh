#!/usr/bin/env bash
# a2a-lf 0.4.3 (Rust) and a2a-sdk 1.4.1 (Python), the two official libraries, read the same request differently.
#
# A2A's JSON is ProtoJSON, whose parsers take a field by its JSON name (`taskId`) and by its name in the protocol
# buffers (`task_id`). The Python SDK takes both. a2a-lf skips the second without an error: a message that continues
# a task and does not want to wait becomes a new task that blocks.
#
# It matters to servers on a2a-lf: rename such fields before the crate reads them.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
request='{"message": {"messageId": "m", "task_id": "t", "role": "ROLE_USER", "parts": [{"text": "go on"}]},
          "configuration": {"return_immediately": true}}'
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"

[dependencies]
a2a-lf = "=0.4.3"
serde_json = "1"
TOML
cat >src/main.rs <<'RUST'
fn main() {
    let read: a2a::SendMessageRequest = serde_json::from_reader(std::io::stdin()).unwrap();
    println!("{:?} {:?}", read.message.task_id, read.configuration.unwrap().return_immediately);
}
RUST
rust=$(cargo run --quiet <<<"$request")
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check a2a-sdk==1.4.1
python=$(venv/bin/python -c '
import sys
from a2a.types import SendMessageRequest
from google.protobuf.json_format import Parse
read = Parse(sys.stdin.read(), SendMessageRequest())
print(read.message.task_id, read.configuration.return_immediately)' <<<"$request")
echo "task and returnImmediately in Rust: $rust; in Python: $python"
[ "$rust; $python" = "None None; t True" ] || { echo CHANGED >&2; exit 1; }
