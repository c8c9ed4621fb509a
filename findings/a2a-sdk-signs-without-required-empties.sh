#!/usr/bin/env bash
# a2a-sdk 1.4.1 (Python): an agent card is signed without its empty values, also the required ones.
#
# One would expect the bytes of A2A 1.0, section 8.4.1: required fields stay even when empty, and its example keeps
# `"description":""` and `"skills":[]`. Seen: the SDK signs the card without both, so it refuses a signature over the
# specification's form, and its own does not fit that form.
#
# It matters to agents in other languages: sign cards that have no empty value, and try both forms when verifying.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install --quiet --disable-pip-version-check 'a2a-sdk[signing]==1.4.1'
"$dir/venv/bin/python" - <<'PY'
import base64, json, logging, sys
from a2a import types
from a2a.utils import signing
from cryptography.hazmat.primitives.asymmetric import ed25519
from google.protobuf.json_format import ParseDict

logging.disable(logging.WARNING)
key = ed25519.Ed25519PrivateKey.generate()
encode = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=").decode()
header = encode(json.dumps({"alg": "EdDSA", "typ": "JOSE", "kid": "one"}).encode())
card = {"name": "Clock", "description": "", "version": "1", "skills": [], "capabilities": {"streaming": True},
        "defaultInputModes": ["text/plain"], "defaultOutputModes": ["text/plain"],
        "supportedInterfaces": [{"url": "https://example.org", "protocolBinding": "JSONRPC", "protocolVersion": "1.0"}]}

def verifies(signed_form):
    payload = encode(json.dumps(signed_form, sort_keys=True, separators=(",", ":")).encode())
    signature = {"protected": header, "signature": encode(key.sign(f"{header}.{payload}".encode()))}
    try:
        verify = signing.create_signature_verifier(lambda *_: key.public_key(), ["EdDSA"])
        verify(ParseDict({**card, "signatures": [signature]}, types.AgentCard()))
        return True
    except signing.InvalidSignaturesError:
        return False

seen = verifies(card), verifies({name: value for name, value in card.items() if value})
print("signed with the required empty fields, verifies: %s; without them: %s" % seen)
sys.exit(0 if seen == (False, True) else "CHANGED")
PY
