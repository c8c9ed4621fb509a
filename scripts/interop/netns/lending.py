"""The two ends of the scenario `lending`.

    lending.py serve                     a stand-in for Ollama on its usual port, which writes at an even pace
    lending.py measure BORROWER LENDER COMMAND...
                                         times first tokens on both nodes (data directories), then has COMMAND end
                                         the lender in the middle of an answer
"""

import http.server
import json
import pathlib
import statistics
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2]))
from swarm_nodes import SocketConnection  # noqa: E402

ANSWER = " ".join(f"Line {number}." for number in range(1, 21))
WORD_S = 0.03
ROUNDS = 21
GOAL = "What are the three steps to make a cup of tea?"


class StandIn(http.server.BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def begin(self):
        self.send_response(200)
        self.end_headers()

    def do_GET(self):
        self.begin()
        self.wfile.write(b'{"version": "0.24.0"}')

    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.begin()
        if self.path != "/api/chat":
            return self.wfile.write(b"{}")
        words = [word + " " for word in ANSWER.split()][:asked["options"].get("num_predict")]
        for word in [*words, ""]:
            time.sleep(WORD_S)
            line = {"message": {"role": "assistant", "content": word}, "done": not word}
            self.wfile.write(json.dumps(line).encode() + b"\n")


def send(folder, method, path, body=None, accept="application/json"):
    connection = SocketConnection(pathlib.Path(folder) / "control.sock", 600)
    connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json", "Accept": accept})
    return connection.getresponse()


def twin(folder):
    return json.load(send(folder, "GET", "/twins"))[0]["twin_id"]


def first_token_ms(folder):
    asked = {"twin_id": twin(folder), "input": GOAL, "max_tokens": 2}
    return json.load(send(folder, "POST", "/infer", asked))["first_token_ms"]


def measure(borrower, lender, command):
    rounds = [(first_token_ms(borrower), first_token_ms(lender)) for _ in range(ROUNDS)]
    later = statistics.median(far - near for far, near in rounds)
    shown, ended_at, pause = "", None, 0
    for line in send(borrower, "POST", f"/interact/{twin(borrower)}", {"goal": GOAL}, "text/event-stream"):
        event = json.loads(line[5:]) if line.startswith(b"data:") else {}
        if "delta" in event:
            shown += event["delta"]
            if ended_at is None:
                subprocess.run(command, check=True)
                ended_at = last = time.perf_counter()
            pause, last = max(pause, time.perf_counter() - last), time.perf_counter()
        if "status" in event and "output" in event and "steps" in event:
            done = event
    wrote = [step["detail"] for step in done["steps"] if step["kind"] == "inference"]
    # The output may end with a remark that the model reached its limit.
    if done["status"] != "completed" or not done["output"].startswith(shown.strip()) or wrote[-1].count("did:key:") != 2:
        raise SystemExit(f"not one whole answer by two lenders: {wrote}; shown {shown!r}; {json.dumps(done)}")
    print(f"first token {later:.0f} ms later than on the lender; one whole answer by two lenders, "
          f"with {pause:.1f} s at most between two sentences")


if sys.argv[1] == "serve":
    http.server.ThreadingHTTPServer(("127.0.0.1", 11434), StandIn).serve_forever()
else:
    measure(sys.argv[2], sys.argv[3], sys.argv[4:])
