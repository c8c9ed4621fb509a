"""Checks the chat bridge of a real node against Synapse. Run by chat.sh."""

import contextlib
import http.client
import http.server
import json
import pathlib
import subprocess
import sys
import threading
import time
import urllib.parse
import uuid

from bench_idle import ModelServer
from swarm_nodes import Swarm, Unreachable, free_port, program

BOT, PASSWORD = "@bot:test", "a password"
API = "/_matrix/client/v3"
failed = []


def check(claim, holds, detail=""):
    """Prints a line; a failure lets the other checks go on."""
    print(f"ok     {claim}" if holds else f"FAILED {claim}: {detail}", flush=True)
    if not holds:
        failed.append(claim)


def soon(condition, seconds=90):
    """The first true value of `condition`; None after the deadline."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, Unreachable):
            if value := condition():
                return value
        time.sleep(0.3)
    return None


def fetch(port, method, path, body=None, headers=None):
    """Status, headers and body of one request."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=90)) as link:
        link.request(method, path, body, headers or {})
        answer = link.getresponse()
        return answer.status, answer.headers, answer.read()


class Synapse:
    """A homeserver that talks to no other, and lets each user send one message a second."""

    def __init__(self, folder):
        self.folder, self.port, self.process = folder, free_port(), None
        folder.mkdir()
        plenty = {"per_second": 1000, "burst_count": 1000}
        listener = {"port": self.port, "bind_addresses": ["127.0.0.1"], "type": "http"}
        (folder / "config.yaml").write_text(json.dumps({
            "server_name": "test", "report_stats": False, "trusted_key_servers": [],
            "listeners": [{**listener, "resources": [{"names": ["client"]}]}],
            "database": {"name": "sqlite3", "args": {"database": "synapse.db"}},
            "signing_key_path": "signing.key", "macaroon_secret_key": uuid.uuid4().hex,
            "enable_registration": True, "enable_registration_without_verification": True,
            "bcrypt_rounds": 4, "federation_domain_whitelist": [],
            "rc_message": {"per_second": 1, "burst_count": 5},
            "rc_registration": plenty, "rc_room_creation": plenty, "rc_joins": {"local": plenty},
            "rc_invites": {"per_room": plenty, "per_user": plenty, "per_issuer": plenty},
        }))
        self.command = [sys.executable, "-m", "synapse.app.homeserver", "-c", "config.yaml"]
        subprocess.run([*self.command, "--generate-keys"], cwd=folder, check=True, capture_output=True)

    def start(self):
        with open(self.folder / "log.txt", "ab") as log:
            self.process = subprocess.Popen(self.command, cwd=self.folder, stdout=log, stderr=log)
        if not soon(lambda: fetch(self.port, "GET", "/health")[0] == 200, 240):
            raise SystemExit(f"Synapse did not start: see {self.folder}/log.txt")

    def stop(self):
        self.process.terminate()
        self.process.wait()


