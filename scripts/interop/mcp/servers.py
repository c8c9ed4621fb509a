"""Shows that real MCP servers work through pagi: run.sh servers

Each tool of six servers is called once with `pagi tool call`, and its result is checked. Then a
server is killed during a call: the error names it, and the next call works.

The other checks take their node and their servers from here.
"""

import http.server
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading
import time

from swarm_nodes import POOL, Node, Swarm, free_port, program


class Host(Node):
    """A node with a TCP control address, its command line, and MCP servers."""

    def __init__(self, swarm, name, extra=(), env=None):
        super().__init__(os.path.abspath(swarm.program), swarm.folder, name, extra)
        self.command = [self.program, "--data-dir", str(self.folder)]
        self.control = f"127.0.0.1:{free_port()}"
        self.env = {k: v for k, v in os.environ.items() if not k.startswith("PAGI_")} | (env or {})
        # Outside the data directory, which the sandbox hides from servers.
        self.files = swarm.folder / f"{name}-files"
        self.files.mkdir()
        swarm.nodes.append(self)

    def spawn(self, bootstrap=()):
        command = self.command + ["--control", self.control, "up", "--json", "--no-mdns"]
        command += ["--listen", f"/ip4/127.0.0.1/tcp/{self.port}", *self.extra]
        command += [f"--bootstrap={address}" for address in bootstrap]
        with open(self.folder / "log.txt", "ab") as log:
            self.started = time.perf_counter()
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, env=self.env)

    @property
    def token(self):
        return (self.folder / "token").read_text().strip()

    def pagi(self, *args, check=True):
        done = subprocess.run(
            [*self.command, "--json", *map(str, args)], stdin=subprocess.DEVNULL,
            capture_output=True, text=True, env=self.env, cwd=self.files, timeout=300)
        if check and done.returncode:
            raise SystemExit(f"pagi {args} failed: {done.stdout}{done.stderr}")
        return done

    def add(self, name):
        """Adds one of the installed servers; the names of its tools."""
        command = shutil.which("playwright-mcp" if name == "playwright" else f"mcp-server-{name}")
        args = {"filesystem": [self.files], "fetch": ["--allow-private-ips"]}.get(name, [])
        options = {
            "git": ["--write", self.files],
            "memory": ["--env", f"MEMORY_FILE_PATH={self.files}/memory.jsonl"],
            # If it finds Node.js, it runs `npm install` during its first call.
            "fetch": ["--env", f"PATH={os.path.dirname(command)}"],
        }.get(name, [])
        self.pagi("mcp", "add", name, *options, "--", command, *args)
        server = self.server(name)
        if server["refused"] or not server["tools"]:
            raise SystemExit(f"{name} lacks tools: {server}")
        return server["tools"]

    def server(self, name):
        return next(server for server in self.get("/mcp/servers") if server["name"] == name)

    def waiting(self):
        return [call for call in self.get("/approvals")["calls"] if call["state"] == "waiting"]


