#!/usr/bin/env python3
"""Builds components with their real toolchains, and checks that they get only what is granted.

Needs Python 3, Rust with the target wasm32-wasip2, and Node.js for --js. PAGI names the binary;
a debug build takes minutes to compile each Python or JavaScript component.
"""

import argparse
import contextlib
import http.server
import json
import os
import pathlib
import select
import shutil
import socket
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "scripts"))
from swarm_nodes import SocketConnection, Swarm, program, quantile

WARM_UP, ROUNDS = 50, 1000
TARGET_MS = 1
# Two nodes of the same binary also differ by a few percent.
MAX_RATIO = 1.1
TEXT = "one\ntwo\n"

# Tools added to each template: its source file, the text they are inserted before, and their code.
PROBES = {
    "rust": ("src/lib.rs", "_ => Err(", """
        "read" => Ok(json!(std::fs::read_to_string(text("arg")?)?)),
        "write" => Ok(json!(std::fs::write(text("arg")?, "")?)),
        "tcp" => Ok(json!(std::net::TcpStream::connect(("127.0.0.1", text("arg")?.parse()?)).map(drop)?)),
        "udp" => Ok(json!(std::net::UdpSocket::bind("127.0.0.1:0").map(drop)?)),
        "secret" => Ok(json!(std::env::var(text("arg")?).ok())),
        "clock" => Ok(json!(std::time::UNIX_EPOCH.elapsed()?.as_secs())),
        "fetch" => Ok(json!(String::from_utf8(fetch(text("arg")?)?)?)),
"""),
    "python": ("app.py", "class WitWorld", """
import os, socket, time
TOOLS.update(
    read=lambda p: open(p["arg"]).read(),
    write=lambda p: open(p["arg"], "w").close(),
    tcp=lambda p: socket.socket().connect(("127.0.0.1", int(p["arg"]))),
    udp=lambda p: socket.socket(type=socket.SOCK_DGRAM).bind(("127.0.0.1", 0)),
    secret=lambda p: os.environ.get(p["arg"]),
    clock=lambda p: time.time(),
    fetch=lambda p: wit_world.fetch(p["arg"]).decode())
"""),
    "js": ("app.js", "/** Runs", """
import fetchBytes from "fetch";
tools.clock = () => Date.now() / 1000;
tools.fetch = ({ arg }) => new TextDecoder().decode(fetchBytes(arg));
"""),
}
FAILED = []


def check(what, passed, seen):
    """Prints one result and goes on, since a second run costs minutes."""
    print(f"  ok    {what}" if passed else f"  FAIL  {what}: {seen}")
    if not passed:
        FAILED.append(what)


def pagi(node, *arguments, must=True):
    """Runs a command in the temporary folder; returns whether it succeeded."""
    done = subprocess.run([node.program, "--json", "--data-dir", node.folder, *arguments],
                          cwd=node.folder.parent, capture_output=True, text=True)
    if must and done.returncode:
        raise SystemExit(f"pagi {arguments}: {done.stdout}{done.stderr}")
    return done.returncode == 0


def connect(node):
    """A connection that is kept alive for a `with` block."""
    return contextlib.closing(SocketConnection(node.folder / "control.sock", 60))


def execute(connection, tool, parameters):
    """Calls a tool; returns the status, the result and the milliseconds it took."""
    body = json.dumps({"parameters": parameters}).encode()
    start = time.perf_counter()
    connection.request("POST", f"/execute/{tool}", body, {"Content-Type": "application/json"})
    response = connection.getresponse()
    text = response.read()
    took = (time.perf_counter() - start) * 1000
    result = json.loads(text)
    # Older binaries wrap the result in an envelope.
    if response.status == 200 and not response.getheader("pagi-tool"):
        result = result["result"]
    return response.status, result, took


def gives(node, what, expected, tool, **parameters):
    """Checks a result against a value or a predicate."""
    with connect(node) as connection:
        status, result, _ = execute(connection, tool, parameters)
    check(what, status == 200 and (expected(result) if callable(expected) else result == expected), result)


def refuses(node, what, reasons, tool, **parameters):
    """Checks the reason too, so that a broken tool does not pass for a confined one."""
    with connect(node) as connection:
        status, result, _ = execute(connection, tool, parameters)
    check(what, status != 200 and any(reason in str(result) for reason in reasons), result)


