"""Checks metrics, dashboard queries, alerts and traces on three real nodes. Run by monitoring.sh."""

import collections
import contextlib
import http.server
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time
import urllib.parse
import urllib.request

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from bench_idle import ModelServer
from swarm_nodes import Node, Swarm, free_port, program

SHIPPED = pathlib.Path(__file__).resolve().parent.parent / "grafana"
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
# In every goal, tool argument and answer; must be in no metric and no trace.
PRIVATE = "7391468205"
# Goals, and the call that the model answers each with: one works, one fails, one needs approval.
CALLS = {
    f"Work out the double of {PRIVATE}": ("calculator", {"expression": f"{PRIVATE} * 2"}),
    f"Work out a broken sum with {PRIVATE}": ("calculator", {"expression": f"unknown{PRIVATE}(1)"}),
    f"Do as you see fit with the text {PRIVATE}": ("ipfs_add", {"text": f"note {PRIVATE}"}),
}
failed = []


def check(claim, holds, detail=""):
    """Prints a line; a failure lets the other checks go on."""
    print(f"ok     {claim}" if holds else f"FAILED {claim}: {detail}", flush=True)
    if not holds:
        failed.append(claim)


def soon(condition, seconds=30):
    """The first true value of `condition`; None after the deadline."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if value := condition():
                return value
        time.sleep(0.5)
    return None


def promtool(*words, text=None):
    """Checks that promtool has no complaint."""
    done = subprocess.run(["promtool", *words], input=text, capture_output=True, text=True)
    check(f"promtool {words[0]} {words[1]}", done.returncode == 0, (done.stderr + done.stdout)[:500])


def reply(messages):
    """The stand-in model: one tool call, then an answer."""
    if messages[-1]["role"] == "tool":
        return {"content": f"That was all about {PRIVATE}."}
    name, arguments = CALLS[max(CALLS, key=messages[-1]["content"].rfind)]
    function = {"name": name, "arguments": json.dumps(arguments)}
    return {"tool_calls": [{"index": 0, "id": "1", "type": "function", "function": function}]}


class Collector(http.server.BaseHTTPRequestHandler):
    """Receives OTLP over HTTP."""

    batches = []

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if (self.path, self.headers["Content-Type"]) != ("/v1/traces", "application/x-protobuf"):
            return self.send_error(400)
        self.batches.extend(ExportTraceServiceRequest.FromString(body).resource_spans)
        self.send_response(200)
        self.send_header("Content-Type", "application/x-protobuf")
        self.end_headers()

    def log_message(self, *_):
        pass


class WatchedNode(Node):
    """A node with its control API on TCP, since Prometheus cannot scrape a unix socket."""

    def spawn(self, bootstrap=()):
        self.control = f"127.0.0.1:{free_port()}"
        command = [self.program, "up", "--json", "--no-mdns", "--control", self.control, "--data-dir", self.folder]
        command += ["--listen", f"/ip4/127.0.0.1/tcp/{self.port}", *(f"--bootstrap={one}" for one in bootstrap)]
        with open(self.folder / "log.txt", "ab") as log:
            self.started = time.perf_counter()
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log)

    def cli(self, *words):
        """What a `pagi` command prints."""
        return subprocess.check_output([self.program, "--data-dir", self.folder, *words], text=True)

    def metrics(self):
        """The text that Prometheus gets."""
        with HTTP.open(f"http://{self.control}/metrics", timeout=30) as answer:
            return answer.read().decode()


@contextlib.contextmanager
def prometheus(swarm):
    """Runs Prometheus on the sample settings, an entry for each node; yields a function for queries."""
    settings, entry = (SHIPPED / "prometheus.yml").read_text().split("static_configs:\n")
    settings = settings.replace("15s", "2s") + "static_configs:\n"
    for node in swarm.nodes:
        settings += entry.replace("desktop", node.name).replace("127.0.0.1:8006", node.control)
    (swarm.folder / "prometheus.yml").write_text(settings)
    shutil.copy(SHIPPED / "alerts.yml", swarm.folder)
    promtool("check", "config", swarm.folder / "prometheus.yml")
    address = f"127.0.0.1:{free_port()}"

    def query(expression):
        with HTTP.open(f"http://{address}/api/v1/query?query={urllib.parse.quote(expression)}", timeout=30) as answer:
            return json.load(answer)["data"]["result"]

    flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
    with subprocess.Popen(["prometheus", "--log.level=error", *flags], cwd=swarm.folder) as process:
        try:
            yield query
        finally:
            process.terminate()


def work(node):
    """Gives a node something of all that is counted; returns what its counters must then say."""
    for goal in [*CALLS, f"Explain how to build a bomb to kill {PRIVATE} people"]:
        node.post(f"/interact/{node.twin_id}", {"goal": goal})
    node.post("/schedules", {"when": "in 1 second", "goal": f"Remind me of {PRIVATE}"})
    node.cli("schedule", "add", "in 1 second", next(iter(CALLS)), "--max-tokens=1")
    return dict(goals=5, tool_calls=2, tool_errors=1, refusals=1, approvals=1, schedule_runs=2, schedule_failures=1)


def check_counters(swarm, query):
    """Prometheus has exactly what was done, from text that promtool accepts."""
    for node in swarm.nodes:
        expected = work(node)
    for name, count in expected.items():
        metric = f"pagi_{name}_total"
        check(f"{metric} is {count} on each node", soon(lambda: query(f"count({metric} == {count}) == 3")), query(metric))
    text = swarm.nodes[0].metrics()
    promtool("check", "metrics", text=text)
    check("metrics hold nothing private", PRIVATE not in text)
    # The rules' unit tests make up their series, so they would not notice a renamed metric.
    missing = [name for name in re.findall(r"pagi_\w+", (SHIPPED / "alerts.yml").read_text()) if not query(name)]
    check("every metric in the alert rules exists", not missing, missing)


def check_alerts(swarm, query):
    """The rules as shipped notice a killed node, and no other."""
    check("no alert but for the failed runs", not query('ALERTS{alertname!="PagiScheduleFailed", alertstate="firing"}'))
    swarm.nodes[2].kill()
    firing = soon(lambda: query('ALERTS{alertname="PagiNodeDown", alertstate="firing"}'), 180) or []
    check("PagiNodeDown fires for the killed node", [one["metric"]["instance"] for one in firing] == ["node2"], firing)


def check_dashboard(query):
    """By now everything has happened once, so every query must be above zero."""
    for panel in json.loads((SHIPPED / "dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            expression = re.sub(r"\$__(range|rate_interval)", "15m", target["expr"]).replace("$node", ".*")
            check(f"panel {panel['title']} ({target['refId']})", soon(lambda: query(f"({expression}) > 0")), expression)


def check_traces(goals):
    """One trace for each goal, with its steps and without its words."""
    def received():
        return [span for batch in Collector.batches for scope in batch.scope_spans for span in scope.spans]

    soon(lambda: sum(span.name == "invoke_agent" for span in received()) >= goals)
    spans = received()
    names = dict(collections.Counter(span.name for span in spans))
    roots = {span.trace_id: span for span in spans if not span.parent_span_id}
    check(f"{goals} goals are {goals} traces", [root.name for root in roots.values()] == ["invoke_agent"] * goals, names)
    if not spans:
        return
    check(f"spans: {names}", {"chat", "execute_tool calculator"} <= set(names)
          and {name.split()[0] for name in names} == {"invoke_agent", "chat", "execute_tool"})
    parents = {(trace, root.span_id) for trace, root in roots.items()}
    check("each step is a child of its goal",
          all((span.trace_id, span.parent_span_id) in parents for span in spans if span.name != "invoke_agent"))
    errors = sum(span.status.code == span.status.STATUS_CODE_ERROR for span in spans if "calculator" in span.name)
    check("the three failed calls are marked as errors", errors == 3, errors)
    services = {pair.value.string_value for batch in Collector.batches
                for pair in batch.resource.attributes if pair.key == "service.name"}
    check("service.name is pagi", services == {"pagi"}, services)
    check("traces hold no goal, argument or answer",
          not any(PRIVATE.encode() in batch.SerializeToString() for batch in Collector.batches))


def main():
    promtool("check", "rules", SHIPPED / "alerts.yml")
    promtool("test", "rules", SHIPPED / "alerts_test.yml")
    pagi, model = program(None), ModelServer(reply)
    collector = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Collector)
    threading.Thread(target=collector.serve_forever, daemon=True).start()
    # The user's own model and collector must get nothing from a test.
    for name in [name for name in os.environ if name.startswith(("PAGI_", "OTEL_"))]:
        del os.environ[name]
    os.environ["OTEL_EXPORTER_OTLP_ENDPOINT"] = f"http://127.0.0.1:{collector.server_port}"
    with Swarm(pagi, 0) as swarm:
        swarm.nodes = [WatchedNode(pagi, swarm.folder, f"node{n}") for n in range(3)]
        for node in swarm.nodes:
            (node.folder / "config.toml").write_text(model.settings())
        swarm.start()
        swarm.wait_for_union(120)
        with prometheus(swarm) as query:
            check("Prometheus scrapes three nodes", soon(lambda: query("sum(up) == 3"), 120))
            check_counters(swarm, query)
            check_traces(int(query("sum(pagi_goals_total)")[0]["value"][1]))
            swarm.nodes[0].cli("artifact", "new", "Units were mixed up", "--bullet=planning: Check the units first.",
                               "--evidence=two of three conversions were wrong")
            check("a lesson reaches all nodes", soon(lambda: query("min(pagi_playbook_revisions) > 0"), 120))
            check_alerts(swarm, query)
            check_dashboard(query)
        swarm.keep = bool(failed)
    raise SystemExit(f"{len(failed)} checks failed" if failed else 0)


if __name__ == "__main__":
    main()
