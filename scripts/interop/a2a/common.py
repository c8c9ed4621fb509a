"""A node with a control port, and web servers in threads."""

import contextlib
import json
import os
import subprocess
import threading
import time

import uvicorn

import swarm_nodes


def until(what, look, seconds=60):
    """Waits until `look` gives something."""
    end = time.monotonic() + seconds
    while not (found := look()):
        if time.monotonic() > end:
            raise SystemExit(f"not in time: {what}")
        time.sleep(0.05)
    return found


@contextlib.contextmanager
def node():
    """A fresh node with one twin; `url` and `token` are those of an agent that may have web hooks on this machine."""
    port = swarm_nodes.free_port()
    with swarm_nodes.Swarm(os.environ["PAGI"], 1) as swarm:
        one = swarm.nodes[0]
        one.control = f"127.0.0.1:{port}"
        swarm.start()
        one.url = f"http://{one.control}"
        one.token = one.post("/tokens", {"name": "agent", "rights": ["ask", "approve"]})["token"]
        yield one


def pagi(one, *arguments):
    """The document that a command prints, whatever its exit code."""
    command = [one.program, "--json", "--data-dir", str(one.folder), *arguments]
    return json.loads(subprocess.run(command, capture_output=True, text=True, timeout=120).stdout)


def serve(app, port):
    server = uvicorn.Server(uvicorn.Config(app, port=port, log_level="critical"))
    threading.Thread(target=server.run, daemon=True).start()
    until("a server listens", lambda: server.started)
    return server