def build_and_install(node, folder, *grants):
    """Installs the folder as its build script leaves it."""
    built = subprocess.run([folder / "build.sh"], capture_output=True, text=True)
    if built.returncode:
        raise SystemExit(f"{folder.name} does not build:\n{built.stdout}{built.stderr}")
    start = time.perf_counter()
    pagi(node, "plugin", "install", folder, *grants)
    size = (folder / "plugin.wasm").stat().st_size / 1e6
    print(f"{folder.name}: {size:.1f} MB, installed in {time.perf_counter() - start:.1f} s")


def scaffold(node, language):
    """Creates a plugin named after its language, and adds the probes to its tools."""
    pagi(node, "plugin", "new", f"--{language}", language)
    folder = node.folder.parent / language
    source, anchor, code = PROBES[language]
    (folder / source).write_text((folder / source).read_text().replace(anchor, code + anchor))
    with open(folder / "manifest.toml", "a") as manifest:
        for probe in ("read", "write", "tcp", "udp", "secret", "clock", "fetch"):
            manifest.write(f'[[tools]]\nname = "{language}_{probe}"\nendpoint = "{probe}"\n')
    return folder


NO_FILE = ("No such file", "pre-opened", "not permitted")
DENIED = ("Permission denied", "not permitted")


def check_confinement(node, language, granted, other):
    """The component reads one folder, and reaches no other folder, socket or variable."""
    read = f"{language}_read"
    gives(node, "reads the granted folder", TEXT, read, arg=f"{granted}/a.txt")
    for way, path in [("its path", other), ("..", granted / ".." / other.name), ("a link", granted / "link")]:
        refuses(node, f"reads no other folder by {way}", NO_FILE, read, arg=f"{path}/a.txt")
    refuses(node, "cannot write", DENIED, f"{language}_write", arg=f"{granted}/new.txt")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        refuses(node, "opens no TCP socket", DENIED, f"{language}_tcp", arg=str(listener.getsockname()[1]))
        check("the listener saw nothing", not select.select([listener], [], [], 0)[0], "a connection")
    refuses(node, "opens no UDP socket", DENIED, f"{language}_udp")
    gives(node, "does not see the node's environment", None, f"{language}_secret", arg="PATH")


class Page(http.server.BaseHTTPRequestHandler):
    """Answers with TEXT, and counts requests instead of logging them."""

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(TEXT.encode())

    def log_message(self, *_):
        self.server.requests += 1


def check_template(node, folder, granted, other):
    """Installs a plugin with one folder, then again with a clock, a secret and a host as well."""
    language = folder.name
    clock, secret, fetch = (f"{language}_{probe}" for probe in ("clock", "secret", "fetch"))
    # JavaScript has no API for files, sockets or the environment.
    has_os = language != "js"
    web = http.server.HTTPServer(("127.0.0.1", 0), Page)
    web.requests = 0
    threading.Thread(target=web.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{web.server_port}/"

    build_and_install(node, folder, "--read", granted)
    gives(node, "the template greets", {"greeting": "Hello, Ada!"}, language, name="Ada")
    gives(node, "has no clock", 0, clock)
    refuses(node, "fetches nothing", ["not granted"], fetch, arg=url)
    if has_os:
        gives(node, "has no secret", None, secret, arg="KEY")
        check_confinement(node, language, granted, other)

    print(f"{language}, with a clock, a secret and a host")
    pagi(node, "plugin", "remove", language)
    pagi(node, "plugin", "install", folder, "--read", granted,
         "--clock", "--secret", "KEY=sesame", "--host", "127.0.0.1")
    gives(node, "has the clock", lambda now: abs(now - time.time()) < 60, clock)
    gives(node, "fetches from the granted host", TEXT, fetch, arg=url)
    refuses(node, "fetches from no other host", ["not granted"], fetch, arg=url.replace("127.0.0.1", "localhost"))
    check("the web server saw one request", web.requests == 1, web.requests)
    if has_os:
        gives(node, "has the secret", "sesame", secret, arg="KEY")
        check_confinement(node, language, granted, other)


def check_examples(node, granted, other):
    """Builds copies of the examples, so that the source tree stays clean."""
    work = node.folder.parent
    shutil.copytree(ROOT / "plugins/examples", work / "examples", ignore=shutil.ignore_patterns(".build"))
    size = {"files": 1, "bytes": len(TEXT), "largest": [{"path": f"{granted}/a.txt", "bytes": len(TEXT)}]}
    for name, tool, file, expected in [("folder_size", "folder_size", "", size),
                                       ("line_count", "count_lines", "a.txt", {"lines": 2})]:
        build_and_install(node, work / "examples" / name, "--read", granted)
        gives(node, "reads the granted folder", expected, tool, path=str(granted / file))
        refuses(node, "reads no other folder", NO_FILE, tool, path=str(other / file))


def medians(calls):
    """The p50 in ms of each (node, tool, parameters), interleaved so that all meet the same load."""
    times = [[] for _ in calls]
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(node)) for node, _, _ in calls]
        for _ in range(WARM_UP + ROUNDS):
            for connection, (_, tool, parameters), samples in zip(connections, calls, times):
                status, result, took = execute(connection, tool, parameters)
                if status != 200:
                    raise SystemExit(f"{tool} failed: {result}")
                samples.append(took)
    return [quantile(samples[WARM_UP:], 0.5) for samples in times]