class Proxy(http.server.ThreadingHTTPServer):
    """Stands between bot and Synapse: counts statuses, and can lose the answers to sent messages."""

    def __init__(self, synapse):
        super().__init__(("127.0.0.1", 0), Forward)
        self.synapse, self.statuses, self.loses, self.lost = synapse, [], False, 0
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Forward(http.server.BaseHTTPRequestHandler):
    def forward(self):
        proxy, sent = self.server, self.rfile.read(int(self.headers["Content-Length"] or 0))
        try:
            status, headers, body = fetch(proxy.synapse.port, self.command, self.path, sent, dict(self.headers))
        except (OSError, http.client.HTTPException):
            status, headers, body = 502, {}, b"Bad Gateway"
        proxy.statuses.append(status)
        if proxy.loses and self.command == "PUT" and status == 200:
            proxy.lost += 1
            return
        with contextlib.suppress(OSError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            if "Retry-After" in headers:
                self.send_header("Retry-After", headers["Retry-After"])
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_POST = do_PUT = forward

    def log_message(self, *_):
        pass


class Person:
    """A Matrix account."""

    def __init__(self, synapse, name):
        self.synapse, self.token = synapse, None
        account = {"username": name, "password": PASSWORD, "auth": {"type": "m.login.dummy"}}
        made = self.call("POST", "/register", account)
        self.id, self.token = made["user_id"], made["access_token"]

    def call(self, method, path, body=None):
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        data = None if body is None else json.dumps(body)
        while True:
            status, _, text = fetch(self.synapse.port, method, API + path, data, headers)
            answer = json.loads(text)
            if status == 200:
                return answer
            if status != 429:
                raise OSError(f"{method} {path}: {status} {answer}")
            time.sleep(answer["retry_after_ms"] / 1000)

    def room(self, *guests, **more):
        return self.call("POST", "/createRoom", {"preset": "private_chat", "invite": guests, **more})["room_id"]

    def send(self, room, body, kind="m.room.message", **more):
        content = {"msgtype": "m.text", "body": body, **more}
        return self.call("PUT", f"/rooms/{room}/send/{kind}/{uuid.uuid4()}", content)["event_id"]

    def from_bot(self, room):
        """The contents of the bot's messages, the oldest first."""
        wanted = urllib.parse.quote(json.dumps({"senders": [BOT], "types": ["m.room.message"]}))
        events = self.call("GET", f"/rooms/{room}/messages?dir=b&limit=500&filter={wanted}")["chunk"]
        return [event["content"] for event in reversed(events)]

    def told(self, room, text):
        return [content["body"] for content in self.from_bot(room) if text in content["body"]]

    def answers(self, room, event):
        relation = {"m.in_reply_to": {"event_id": event}}
        return [content["body"] for content in self.from_bot(room) if content.get("m.relates_to") == relation]

    def ask(self, room, text):
        event = self.send(room, text)
        return "\n".join(soon(lambda: self.answers(room, event)) or [])

    def invites(self):
        # A new filter each time, since Synapse caches its answers.
        fresh = urllib.parse.quote(json.dumps({"room": {"timeline": {"types": [uuid.uuid4().hex]}}}))
        return list(self.call("GET", f"/sync?filter={fresh}").get("rooms", {}).get("invite", {}))


class Scene:
    """A node, its bot, Anna who is allowed, and Eve who is not."""

    def __init__(self, swarm, synapse):
        self.swarm, self.node, self.synapse, self.proxy = swarm, swarm.nodes[0], synapse, Proxy(synapse)
        self.bot, self.anna, self.eve = (Person(synapse, name) for name in ("bot", "anna", "eve"))
        self.home, self.release, self.prompts = None, threading.Event(), []

    def cli(self, *words):
        command = [self.node.program, "--data-dir", self.node.folder, *words]
        return subprocess.run(command, capture_output=True, text=True)

    def install(self, **login):
        settings = {"homeserver": f"http://127.0.0.1:{self.proxy.server_port}", "allow": "@anna:test", **login}
        return self.cli("plugin", "install", "chat", *(f"--set={name}={value}" for name, value in settings.items()))

    def goals(self, text):
        """How often the node was given a goal with this text."""
        events = self.node.get("/events/log?event_type=goal_received&limit=1000")["events"]
        return sum(text in json.dumps(event["payload"]) for event in events)

    def status(self):
        return self.node.post("/execute/chat_status", {"parameters": {}})

    def settle(self):
        """Waits until the bot has dealt with all that was sent so far."""
        self.anna.ask(self.home, "!help")
        soon(lambda: (status := self.status())["requests"] + status["unsent"] == 0)

    def remind(self, text):
        self.node.post("/schedules", {"when": "in 1 second", "goal": f"Remind me to {text}"})

    def kill(self):
        """Kills the node and waits for the end of its bridge."""
        threads = pathlib.Path(f"/proc/{self.node.process.pid}/task").glob("*/children")
        children = [pathlib.Path(f"/proc/{pid}/fd/0") for file in threads for pid in file.read_text().split()]
        self.node.kill()
        soon(lambda: not any(child.is_symlink() for child in children))

    def think(self, messages):
        """The stand-in model: it wants to publish, takes its time, or just answers."""
        self.prompts.append(json.dumps(messages))
        if messages[-1]["role"] == "tool":
            return {"content": f"The tool said: {messages[-1]['content']}"}
        goal = max(("see fit", "take long", "Hello"), key=messages[-1]["content"].rfind)
        if goal == "take long":
            self.release.wait(120)
        if goal != "see fit":
            return {"content": "An answer of the model."}
        function = {"name": "ipfs_add", "arguments": json.dumps({"text": "one\u202etwo"})}
        return {"tool_calls": [{"index": 0, "id": "1", "type": "function", "function": function}]}


def installation(scene):
    anna, bot = scene.anna, scene.bot
    old, invited = anna.room(BOT), anna.room(BOT)
    bot.call("POST", f"/rooms/{old}/join", {})
    anna.send(old, "What is 1001 + 1?")
    anna.send(invited, "What is 1001 + 2?")
    refused = scene.install(token="wrong")
    check("a wrong token is refused", refused.returncode != 0 and "M_UNKNOWN_TOKEN" in refused.stderr, refused)
    done = scene.install(token=bot.token)
    check("installed with a token", done.returncode == 0, done)
    check("an allowed person's invite is taken", soon(lambda: anna.from_bot(invited)))
    scene.home = old
    answer = anna.ask(old, "What is 12 * (3 + 4)?")
    check("a goal is answered, without a model", "84" in answer and scene.goals("12 * (3") == 1, answer)
    check("messages from before the installation are not run", scene.goals("1001 +") == 0)
    scene.cli("caller", "allow", "chat:@anna:test", "--as-owner")
    answer = anna.ask(old, "Show the status of the Matrix chat bridge")
    check("chat_status works as a goal", BOT in answer, answer)

    ben = Person(scene.synapse, "ben")
    done = scene.install(user="bot", password=PASSWORD, allow="@anna:test,@ben:test")
    check("installed again, with a password and one more person", done.returncode == 0, done)
    [room] = soon(ben.invites)
    ben.call("POST", f"/rooms/{room}/join", {})
    check("the bot invites a new person, who can ask", "42" in ben.ask(room, "What is 6 * 7?"))
    scene.remind("water the fern")
    check("both get the result of a schedule", soon(lambda: ben.told(room, "fern") and anna.told(old, "fern")))
    scene.install(user="bot", password=PASSWORD)
    ben.send(room, "What is 1002 + 1?")
    scene.settle()
    check("a person who is no longer allowed starts nothing", scene.goals("1002 +") == 0)


def strangers(scene):
    anna, eve, home = scene.anna, scene.eve, scene.home
    theirs = eve.room(BOT)
    eve.send(theirs, "What is 1003 + 1?")
    first = anna.send(home, "What is 1003 + 2?", msgtype="m.notice")
    edit = {"m.relates_to": {"rel_type": "m.replace", "event_id": first},
            "m.new_content": {"msgtype": "m.text", "body": "What is 1003 + 3?"}}
    anna.send(home, "* What is 1003 + 3?", **edit)
    scene.bot.send(home, "What is 1003 + 4?")
    scene.settle()
    check("a stranger's invite is ignored", theirs in scene.bot.invites())
    check("notices, edits and the bot's own messages are no goals", scene.goals("1003 +") == 0)

    encryption = {"type": "m.room.encryption", "state_key": "", "content": {"algorithm": "m.megolm.v1.aes-sha2"}}
    for name, more in (("an encrypted", {"initial_state": [encryption]}), ("a public", {"preset": "public_chat"})):
        room = anna.room(BOT, **more)
        soon(lambda: anna.from_bot(room))
        anna.send(room, "What is 1004 + 1?")
        anna.send(room, "", kind="m.room.encrypted", ciphertext="AAAA")
        scene.settle()
        said = anna.from_bot(room)
        check(f"{name} room gets one notice and no goal", len(said) == 1 and not scene.goals("1004 +"), said)

    anna.call("POST", f"/rooms/{home}/invite", {"user_id": eve.id})
    before = len(anna.from_bot(home))
    scene.remind("see the doctor")
    soon(lambda: len(anna.from_bot(home)) > before)
    check("nothing private is said while a stranger is invited", not anna.told(home, "doctor"))
    eve.call("POST", f"/rooms/{home}/join", {})
    eve.send(home, "What is 1005 + 1?")
    anna.send(home, "What is 1005 + 2?")
    scene.home = anna.room(BOT)
    check("the result comes in the next private room", soon(lambda: anna.told(scene.home, "doctor")))
    scene.settle()
    check("nobody starts a goal where a stranger is joined", not scene.goals("1005 +") and not anna.told(home, "doctor"))


def outages(scene):
    anna, home, proxy = scene.anna, scene.home, scene.proxy
    scene.kill()
    asked = [anna.send(home, f"What is 2000 + {number}?") for number in range(1, 13)]
    for _ in range(50):
        anna.send(home, "more than one sync holds", msgtype="m.notice")
    proxy.statuses.clear()
    scene.swarm.restart([scene.node])
    scene.settle()
    answers = [anna.answers(home, event) for event in asked]
    right = all(len(said) == 1 and str(2001 + at) in said[0] for at, said in enumerate(answers))
    check("12 goals, sent before 50 notices while the node was off, run once", right and scene.goals("2000 +") == 12, answers)
    check(f"rate limits are waited out ({proxy.statuses.count(429)} answers 429)", right and 429 in proxy.statuses)

    proxy.loses = True
    event = anna.send(home, "What is 3000 + 1?")
    soon(lambda: proxy.lost)
    scene.kill()
    proxy.loses = False
    scene.swarm.restart([scene.node])
    scene.settle()
    answers = anna.answers(home, event)
    check("killed before the homeserver's acknowledgement: one goal, one answer",
          proxy.lost and len(answers) == 1 and "3001" in answers[0] and scene.goals("3000 +") == 1, answers)

    scene.synapse.stop()
    scene.remind("feed the cat")
    kept = soon(lambda: scene.status()["unsent"])
    scene.synapse.start()
    check("a homeserver that is away is waited out", kept and soon(lambda: anna.told(home, "the cat")))
    scene.synapse.stop()
    scene.remind("walk the dog")
    kept = soon(lambda: scene.status()["unsent"])
    scene.kill()
    scene.swarm.restart([scene.node])
    scene.synapse.start()
    scene.settle()
    check("a result outlasts a kill while the homeserver is away", kept and len(anna.told(home, "the dog")) == 1)


def with_a_model(scene):
    anna, home, node = scene.anna, scene.home, scene.node
    scene.kill()
    model = ModelServer(scene.think)
    # Some of its answers come after the node was killed.
    model.handle_error = lambda *_: None
    (node.folder / "config.toml").write_text(model.settings())
    scene.swarm.restart([node])
    anna.ask(home, "Hello, my parrot is called Kasimir")
    anna.ask(home, "Hello again")
    check("the twin remembers the conversation", "Kasimir" in scene.prompts[-1])

    for word, state in (("deny", "refused"), ("approve", "done")):
        goal = anna.send(home, f"Do as you see fit, I will {word} it")
        [call] = soon(lambda: [call for call in node.get("/approvals")["calls"] if call["state"] == "waiting"])
        [shown] = soon(lambda: anna.told(home, f"!approve {call['id']} "))
        exact = json.loads(shown.splitlines()[1]) == call["parameters"] and "\u202e" not in shown
        check(f"approval {call['id']} shows exactly what will run", exact and call["tool"] in shown, shown)
        anna.ask(home, f"!{word} {call['id']}")
        ended = soon(lambda: anna.answers(home, goal))
        now = node.get("/approvals")["calls"][0]
        check(f"!{word} settles it, and the goal goes on", ended and now["state"] == state, now)

    goal = anna.send(home, "This will take long: first")
    soon(lambda: "take long: first" in scene.prompts[-1])
    anna.ask(home, "!stop")
    check("!stop ends a running goal", soon(lambda: anna.answers(home, goal), 30))
    goal = anna.send(home, "This will take long: second")
    soon(lambda: "take long: second" in scene.prompts[-1])
    scene.kill()
    scene.release.set()
    scene.swarm.restart([node])
    scene.settle()
    answers = anna.answers(home, goal)
    check("a goal that a kill cut off is reported, not repeated", len(answers) == 1 == scene.goals("long: second"), answers)

    scene.bot.call("POST", "/logout/all", {})
    check("after a logout the bot logs in again", anna.ask(home, "Hello once more"))
    log = (node.folder / "log.txt").read_text()
    check("the node's log holds no secret", PASSWORD not in log and "syt_" not in log)


def main():
    with Swarm(program(None), 1) as swarm:
        synapse = Synapse(swarm.folder / "synapse")
        try:
            synapse.start()
            swarm.start()
            scene = Scene(swarm, synapse)
            for part in (installation, strangers, outages, with_a_model):
                part(scene)
        finally:
            synapse.stop()
        swarm.keep = bool(failed)
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