def serve(media_type, answer):
    """Starts a loopback HTTP server that replies with `answer(request body)`; its URL."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = answer(self.rfile.read(int(self.headers.get("Content-Length", 0)))).encode()
            self.send_response(200)
            self.send_header("Content-Type", media_type)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def until(what, probe, seconds=120):
    deadline = time.monotonic() + seconds
    while not (found := probe()):
        if time.monotonic() > deadline:
            raise SystemExit(f"no {what} after {seconds} s")
        time.sleep(0.05)
    return found


def repository(path):
    """A Git repository with one commit and one unstaged change."""
    path.mkdir()
    (path / "plan.txt").write_text("dig\n")
    for args in ("init -qb main", "config user.name Ada", "config user.email ada@example.org",
                 "config commit.gpgsign false", "add .", "commit -qm Start"):
        subprocess.run(["git", *args.split()], cwd=path, check=True)
    (path / "plan.txt").write_text("dig\nsow\n")
    return str(path)


def calls(files):
    """By server: tool, arguments, and text its result must have. Later calls build on earlier ones."""
    page = serve("text/html", lambda _: "<html><body><h1>Tides</h1><p>High at noon.</p></body></html>")
    repo = {"repo_path": repository(files / "repo")}
    (files / "dot.gif").write_bytes(b"GIF89a\1\0\1\0\0\0\0;")
    folder, note = {"path": f"{files}/notes"}, {"path": f"{files}/notes/list.txt"}
    people = [{"name": name, "entityType": "person", "observations": []} for name in ("Ada", "Bob")]
    knows = {"relations": [{"from": "Ada", "to": "Bob", "relationType": "knows"}]}
    ada = {"entityName": "Ada"}
    return {
        "everything": [
            ("echo", {"message": "grüß dich"}, "grüß dich"),
            ("get-annotated-message", {"messageType": "success", "includeImage": True}, '"cid"'),
            ("get-env", {}, "PATH"),
            ("get-resource-links", {"count": 2}, "demo://"),
            ("get-resource-reference", {"resourceType": "Text", "resourceId": 3}, "Resource 3"),
            ("get-structured-content", {"location": "Chicago"}, "humidity"),
            ("get-sum", {"a": 1700, "b": 23}, "1723"),
            ("get-tiny-image", {}, '"cid"'),
            ("gzip-file-as-resource", {"name": "a.gz", "data": page, "outputType": "resource"}, '"cid"'),
            ("toggle-simulated-logging", {}, "Started"),
            ("toggle-subscriber-updates", {}, "Started"),
            ("trigger-long-running-operation", {"duration": 1, "steps": 2}, "completed"),
            ("trigger-elicitation-request", {}, "Lovelace"),
            ("simulate-research-query", {"topic": "tides"}, "Research Report"),
            ("resources", {"uri": "demo://resource/dynamic/text/1"}, "Resource 1"),
            ("prompts", {"name": "args-prompt", "arguments": {"city": "Oslo"}}, "Oslo"),
        ],
        "filesystem": [
            ("list_allowed_directories", {}, files.name),
            ("create_directory", folder, "notes"),
            ("write_file", note | {"content": "milk\neggs\n"}, "list.txt"),
            ("read_file", note, "milk"),
            ("edit_file", note | {"edits": [{"oldText": "milk", "newText": "rice"}]}, "+rice"),
            ("read_text_file", note | {"head": 1}, "rice"),
            ("read_multiple_files", {"paths": [note["path"], f"{files}/repo/plan.txt"]}, "sow"),
            ("read_media_file", {"path": f"{files}/dot.gif"}, '"cid"'),
            ("get_file_info", note, "size: 10"),
            ("move_file", {"source": note["path"], "destination": f"{files}/notes/old.txt"}, "old.txt"),
            ("list_directory", folder, "old.txt"),
            ("list_directory_with_sizes", folder, "10 B"),
            ("directory_tree", folder, "old.txt"),
            ("search_files", folder | {"pattern": "*.txt"}, "old.txt"),
        ],
        "time": [
            ("get_current_time", {"timezone": "Asia/Tokyo"}, "+09:00"),
            ("convert_time",
             {"source_timezone": "UTC", "time": "12:00", "target_timezone": "Asia/Tokyo"}, "T21:00"),
        ],
        "git": [
            ("git_status", repo, "plan.txt"),
            ("git_diff_unstaged", repo, "+sow"),
            ("git_create_branch", repo | {"branch_name": "spring"}, "spring"),
            ("git_checkout", repo | {"branch_name": "spring"}, "spring"),
            ("git_add", repo | {"files": ["plan.txt"]}, "staged"),
            ("git_diff_staged", repo, "+sow"),
            ("git_commit", repo | {"message": "Sow beans"}, "hash"),
            ("git_diff", repo | {"target": "main"}, "+sow"),
            ("git_log", repo, "Sow beans"),
            ("git_show", repo | {"revision": "HEAD"}, "+sow"),
            ("git_branch", repo | {"branch_type": "local"}, "* spring"),
            ("git_reset", repo, "staged"),
        ],
        "memory": [
            ("create_entities", {"entities": people}, "Bob"),
            ("create_relations", knows, "knows"),
            ("add_observations", {"observations": [ada | {"contents": ["rows"]}]}, "rows"),
            ("search_nodes", {"query": "rows"}, "Ada"),
            ("open_nodes", {"names": ["Ada"]}, "rows"),
            ("delete_observations", {"deletions": [ada | {"observations": ["rows"]}]}, "deleted"),
            ("delete_relations", knows, "deleted"),
            ("delete_entities", {"entityNames": ["Bob"]}, "deleted"),
            ("read_graph", {}, '"observations": []'),
            ("resources", {"uri": "memory://knowledge-graph"}, "Ada"),
        ],
        "fetch": [
            ("fetch", {"url": page}, "High at noon"),
            ("prompts", {"name": "fetch", "arguments": {"url": page}}, "High at noon"),
        ],
    }


def start_call(node, tool, arguments):
    return POOL.submit(node.pagi, "tool", "call", tool, json.dumps(arguments), check=False)


def report(what, good, detail=""):
    print("ok  " if good else "FAIL", what, " ".join(detail.split())[:600], flush=True)
    return good


def check(node, tool, arguments, expected):
    call = start_call(node, tool, arguments)
    until(f"answer of {tool}", lambda: call.done() or node.waiting())
    for question in node.waiting():
        node.pagi("approve", question["id"], "name=Ada Lovelace")
    done = call.result()
    good = not done.returncode and expected in json.dumps(json.loads(done.stdout), ensure_ascii=False)
    return report(tool, good, "" if good else f"wanted {expected!r}: {done.stdout} {done.stderr}")


def child(node, name):
    """The id of the node's own child process that has `name` in its command line."""
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            parent = int((process / "stat").read_text().rsplit(")", 1)[1].split()[1])
            if parent == node.process.pid and name in (process / "cmdline").read_text():
                return int(process.name)
        except OSError:  # It ended meanwhile.
            continue
    raise SystemExit(f"the node runs no {name}")


def check_kill(node):
    call = start_call(node, "everything__trigger-long-running-operation", {"duration": 50, "steps": 500})
    # Progress proves that the call has reached the server.
    until("progress", lambda: node.server("everything").get("progress"))
    os.kill(child(node, "mcp-server-everything"), signal.SIGKILL)
    done = call.result(timeout=15)
    error = done.stdout + done.stderr
    clear = report("killed during a call:", bool(done.returncode) and "`everything`" in error, error)
    return [clear, check(node, "everything__echo", {"message": "back again"}, "back again")]


def main():
    with Swarm(program(None), 0) as swarm:
        node = Host(swarm, "node")
        swarm.start()
        results = []
        for server, planned in calls(node.files).items():
            uncalled = set(node.add(server))
            for tool, arguments, expected in planned:
                uncalled.discard(f"{server}__{tool}")
                results.append(check(node, f"{server}__{tool}", arguments, expected))
            results += [report(tool, False, "is listed, but has no call here") for tool in uncalled]
        results += check_kill(node)
    print(f"{sum(results)} of {len(results)} checks passed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