def measure(node, languages, grants, enforce):
    """Times warm calls; the calculator shows what REST costs alone."""
    floor, *rest = medians([(node, "calculator", {"expression": "1+1"})]
                           + [(node, language, {"name": "Ada"}) for language in languages])
    print(f"p50 of {ROUNDS} warm calls, {grants}\n  calculator {floor:.3f} ms")
    for language, p50 in zip(languages, rest):
        print(f"  {language:10} {p50:.3f} ms ({p50 - floor:+.3f})")
        if enforce:
            check(f"{language} takes under {TARGET_MS} ms", p50 < TARGET_MS, p50)


def compare(binary, baseline, enforce):
    """Times core WASM on two fresh nodes, so that their stores are the same size."""
    with Swarm(binary, 1) as new, Swarm(baseline, 1) as old:
        for swarm in (new, old):
            swarm.start()
            pagi(swarm.nodes[0], "plugin", "install", ROOT / "plugins/examples/text_stats")
        now, before = medians([(swarm.nodes[0], "text_stats", {"text": TEXT}) for swarm in (new, old)])
    print(f"core WASM p50: {now:.3f} ms, baseline {before:.3f} ms, ratio {now / before:.2f}")
    if enforce:
        check(f"the ratio is at most {MAX_RATIO}", now / before <= MAX_RATIO, now / before)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--js", action="store_true", help="also check the JavaScript template")
    parser.add_argument("--bench", action="store_true", help="fail if a speed target is missed")
    parser.add_argument("--baseline", metavar="BINARY", help="an older pagi to compare core WASM with")
    options = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    binary = os.path.abspath(program(None))
    baseline = options.baseline and os.path.abspath(program(options.baseline))
    languages = ["rust", "python"] + (["js"] if options.js else [])
    with Swarm(binary, 1) as swarm:
        node = swarm.nodes[0]
        granted, other = (swarm.folder.resolve() / name for name in ("granted", "other"))
        for folder in (granted, other):
            folder.mkdir()
            (folder / "a.txt").write_text(TEXT)
        (granted / "link").symlink_to("../other")
        print("plugin new, with no node running")
        folders = [scaffold(node, language) for language in languages]
        for what, name in [("an existing folder", "other"), ("a path", "other/x"), ("a bad name", 'a"b')]:
            check(f"refuses {what}", not pagi(node, "plugin", "new", "--rust", name, must=False), name)
        swarm.start()
        for folder in folders:
            check_template(node, folder, granted, other)
        check_examples(node, granted, other)
        measure(node, languages, "with a host granted, so each waits for its audit record", False)
        for folder in folders:
            pagi(node, "plugin", "remove", folder.name)
            pagi(node, "plugin", "install", folder, "--read", granted)
        measure(node, languages, "with one folder granted", options.bench)
        swarm.keep = bool(FAILED)
    if baseline:
        compare(binary, baseline, options.bench)
    if FAILED:
        raise SystemExit(f"{len(FAILED)} checks failed")
    print("all checks passed")


if __name__ == "__main__":
    main()
